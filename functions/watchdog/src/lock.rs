//! The lock file that marks the function as ready, for engines and probes that look for it.
//!
//! Healthy means both: this watchdog accepts work, and the file exists. So deleting the file from outside makes a
//! function unhealthy, as upstream documents. Source code may empty `/tmp`, so it stays healthy without the file.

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
    /// A lock whose file does not exist yet.
    pub(crate) fn of(config: &Config) -> Self {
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

    /// Accepts work without a file (`suppress_lock`); probes that look for the file will fail.
    pub(crate) fn accept_without_file(&self) {
        self.accepting.set(true);
    }

    /// Accepts no more work.
    pub(crate) fn remove(&self) {
        self.accepting.set(false);
        // Suppressed, or already removed: it is gone in any case.
        _ = fs::remove_file(&self.path);
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.accepting.get() && (!self.needs_file || is_there(&self.path))
    }
}

/// Whether a watchdog has written its lock file at `path`.
pub(crate) fn is_there(path: &Path) -> bool {
    path.exists()
}
