//! Describes file operations on a copy of an app's volumes. The node has no access to its apps' files, so a helper
//! container executes the operations.
//!
//! Paths are relative to the copy's folder, and contain no control characters.

use std::{collections::BTreeMap, path::Path};

use super::{host::Host, storage::Storage};
use crate::engine::EngineError;

/// The folder for files that are about to be renamed or deleted. This folder is left out when the app is moved or
/// backed up.
pub(super) const STAGING: &str = "staging";

/// A user id and a group id.
pub(super) type Owner = (u32, u32);

/// A file system entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    Folder,
    File {
        hash: String,
        owner: Owner,
        mode: u32,
    },
    /// A link, a special file, or a file that is too large to have been uploaded with the Compose file.
    Other,
}

/// Existing entries, by path.
pub(super) type Entries = BTreeMap<String, Entry>;

#[derive(Clone)]
pub(super) struct NewFile {
    pub(super) content: Vec<u8>,
    pub(super) owner: Owner,
    pub(super) mode: u32,
}

#[derive(Clone)]
pub(super) enum Operation {
    CreateFolder(String, Owner),
    Write(String, NewFile),
    Rename {
        from: String,
        to: String,
    },
    /// Removes a file or a whole folder, if it exists.
    Remove(String),
    /// Makes all earlier operations durable.
    Sync,
}

impl<H: Host> Storage<H> {
    /// Executes the operations in order, and stops at the first error.
    pub(super) async fn execute(&self, folder: &Path, operations: &[Operation]) -> Result<(), EngineError> {
        H::execute(self, folder, operations).await?;
        // Measure the volumes again, because the leader uses the reported sizes to determine which volumes exist.
        self.measure.notify_one();
        Ok(())
    }
}
