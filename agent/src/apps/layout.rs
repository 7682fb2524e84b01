//! Decides how to create, complete and delete a copy, without I/O.
//!
//! ```text
//! DISK/apps/BRAMBLE/APP-GENERATION/volumes/NAME   a volume
//! DISK/apps/BRAMBLE/APP-GENERATION/created/NAME   its marker, which proves that it was created (see `sent_files`)
//! DISK/apps/BRAMBLE/APP-GENERATION.part/          a copy that is being received or deleted
//! MEMORY/apps/GENERATION/                         read-only files of services, and the pipes of tools
//! ```
//!
//! A copy gets and loses its final name in one rename, so it is either complete or absent after a power cut.

use std::path::{Path, PathBuf};

use api::apps::{File, Files};

/// The folders that every complete copy has.
pub(super) const FOLDERS: [&str; 2] = ["volumes", "created"];

/// A change to a folder or file that belongs to the node.
#[derive(Debug)]
pub(super) enum DiskOperation {
    /// Creates a folder that only the node can enter, and its parents.
    CreatePrivateFolder(PathBuf),
    /// Creates a folder that every user can read.
    CreateFolder(PathBuf),
    WriteFile(PathBuf, File),
    WriteFolder(PathBuf, Files),
    Rename {
        from: PathBuf,
        to: PathBuf,
    },
    /// Removes a folder if it exists, whichever users own its files.
    Remove(PathBuf),
    /// Removes a folder from the in-memory file system, and ignores errors.
    RemoveFromMemory(PathBuf),
    /// Makes all earlier changes to this disk durable.
    Sync(PathBuf),
}

/// The paths of one copy.
#[derive(Debug)]
pub(super) struct Layout {
    disk: PathBuf,
    pub(super) folder: PathBuf,
    pub(super) partial: PathBuf,
}

impl Layout {
    pub(super) fn new(disk: PathBuf, relative: &Path) -> Self {
        let folder = disk.join(relative);
        Self {
            partial: folder.with_added_extension("part"),
            folder,
            disk,
        }
    }

    fn sync(&self) -> DiskOperation {
        DiskOperation::Sync(self.disk.clone())
    }

    /// Creates an empty partial folder, replacing any existing one.
    pub(super) fn begin(&self) -> Vec<DiskOperation> {
        vec![
            DiskOperation::Remove(self.partial.clone()),
            DiskOperation::CreatePrivateFolder(self.partial.clone()),
        ]
    }

    /// Syncs the partial folder, then renames it to the copy's final name.
    pub(super) fn complete(&self) -> Vec<DiskOperation> {
        let rename = DiskOperation::Rename {
            from: self.partial.clone(),
            to: self.folder.clone(),
        };
        vec![self.sync(), rename, self.sync()]
    }

    /// Syncs an existing copy, and removes any partial folder left by a retry.
    pub(super) fn confirm(&self) -> Vec<DiskOperation> {
        vec![DiskOperation::Remove(self.partial.clone()), self.sync()]
    }

    /// Creates the copy without any volumes.
    pub(super) fn create(&self) -> Vec<DiskOperation> {
        let mut operations = self.begin();
        operations.extend(FOLDERS.map(|name| DiskOperation::CreateFolder(self.partial.join(name))));
        operations.extend(self.complete());
        operations
    }

    /// Deletes the partial folder, and the copy if it `exists`.
    pub(super) fn delete(&self, exists: bool) -> Vec<DiskOperation> {
        let remove = || DiskOperation::Remove(self.partial.clone());
        // A half-deleted copy must not look complete.
        let rename = DiskOperation::Rename {
            from: self.folder.clone(),
            to: self.partial.clone(),
        };
        if exists {
            vec![remove(), rename, self.sync(), remove(), self.sync()]
        } else {
            vec![remove(), self.sync()]
        }
    }
}
