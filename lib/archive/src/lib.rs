//! Copies files through a tar stream, by the rules of `docker cp` and in constant memory.
//!
//! Both ends of `bramble app cp` run this code: the command on the user's computer, and the file tool on the node. That
//! tool also reads whole copies of an app's volumes with it, for backups and moves.

#[cfg_attr(unix, path = "os/unix.rs")]
#[cfg_attr(windows, path = "os/windows.rs")]
mod os;
mod pack;
mod packer;
mod staging;
#[cfg(test)]
mod tests;
mod unpack;
#[cfg(target_os = "linux")]
mod volumes;

use std::{
    fs, io,
    path::{Path, PathBuf, is_separator},
};

use api::{Message, message};

pub use os::{is_mount, is_root};
pub use pack::ExactReader;
pub use pack::Source;
pub use packer::{UNREADABLE, find_losses};
pub use staging::{Attributes, Staging};
pub use unpack::{Destination, Owners};
#[cfg(target_os = "linux")]
pub use volumes::pack_volumes;

/// The size of the buffers for a file's content.
const BUFFER_SIZE: usize = 256 << 10;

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

/// The folder that symbolic links must not escape.
#[derive(Clone, Debug)]
pub struct Boundary(PathBuf);

impl Boundary {
    /// Allows every path.
    pub fn none() -> Self {
        Self(PathBuf::new())
    }

    /// Returns a boundary at the first volume that `path` leads into, directly or through a symbolic link in the image.
    /// Paths outside all `volumes` are unrestricted.
    pub fn of(path: &Path, volumes: &[PathBuf]) -> Self {
        let volumes = Vec::from_iter(volumes.iter().flat_map(fs::canonicalize));
        let ancestors = Vec::from_iter(path.ancestors().flat_map(fs::canonicalize));
        let entered = ancestors.iter().rev().find_map(|ancestor| {
            let enclosing = volumes.iter().filter(|volume| ancestor.starts_with(volume));
            enclosing.max_by_key(|volume| volume.as_os_str().len())
        });
        entered.cloned().map_or_else(Self::none, Self)
    }

    /// Resolves the links in `path`. The last component need not exist unless `follow_last` is set.
    pub fn resolve(&self, path: &Path, follow_last: bool) -> Result<PathBuf, FileError> {
        let resolved = match path.parent().zip(path.file_name()).filter(|_| !follow_last) {
            Some((parent, name)) => fs::canonicalize(Path::new(".").join(parent))
                .map_err(at(parent))?
                .join(name),
            None => fs::canonicalize(path).map_err(at(path))?,
        };
        if resolved.starts_with(&self.0) {
            Ok(resolved)
        } else {
            Err(FileError::Failed(message!(
                "files.leaves-volume",
                "{path} leads out of its volume through a link, which is not followed",
                path = path.display()
            )))
        }
    }

    /// Resolves a path that is about to be written, following links. Also returns the metadata of any existing entry.
    pub fn resolve_new(&self, path: &Path) -> Result<(PathBuf, Option<fs::Metadata>), FileError> {
        let unfollowed = self.resolve(path, false)?;
        if unfollowed.symlink_metadata().is_err() {
            return Ok((unfollowed, None));
        }
        let resolved = self.resolve(path, true)?;
        let metadata = resolved.symlink_metadata().map_err(at(path))?;
        Ok((resolved, Some(metadata)))
    }
}

/// Whether `path` ends in `/` or `/.`, and so must be a folder.
pub fn names_folder(path: &Path) -> bool {
    names_content(path) || ends_with_separator(path.as_os_str().as_encoded_bytes())
}

/// Whether `path` ends in `/.`, which selects a folder's content.
fn names_content(path: &Path) -> bool {
    let text = path.as_os_str().as_encoded_bytes();
    text.strip_suffix(b".").is_some_and(ends_with_separator)
}

fn ends_with_separator(text: &[u8]) -> bool {
    text.last().is_some_and(|last| is_separator(char::from(*last)))
}

/// Whether a file that begins with `start` is a script or a Linux program. Windows has no execute bit to mark these.
pub fn is_program(path: &Path, start: &[u8]) -> bool {
    start.starts_with(b"#!")
        || start.starts_with(b"\x7fELF")
        || path.extension().is_some_and(|extension| extension == "sh")
}
