//! `bramble-firstboot` applies the card's settings at each boot. The library computes the results, and this program
//! does the I/O.
//!
//! - `apply`: generates the configuration in `/run` from the card's files, before the network starts.
//! - `grow`: extends the last partition and its file system to fill the card.
//! - `watch`: keeps this Pi's status up to date on the screen and in a status file.
//! - `wifi-address INTERFACE`: gives a Wi-Fi chip a MAC address that is derived from the serial number.
//! - `note`: copies the status file to the card, as `bramble-status.txt`, and adds a report after a failure.
//! - `emergency`: shows and records why the system could not start.
//! - `system-boot`, `system-trial` and `system-request`: install system updates, and roll them back.

mod note;
mod settings;
mod system;
mod watch;

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read, Write},
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
    process::{Command, ExitCode},
};

use api::nodes::bootloader::{self, Bootloader};
use appliance::{
    apply::{self, Applied, CardInput},
    grow,
    status::Stage,
};
use durable::replace;

/// Mount point of the card's first partition.
const CARD: &str = "/boot/firmware";
/// The status file that is copied to the card. `bramble-note.path` watches the same path.
const NOTE: &str = "/run/bramble/status.txt";
/// The file that holds the node's last used name.
const NODE_NAME: &str = "/var/lib/bramble/name";
/// Directory of the system's time zones.
const TIME_ZONES: &str = "/usr/share/zoneinfo";

fn main() -> ExitCode {
    let result = match std::env::args().nth(1).as_deref() {
        Some("apply") => apply_card(),
        Some("grow") => grow_data_partition(),
        Some("watch") => watch::watch(),
        Some("wifi-address") => set_wifi_address(&std::env::args().nth(2).unwrap_or_default()),
        Some("note") => note::copy_status(),
        Some("emergency") => note::record_emergency(),
        Some("system-boot") => system::boot(),
        Some("system-trial") => system::watch_trial(),
        Some("system-request") => system::serve(),
        _ => {
            eprintln!(
                "bramble-firstboot is run by the system; see the units bramble-*.service for its commands"
            );
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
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

/// Returns the board's serial number, or its MAC address if it has none.
fn serial() -> String {
    let text = fs::read_to_string("/proc/device-tree/serial-number").or_else(|_| {
        fs::read_to_string("/sys/class/net/eth0/address")
            .or_else(|_| fs::read_to_string("/sys/class/net/wlan0/address"))
    });
    text.unwrap_or_default()
        .trim_matches(['\0', '\n'])
        .replace(':', "")
}

/// Returns the configuration from the card. An unreadable card is reported, rather than treated as empty.
fn applied() -> Applied {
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

fn apply_card() -> io::Result<()> {
    let applied = applied();
    for complaint in &applied.complaints {
        eprintln!("{complaint}");
    }
    let key = system::provide_key(Path::new(CARD), Path::new("/"));
    settings::write(Path::new("/"), &applied).and(key)
}

/// Returns the board's name.
fn board() -> String {
    fs::read_to_string("/proc/device-tree/model")
        .map_or_else(|_| "a Pi".to_owned(), |text| text.trim_matches('\0').to_owned())
}

fn bootloader() -> Option<Bootloader> {
    let read = |path| fs::read(Path::new("/").join(path)).unwrap_or_default();
    Bootloader::parse(
        &read(bootloader::COMPATIBLE_FILE),
        &read(bootloader::TIMESTAMP_FILE),
    )
}

fn is_mount_point(path: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|metadata| metadata.dev()).ok();
    device(path).is_some() && device(path) != path.parent().and_then(device)
}

/// Makes the on-board LED flash the number of `stage`, or hands it to the node if that has started.
fn show_on_light(stage: Stage) {
    let flashes = if stage == Stage::Running {
        0
    } else {
        stage.number()
    };
    if let Err(error) = run("/bin/sh", &["/usr/lib/bramble/stage-light", &flashes.to_string()]) {
        eprintln!("cannot set the LED: {error}");
    }
}

fn set_wifi_address(interface: &str) -> io::Result<()> {
    let address = apply::wifi_mac(&serial());
    run(
        "/usr/bin/ip",
        &["link", "set", "dev", interface, "address", &address],
    )
}

fn make_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

fn grow_data_partition() -> io::Result<()> {
    let device = fs::metadata("/var")?.dev();
    // Split the device number as glibc's `major` and `minor` do.
    let (major, minor) = (
        (device >> 8) & 0xfff,
        (device & 0xff) | ((device >> 12) & 0xfff00),
    );
    let partition = fs::canonicalize(format!("/sys/dev/block/{major}:{minor}"))?;
    let name = |path: &Path| {
        path.file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default()
    };
    let disk = partition.parent().map(name).unwrap_or_default();
    if !partition.join("partition").exists() {
        return Err(io::Error::other(
            "/var is not a separate partition; the card was not changed",
        ));
    }
    let sectors = fs::read_to_string(format!("/sys/class/block/{disk}/size"))?;
    let sectors = sectors.trim().parse().map_err(io::Error::other)?;
    let file = fs::OpenOptions::new()
        .read(true)
        .write(true)
        .open(format!("/dev/{disk}"))?;
    let mut first = [0; 512];
    file.read_exact_at(&mut first, 0)?;
    if let Some(table) = grow::grow_table(&first, sectors) {
        file.write_all_at(&table, 0)?;
        file.sync_all()?;
    }
    // Resize the file system even if the partition table was already correct, because a power cut may have interrupted
    // an earlier run.
    run(
        "partx",
        &[
            "--update",
            "--nr",
            &grow::PARTITION.to_string(),
            &format!("/dev/{disk}"),
        ],
    )?;
    run("resize2fs", &[&format!("/dev/{}", name(&partition))])
}

fn run(program: &str, arguments: &[&str]) -> io::Result<()> {
    let status = Command::new(program).args(arguments).status()?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!(
            "{program} {}: {status}",
            arguments.join(" ")
        )))
    }
}

/// Replaces a file atomically, creating its directory if necessary.
fn write_atomically(path: &Path, text: &str) -> io::Result<()> {
    make_parent(path)?;
    replace(path, 0o644, |file| file.write_all(text.as_bytes()))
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
