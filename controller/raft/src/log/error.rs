//! Errors of the store, with messages that name the file and the remedy.

use std::io;

use api::{Message, ToMessage, encoding::versioned::DecodeError, message};

/// Why a store cannot be opened or written.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum StoreError {
    /// The disk reported an error. The operation must not be retried, because after a failed sync the kernel discards
    /// the unwritten data, and a second sync could then report success for it. The log must be reopened to find out
    /// what is actually stored.
    Disk {
        /// The operation that failed, such as "sync".
        action: &'static str,
        /// The file concerned.
        file: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// An earlier write failed; see [`StoreError::Disk`].
    Stopped,
    /// Data that was once durable is now corrupt.
    Damaged {
        /// The damaged file.
        file: String,
        /// Where the damage begins.
        offset: usize,
    },
    /// A required file does not exist.
    Missing {
        /// The missing file.
        file: String,
    },
    /// The data is intact, but was written by a newer version and cannot be read.
    Unreadable {
        file: String,
        /// The byte offset of the unreadable data.
        offset: usize,
        /// The cause.
        #[source]
        source: DecodeError,
    },
    /// Another process has the store open.
    InUse {
        /// The store's directory.
        dir: String,
    },
}

impl ToMessage for StoreError {
    fn message(&self) -> Message {
        match self {
            Self::Disk { action, file, .. } => format!("failed to {action} `{file}`").into(),
            Self::Stopped => message!(
                "leader.log-stopped",
                "the log no longer accepts writes because an earlier write failed"
            ),
            Self::Damaged { file, offset } => message!(
                "leader.file-damaged",
                "`{file}` is damaged at byte {offset}: if no other controller has an intact copy, restore a backup of this directory",
                file,
                offset
            ),
            Self::Missing { file } => message!(
                "leader.file-missing",
                "`{file}` is missing: if no other controller has an intact copy, restore a backup of this directory",
                file
            ),
            Self::Unreadable { file, offset, .. } => message!(
                "leader.file-unreadable",
                "failed to read byte {offset} of `{file}`",
                offset,
                file
            ),
            Self::InUse { dir } => message!(
                "leader.directory-in-use",
                "another process is already using `{dir}`",
                dir
            ),
        }
    }
}

impl StoreError {
    /// Whether the disk has lost data that was durable.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Damaged { .. } | Self::Missing { .. } | Self::Disk { action: "read", .. }
        )
    }

    /// Returns the error for durable data in `file` that is corrupt from `offset` onwards.
    pub(crate) fn damaged(file: &str, offset: usize) -> Self {
        let file = file.to_owned();
        Self::Damaged { file, offset }
    }

    /// Returns whether the data requires a newer version of this program.
    pub fn is_newer(&self) -> bool {
        matches!(self, Self::Unreadable { source, .. } if source.is_newer())
    }

    /// Returns a `map_err` function that builds the error for the operation `action` on `file`.
    pub(crate) fn disk(action: &'static str, file: &str) -> impl FnOnce(io::Error) -> Self {
        let file = file.to_owned();
        move |source| Self::Disk { action, file, source }
    }

    /// Converts the error for openraft. The message includes all causes, because openraft keeps only the text.
    pub(crate) fn into_io(self) -> io::Error {
        io::Error::other(api::text::with_causes(&self))
    }
}
