//! A pool of working folders, each a writable copy of the function's files. A folder that a call leaves unchanged is
//! reused, so calls that only read need no new copy.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io, thread};

use parking_lot::Mutex;

use super::small_thread;
use crate::runtime::working_folder::{WorkingFolder, report_discarded};

/// The limit on the total size of spare working folders, which count against the replica's memory.
const SPARE_BYTES: u64 = 4 << 20;

/// The mode, size and modification time of everything in a folder.
type Listing = BTreeMap<PathBuf, (u32, u64, SystemTime)>;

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

    /// Keeps a working folder for reuse after a call, or deletes it. If `script` left background commands running
    /// there, the folder is deleted once they have exited.
    pub(super) fn take_back(&self, folder: Folder, script: &str) {
        if script.replace("&&", "").replace(">&", "").contains('&') && folder.is_in_use() {
            _ = small_thread().spawn(move || {
                while folder.is_in_use() {
                    thread::sleep(Duration::from_secs(1));
                }
            });
        } else if folder.is_unchanged() {
            let size: u64 = folder.original.values().map(|(_, size, _)| size).sum();
            let mut spare = self.spare.lock();
            if size * (spare.len() as u64) < SPARE_BYTES {
                spare.push(folder);
            }
        } else {
            report_discarded();
        }
    }
}

impl Folder {
    pub(super) fn path(&self) -> &Path {
        self.copy.path()
    }

    fn is_unchanged(&self) -> bool {
        list(self.path()).is_ok_and(|listing| listing == self.original)
    }

    fn is_in_use(&self) -> bool {
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
        processes
            .filter_map(|process| fs::read_link(process.path().join("cwd")).ok())
            .any(|directory| directory.starts_with(self.path()))
    }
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
        listing.insert(path, (metadata.mode(), metadata.len(), metadata.modified()?));
    }
    Ok(listing)
}
