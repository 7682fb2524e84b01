//! Redirects a script's file paths to a working folder, which is a writable copy of the function's folder. The copy is
//! created when the script first changes something in the function's folder.

use std::cell::OnceCell;
use std::io;
use std::path::{Component, Path, PathBuf};

use crate::runtime::working_folder::{WorkingFolder, report_discarded};

pub(super) struct Overlay {
    /// The function's folder, or `None` if no paths are redirected.
    original: Option<PathBuf>,
    copy: OnceCell<WorkingFolder>,
}

impl Overlay {
    pub(super) fn new(original: Option<PathBuf>) -> Self {
        let copy = OnceCell::new();
        Self { original, copy }
    }

    pub(super) fn for_reading(&self, path: &str) -> PathBuf {
        let redirected = || Some(self.copy.get()?.path().join(self.relative(path)?));
        redirected().unwrap_or_else(|| path.into())
    }

    pub(super) fn for_writing(&self, path: &str) -> io::Result<PathBuf> {
        if self.copy.get().is_none() && self.relative(path).is_some() {
            _ = self.copy.set(WorkingFolder::create()?);
            report_discarded();
        }
        Ok(self.for_reading(path))
    }

    /// Canonicalises a path. A result inside the working folder is mapped back to the function's folder, so the script
    /// never sees the copy's path.
    pub(super) fn canonicalize(&self, path: &str) -> io::Result<PathBuf> {
        let real = self.for_reading(path).canonicalize()?;
        let inner = self
            .copy
            .get()
            .and_then(|copy| real.strip_prefix(copy.path()).ok());
        Ok(match (&self.original, inner) {
            (Some(original), Some(inner)) => original.iter().chain(inner).collect(),
            _ => real,
        })
    }

    /// Returns `path` relative to the function's folder, or `None` if the path is not redirected to the working folder.
    pub(super) fn relative(&self, path: &str) -> Option<PathBuf> {
        let original = self.original.as_ref().filter(|_| !path.is_empty())?;
        let mut absolute = PathBuf::new();
        for part in original.join(path).components() {
            match part {
                Component::ParentDir => _ = absolute.pop(),
                _ => absolute.push(part),
            }
        }
        absolute.strip_prefix(original).ok().map(Path::to_owned)
    }
}
