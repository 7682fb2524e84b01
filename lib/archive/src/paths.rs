//! Interprets paths as `docker cp` does, and keeps links from leaving a volume.

use std::{
    fs,
    path::{Path, PathBuf, is_separator},
};

use api::message;

use super::{FileError, at};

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
pub(crate) fn names_content(path: &Path) -> bool {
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
