//! Asks the system to mount a USB stick, because the node is not allowed to mount anything itself.
//!
//! ```text
//! /run/bramble-stick/asked/sda1   created by the node, and removed when it has finished
//! /run/bramble-stick/lent         created by the system: the mount point, while the stick is mounted
//! /run/bramble-stick/refused      created instead if the stick cannot be mounted
//! ```
//!
//! The appliance's `bramble-stick.service` handles these requests.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::{Mutex, MutexGuard},
    time::{sleep, timeout},
};

/// The interval between checks of whether the system has handled a request.
const LOOK: Duration = Duration::from_millis(250);

/// The time limit for a request. Even a slow stick is mounted or unmounted within seconds.
const PATIENCE: Duration = Duration::from_secs(60);

/// A handle to the system service that mounts sticks. Clones share one lock.
#[derive(Clone, Debug)]
pub(crate) struct Lender {
    folder: PathBuf,
    turn: Arc<Mutex<()>>,
}

impl Lender {
    /// Creates a handle for the machine whose file system is at `root`.
    pub(crate) fn new(root: &Path) -> Self {
        Self {
            folder: root.join("run/bramble-stick"),
            turn: Arc::default(),
        }
    }

    /// Waits for exclusive access to the sticks. A stick is not listed while it is mounted.
    pub(super) async fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock().await
    }

    /// Returns whether the system offers this service.
    pub(super) fn is_there(&self) -> bool {
        self.folder.join("asked").is_dir()
    }

    /// Releases the sticks that were still mounted when this node last stopped.
    pub(super) fn give_all_back(&self) {
        for asked in fs::read_dir(self.folder.join("asked"))
            .into_iter()
            .flatten()
            .flatten()
        {
            _ = fs::remove_file(asked.path());
        }
    }

    /// Returns whether a file, folder or link with this name exists.
    fn has(&self, name: &str) -> bool {
        self.folder.join(name).symlink_metadata().is_ok()
    }

    /// Mounts the stick `device`. Returns `None` if it cannot be mounted.
    pub(super) async fn borrow(&self, device: &str) -> Option<Loan<'_>> {
        // The previous stick may still be unmounting.
        if !wait(|| !self.has("lent") && !self.has("refused")).await {
            return None;
        }
        let asked = self.folder.join("asked").join(device);
        fs::write(&asked, "").ok()?;
        let loan = Loan { lender: self, asked };
        let is_answered = wait(|| self.has("lent") || self.has("refused")).await;
        (is_answered && self.has("lent")).then_some(loan)
    }
}

async fn wait(until: impl Fn() -> bool) -> bool {
    let look = async {
        while !until() {
            sleep(LOOK).await;
        }
    };
    timeout(PATIENCE, look).await.is_ok()
}

/// A stick that is mounted until this is dropped.
#[derive(Debug)]
pub(super) struct Loan<'a> {
    lender: &'a Lender,
    asked: PathBuf,
}

impl Loan<'_> {
    /// Returns the mount point.
    pub(super) fn folder(&self) -> PathBuf {
        self.lender.folder.join("lent")
    }

    /// Unmounts the stick. Returns whether it is now safe to remove.
    pub(super) async fn give_back(self) -> bool {
        let lender = self.lender;
        drop(self);
        wait(|| !lender.has("lent")).await
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.asked);
    }
}
