//! Errors of the store, with messages that name the file and the remedy.

use std::io;

use api::versioned::DecodeError;

/// The remedy for a store that has lost data.
const CURE: &str = "where no other controller can send a whole copy, restore a backup of this directory";

/// Why a store cannot be opened or written.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The disk reported an error. Fatal while running: the kernel never writes again what it dropped after a failed
    /// sync, so a retry could acknowledge lost data. The log has to be opened again, which finds what is really
    /// there.
    #[error("failed to {action} `{file}`")]
    Disk {
        /// The operation that failed: "sync".
        action: &'static str,
        /// The file concerned.
        file: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// An earlier write failed; see [`StoreError::Disk`].
    #[error("an earlier write to the log failed, so it takes no more")]
    Stopped,
    /// Bytes that were durable on the disk are not what was written.
    #[error("`{file}` is damaged at byte {offset}, where it was whole once: {CURE}")]
    Damaged {
        /// The damaged file.
        file: String,
        /// Where the damage begins.
        offset: usize,
    },
    /// A required file does not exist.
    #[error("`{file}` is missing: {CURE}")]
    Missing {
        /// The missing file.
        file: String,
    },
    /// Intact, but not understood: written by a newer version of this program.
    #[error("failed to read byte {offset} of `{file}`")]
    Unreadable {
        /// The file.
        file: String,
        /// Offset of the value.
        offset: usize,
        /// The cause.
        #[source]
        source: DecodeError,
    },
    /// Another process has the store open.
    #[error("another process already runs on `{dir}`")]
    InUse {
        /// The store's directory.
        dir: String,
    },
}

impl StoreError {
    /// Whether the disk has lost data that was durable.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Damaged { .. } | Self::Missing { .. } | Self::Disk { action: "read", .. }
        )
    }

    /// Durable bytes of `file` are not what was written, from `offset` on.
    pub(crate) fn damaged(file: &str, offset: usize) -> Self {
        let file = file.to_owned();
        Self::Damaged { file, offset }
    }

    /// Whether a newer version of this program could read it.
    pub fn is_newer(&self) -> bool {
        matches!(self, Self::Unreadable { source, .. } if source.is_newer())
    }

    /// Makes an error of the operation `action` on `file`, for `map_err`.
    pub(crate) fn disk(action: &'static str, file: &str) -> impl FnOnce(io::Error) -> Self {
        let file = file.to_owned();
        move |source| Self::Disk { action, file, source }
    }

    /// Converts the error for openraft; the whole chain is in the text, because openraft keeps only that.
    pub(crate) fn into_io(self) -> io::Error {
        io::Error::other(api::text::with_causes(&self))
    }
}
