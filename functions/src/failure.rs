//! The error of every tool, built-in function and runtime, and its exit status.

use std::io;

/// Why a tool or function failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("{0}")]
    Usage(String),
    #[error("{0}")]
    Argument(#[from] lexopt::Error),
    /// A server refused the request, or could not be reached.
    #[error("{0}")]
    Request(String),
    #[error("{0}: not found")]
    NotFound(String),
    #[error("{name}: {source}")]
    File { name: String, source: io::Error },
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl Failure {
    /// Returns the error for a program that could not be started.
    pub(crate) fn not_started(name: String, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::NotFound => Self::NotFound(name),
            _ => Self::File { name, source },
        }
    }

    pub(crate) fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// Returns the exit status, following shell and POSIX conventions.
    pub(crate) fn status(&self) -> u8 {
        match self {
            Self::Usage(_) | Self::Argument(_) => 2,
            Self::NotFound(_) => 127,
            // Shells report this status for a process killed by SIGPIPE.
            _ if self.is_broken_pipe() => 141,
            Self::Request(_) | Self::File { .. } | Self::Io(_) => 1,
        }
    }
}
