//! A pool of working folders, each a writable copy of the function's files. A folder that a call leaves unchanged is
//! reused, so calls that only read need no new copy.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io, thread};

use parking_lot::Mutex;

use super::small_thread;
use crate::runtime::working_folder::{WorkingFolder, file_being_written, is_in_use};

/// The limit on the total size of spare working folders, which count against the replica's memory.
const SPARE_BYTES: u64 = 4 << 20;

const TOO_LATE: &str = "A background command changed files after its call had ended, so those changes are lost. End the script with `wait`, or use /tmp or the key-value store.\n";

/// The mode, size, inode and modification time of everything in a folder.
type Listing = BTreeMap<PathBuf, (u32, u64, u64, SystemTime)>;

#[derive(Default)]
pub(super) struct Folders {
    spare: Mutex<Vec<Folder>>,
}

pub(super) struct Folder {
    copy: WorkingFolder,
    original: Listing,
}

impl Folders {
    pub(super) fn lend(&self) -> io::Result<Folder> {
        let spare = self.spare.lock().pop();
        // Check the spare folder again, because the system's temporary directory may have been cleared since its last
        // use.
        if let Some(folder) = spare.filter(Folder::is_unchanged) {
            return Ok(folder);
        }
        let copy = WorkingFolder::create()?;
        let original = list(copy.path())?;
        Ok(Folder { copy, original })
    }

    /// Returns a working folder that a call may have changed, and keeps any other for reuse. If `script` left background
    /// commands running there, the result is a copy, and the folder is deleted once they have exited.
    pub(super) fn take_back(&self, mut folder: Folder, script: &str) -> io::Result<Option<WorkingFolder>> {
        if has_background_command(script) && is_in_use(folder.path()) {
            let listing = list(folder.path())?;
            let changed = (listing != folder.original).then(|| WorkingFolder::copy_of(folder.path()));
            folder.original = listing;
            _ = small_thread().spawn(move || {
                while is_in_use(folder.path()) {
                    thread::sleep(Duration::from_secs(1));
                }
                if !folder.is_unchanged() {
                    _ = io::stderr().write_all(TOO_LATE.as_bytes());
                }
            });
            return changed.transpose();
        }
        if !folder.is_unchanged() {
            return Ok(Some(folder.copy));
        }
        let size: u64 = folder.original.values().map(|(_, size, ..)| size).sum();
        let mut spare = self.spare.lock();
        if size * (spare.len() as u64) < SPARE_BYTES {
            spare.push(folder);
        }
        Ok(None)
    }
}

impl Folder {
    pub(super) fn path(&self) -> &Path {
        self.copy.path()
    }

    /// Returns the name of a file that a background command of `script` is still writing.
    pub(super) fn unfinished_file(&self, script: &str) -> Option<PathBuf> {
        has_background_command(script).then(|| file_being_written(self.path()))?
    }

    fn is_unchanged(&self) -> bool {
        list(self.path()).is_ok_and(|listing| listing == self.original)
    }
}

fn has_background_command(script: &str) -> bool {
    script.replace("&&", "").replace(">&", "").contains('&')
}

fn list(folder: &Path) -> io::Result<Listing> {
    let (mut listing, mut paths) = (Listing::new(), vec![folder.to_owned()]);
    while let Some(path) = paths.pop() {
        let metadata = fs::symlink_metadata(&path)?;
        if metadata.is_dir() {
            for entry in fs::read_dir(&path)? {
                paths.push(entry?.path());
            }
        }
        listing.insert(
            path,
            (
                metadata.mode(),
                metadata.len(),
                metadata.ino(),
                metadata.modified()?,
            ),
        );
    }
    Ok(listing)
}
