//! Maintains a backup copy of the node's key, certificates and membership, so that a flipped bit on the SD card cannot
//! change the node's identity or lock the node out of its bramble.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Result;
use api::encoding::checksum;
use tracing::warn;
use transport::{Identity, NodeKey};

use crate::card::home::{Membership, NodeDirectory, remove, write};

const FILES: [&str; 3] = ["key.pem", "certificate.pem", "authority.pem"];

/// The subfolder of the identity folder that holds the backup copy.
const COPY: &str = "copy";

/// Restores damaged identity files from the backup copy, or updates the backup if they are intact. Writes only files
/// that differ. A failed write does not stop the node.
pub(crate) fn sync(home: &NodeDirectory) {
    let result = restore_missing(home)
        .and_then(|()| sync_identity(&home.identity_dir()))
        .and_then(|()| sync_membership(home));
    if let Err(error) = result {
        warn!(error = %format!("{error:#}"), "failed to copy the node's identity");
    }
}

/// Loads the identity in `directory`, falling back to its copy. The fallback is needed because a damaged file cannot be
/// repaired on a card that has become read-only.
pub(crate) fn load_with_fallback<T, E>(
    directory: &Path,
    load: impl Fn(&Path) -> Result<T, E>,
) -> Result<T, E> {
    load(directory).or_else(|error| load(&directory.join(COPY)).map_err(|_| error))
}

/// Returns the path of the membership copy for the identity in `directory`.
pub(crate) fn membership_path(directory: &Path) -> PathBuf {
    directory.join(COPY).join("member.toml")
}

/// Restores identity and membership files that a file system repair has deleted. Does nothing after the node has left
/// its bramble, because leaving deletes the backup copy of the membership.
fn restore_missing(home: &NodeDirectory) -> Result<()> {
    let directory = home.identity_dir();
    let membership = membership_path(&directory);
    if !membership.exists() {
        return Ok(());
    }
    let files = FILES.map(|file| (directory.join(file), directory.join(COPY).join(file)));
    for (file, copy) in files.into_iter().chain([(home.membership_file(), membership)]) {
        if !file.exists()
            && let Some(text) = read_verified(&copy)
        {
            write(&file, &text)?;
        }
    }
    Ok(())
}

fn sync_identity(directory: &Path) -> Result<()> {
    let copy = directory.join(COPY);
    let (from, to) = match (is_intact(directory), is_intact(&copy)) {
        (true, _) => (directory, copy.as_path()),
        (false, true) if directory.join(FILES[0]).exists() => {
            warn!("the node's identity on the card is damaged; using the backup copy");
            (copy.as_path(), directory)
        }
        _ => return Ok(()),
    };
    for file in FILES {
        let other = to.join(file);
        match read_verified(&from.join(file)) {
            Some(text) => {
                write_if_changed(&from.join(file), &text)?;
                write_if_changed(&other, &text)?;
            }
            None if other.exists() => remove(&other)?,
            None => {}
        }
    }
    Ok(())
}

fn sync_membership(home: &NodeDirectory) -> Result<()> {
    let (file, copy) = (home.membership_file(), membership_path(&home.identity_dir()));
    if file.exists() {
        let both = [&file, &copy];
        let intact = both.into_iter().find(|file| Membership::read(file).is_some());
        let text = intact.and_then(|file| read_verified(file));
        text.map_or(Ok(()), |text| {
            both.into_iter()
                .try_for_each(|file| write_if_changed(file, &text))
        })
    } else if copy.exists() {
        remove(&copy)
    } else {
        Ok(())
    }
}

/// Reads a file, and verifies its checksum if it has one. Returns `None` if the file is damaged or missing.
fn read_verified(file: &Path) -> Option<String> {
    checksum::check(&fs::read_to_string(file).ok()?).map(checksum::add)
}

/// Writes a file, unless it already has this content.
fn write_if_changed(file: &Path, text: &str) -> Result<()> {
    if fs::read(file).is_ok_and(|current| current == text.as_bytes()) {
        return Ok(());
    }
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    write(file, text)
}

fn is_intact(directory: &Path) -> bool {
    let is_member = FILES[1..].iter().all(|file| directory.join(file).exists());
    if is_member {
        Identity::load(directory).is_ok()
    } else {
        NodeKey::load(directory).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::card::home::tests::{home, join_new_bramble};

    #[test]
    fn the_identity_survives_a_flipped_bit() {
        let (_folder, home) = home();
        let (identity, membership) = join_new_bramble(&home);
        for file in FILES {
            let path = home.path().join("identity").join(file);
            let mut bytes = fs::read(&path).unwrap();
            let middle = bytes.len() / 2;
            bytes[middle] ^= 0x80;
            fs::write(&path, bytes).unwrap();
            let home = NodeDirectory::open(home.path()).unwrap();
            let (saved_identity, saved_membership) = home.membership().unwrap().unwrap();
            assert_eq!(
                (saved_identity.id(), &saved_membership),
                (identity.id(), &membership),
                "{file}"
            );
        }
    }

    #[test]
    fn the_identity_survives_a_missing_file() {
        let (_folder, home) = home();
        let (identity, membership) = join_new_bramble(&home);
        let files = FILES.map(|file| home.identity_dir().join(file));
        for file in files.into_iter().chain([home.membership_file()]) {
            fs::remove_file(&file).unwrap();
            let home = NodeDirectory::open(home.path()).unwrap();
            let (saved_identity, saved_membership) = home.membership().unwrap().unwrap();
            assert_eq!(
                (saved_identity.id(), &saved_membership),
                (identity.id(), &membership),
                "{file:?}"
            );
        }
    }

    #[test]
    fn leaving_also_deletes_the_membership_copy() {
        let (_folder, home) = home();
        join_new_bramble(&home);
        home.leave().unwrap();
        let home = NodeDirectory::open(home.path()).unwrap();
        assert!(home.membership().unwrap().is_none());
        let copy = home.path().join("identity/copy");
        assert!(copy.join("key.pem").exists() && !copy.join("certificate.pem").exists());
    }
}
