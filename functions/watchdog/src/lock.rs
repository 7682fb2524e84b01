//! The lock file that shows container engines and health probes that the function is ready.
//!
//! The function is healthy if the watchdog accepts calls and the file exists. Deleting the file therefore makes the
//! function unhealthy, as documented for OpenFaaS's `of-watchdog`. In source mode the function stays healthy without
//! the file, because user code may empty `/tmp`.

use std::cell::Cell;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::config::{Config, Mode};
use crate::log::log;

pub(crate) struct Lock {
    path: PathBuf,
    needs_file: bool,
    accepting: Cell<bool>,
}

impl Lock {
    /// Creates the lock without writing its file.
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            needs_file: config.suppress_lock || !matches!(config.mode, Mode::Source { .. }),
            path: config.lock_path.clone(),
            accepting: Cell::new(false),
        }
    }

    /// Marks the function as ready.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub(crate) fn set(&self) -> io::Result<()> {
        log!("Writing lock-file to: {}", self.path.display());
        if let Some(folder) = self.path.parent() {
            fs::create_dir_all(folder)?;
        }
        File::create(&self.path)?;
        self.accepting.set(true);
        Ok(())
    }

    /// Starts accepting calls without writing the file (`suppress_lock`). Probes that look for the file will fail.
    pub(crate) fn accept_without_file(&self) {
        self.accepting.set(true);
    }

    /// Marks the function as unhealthy and removes the file.
    pub(crate) fn remove(&self) {
        self.accepting.set(false);
        // The file may already be gone, or may never have been written because of `suppress_lock`.
        _ = fs::remove_file(&self.path);
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.accepting.get() && (!self.needs_file || exists(&self.path))
    }
}

/// Whether a watchdog has written its lock file at `path`.
pub(crate) fn exists(path: &Path) -> bool {
    path.exists()
}
