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

use tokio::sync::{Mutex, MutexGuard};

use crate::polling::wait_until;

/// The time limit for a request. Even a slow stick is mounted or unmounted within seconds.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A handle to the system service that mounts sticks. Clones share one lock.
#[derive(Clone, Debug)]
pub(crate) struct Mounter {
    folder: PathBuf,
    mutex: Arc<Mutex<()>>,
}

impl Mounter {
    /// Creates a handle for the machine whose file system is at `root`.
    pub(crate) fn new(root: &Path) -> Self {
        Self {
            folder: root.join("run/bramble-stick"),
            mutex: Arc::default(),
        }
    }

    /// Waits for exclusive access to the sticks. Even listing them needs the lock, because a mounted stick does not
    /// appear in the list.
    pub(super) async fn lock(&self) -> MutexGuard<'_, ()> {
        self.mutex.lock().await
    }

    /// Returns whether the system service that mounts sticks is available.
    pub(super) fn is_available(&self) -> bool {
        self.folder.join("asked").is_dir()
    }

    /// Releases the sticks that were still mounted when this node last stopped.
    pub(super) fn unmount_all(&self) {
        for request in fs::read_dir(self.folder.join("asked"))
            .into_iter()
            .flatten()
            .flatten()
        {
            _ = fs::remove_file(request.path());
        }
    }

    /// Returns whether a file, folder or link with this name exists.
    fn has(&self, name: &str) -> bool {
        self.folder.join(name).symlink_metadata().is_ok()
    }

    /// Mounts the stick `device`. Returns `None` if it cannot be mounted.
    pub(super) async fn mount(&self, device: &str) -> Option<MountedStick<'_>> {
        // The previous stick may still be unmounting.
        if !wait_until(TIMEOUT, || !self.has("lent") && !self.has("refused")).await {
            return None;
        }
        let request_file = self.folder.join("asked").join(device);
        fs::write(&request_file, "").ok()?;
        let mount = MountedStick {
            mounter: self,
            request_file,
        };
        let is_handled = wait_until(TIMEOUT, || self.has("lent") || self.has("refused")).await;
        (is_handled && self.has("lent")).then_some(mount)
    }
}

/// A stick that is mounted until this is dropped.
#[derive(Debug)]
pub(super) struct MountedStick<'a> {
    mounter: &'a Mounter,
    request_file: PathBuf,
}

impl MountedStick<'_> {
    /// Returns the mount point.
    pub(super) fn folder(&self) -> PathBuf {
        self.mounter.folder.join("lent")
    }

    /// Unmounts the stick. Returns whether it is now safe to remove.
    pub(super) async fn unmount(self) -> bool {
        let mounter = self.mounter;
        drop(self);
        wait_until(TIMEOUT, || !mounter.has("lent")).await
    }
}

impl Drop for MountedStick<'_> {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.request_file);
    }
}
