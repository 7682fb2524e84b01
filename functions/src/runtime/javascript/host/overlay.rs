//! Redirects a script's file paths to a working folder, which is a writable copy of the function's folder. The copy is
//! created when the script first changes something in the function's folder.

use std::cell::{Cell, RefCell};
use std::io;
use std::path::{Component, Path, PathBuf};

use rustix::io::Errno;

use crate::runtime::working_folder::WorkingFolder;

pub(in crate::runtime::javascript) struct Overlay {
    /// The function's folder, or `None` if no paths are redirected.
    original: Option<PathBuf>,
    copy: RefCell<Option<WorkingFolder>>,
    is_closed: Cell<bool>,
}

impl Overlay {
    pub(super) fn new(original: Option<PathBuf>) -> Self {
        Self {
            original,
            copy: RefCell::default(),
            is_closed: Cell::default(),
        }
    }

    /// Returns the working folder, if there is one. Later writes fail, because they could not be kept.
    pub(in crate::runtime::javascript) fn close(&self) -> Option<WorkingFolder> {
        self.is_closed.set(true);
        self.copy.take()
    }

    pub(super) fn for_reading(&self, path: &str) -> PathBuf {
        let redirected = || Some(self.copy.borrow().as_ref()?.path().join(self.relative(path)?));
        redirected().unwrap_or_else(|| path.into())
    }

    pub(super) fn for_writing(&self, path: &str) -> io::Result<PathBuf> {
        if self.copy.borrow().is_none() && self.relative(path).is_some() {
            if self.is_closed.get() {
                return Err(Errno::ROFS.into());
            }
            self.copy.replace(Some(WorkingFolder::create()?));
        }
        Ok(self.for_reading(path))
    }

    /// Canonicalises a path. A result inside the working folder is mapped back to the function's folder, so the script
    /// never sees the copy's path.
    pub(super) fn canonicalize(&self, path: &str) -> io::Result<PathBuf> {
        let real = self.for_reading(path).canonicalize()?;
        let inner = self
            .copy
            .borrow()
            .as_ref()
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
