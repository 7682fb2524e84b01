//! Reads the card's files, and the other input from which the library computes the configuration.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read},
    path::Path,
};

use appliance::apply::{self, Applied, CardInput};

use crate::machine::{CARD, is_mount_point, serial};

/// The file that holds the node's last used name.
const NODE_NAME: &str = "/var/lib/bramble/name";
/// Directory of the system's time zones.
const TIME_ZONES: &str = "/usr/share/zoneinfo";

/// Returns the configuration from the card. An unreadable card is reported, rather than treated as empty.
pub(crate) fn applied() -> Applied {
    let card = Path::new(CARD);
    let mut applied = apply::apply(&found(card));
    let listed = fs::read_dir(card).and_then(|mut files| files.try_for_each(|file| file.map(drop)));
    if !is_mount_point(card) || listed.is_err() {
        applied.complaints.insert(
            0,
            "the first partition cannot be read, so its settings are ignored: check the card on a computer, \
             and flash it again if its files cannot be opened there either"
                .to_owned(),
        );
    }
    applied
}

fn found(card: &Path) -> CardInput {
    let mut found = CardInput {
        serial: serial(),
        node_name: fs::read_to_string(NODE_NAME)
            .unwrap_or_default()
            .trim()
            .to_owned(),
        time_zones: time_zones(),
        ..CardInput::default()
    };
    for entry in fs::read_dir(card).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        if !apply::is_input_file(&name) {
            continue;
        }
        let mut bytes = Vec::new();
        let read = fs::File::open(entry.path()).and_then(|file| {
            file.take(apply::MAX_FILE_BYTES as u64 + 1)
                .read_to_end(&mut bytes)
        });
        match read {
            Ok(_) => _ = found.files.insert(name, bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => _ = found.unreadable.insert(name, error.to_string()),
        }
    }
    found
}

fn time_zones() -> BTreeSet<String> {
    let root = Path::new(TIME_ZONES);
    let mut found = BTreeSet::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            match path.strip_prefix(root) {
                _ if entry.file_type().is_ok_and(|kind| kind.is_dir()) => folders.push(path),
                Ok(zone) => _ = found.insert(zone.display().to_string()),
                Err(_) => {}
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_files_are_not_treated_as_missing() {
        let card = tempfile::tempdir().unwrap();
        fs::create_dir(card.path().join("BRAMBLE.TOML")).unwrap();
        fs::write(card.path().join("custom.toml"), "x").unwrap();
        fs::create_dir(card.path().join("overlays")).unwrap();
        let found = found(card.path());
        assert_eq!(found.files.keys().collect::<Vec<_>>(), ["custom.toml"]);
        assert_eq!(found.unreadable.keys().collect::<Vec<_>>(), ["bramble.toml"]);
    }
}
