//! The errors of file operations.

use std::{io, path::Path};

use api::{Message, message};

/// The reason why a file operation failed.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The path does not exist.
    #[error("{0}")]
    Missing(Message),
    /// The file has changed since the client read it.
    #[error("{0}")]
    Changed(Message),
    /// Any other reason.
    #[error("{0}")]
    Failed(Message),
}

/// Returns a closure that converts an I/O error into a `FileError` that names `path`.
pub fn at(path: &Path) -> impl Fn(io::Error) -> FileError {
    move |error| match error.kind() {
        io::ErrorKind::NotFound => FileError::Missing(message!(
            "files.missing",
            "{path} does not exist",
            path = path.display()
        )),
        _ => FileError::Failed(message!(
            "files.access-failed",
            "failed to access {path}: {error}",
            path = path.display(),
            error
        )),
    }
}

/// Returns the error for a stream that ended early or is not a valid archive.
pub fn interrupted(error: io::Error) -> FileError {
    FileError::Failed(message!(
        "files.incomplete",
        "the copy is incomplete: {error}",
        error
    ))
}

pub fn is_a_folder(path: &Path) -> FileError {
    FileError::Failed(message!(
        "files.is-a-folder",
        "{path} is a folder, so a file cannot replace it; delete it, or choose another destination",
        path = path.display()
    ))
}
