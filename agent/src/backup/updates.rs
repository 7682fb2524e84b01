//! Finds update files on a newly inserted USB stick, and copies a file to the node when a user starts that update.

use std::{collections::BTreeMap, path::PathBuf};

use api::updates::UpdateId;
use gateway::Body;
use http::Response;
use tokio::{spawn, task::spawn_blocking};

use super::{Sticks, mount::MountedStick};
use crate::updates::{UpdateError, updates_in, upload_response};

/// Returns the newest program update, and the newest system update for each architecture.
pub(super) fn newest<'a>(updates: impl Iterator<Item = &'a UpdateId>) -> Vec<UpdateId> {
    let mut newest = BTreeMap::new();
    for id in updates {
        let known = newest.entry(id.system).or_insert(*id);
        *known = (*known).max(*id);
    }
    newest.into_values().collect()
}

impl Sticks {
    /// Returns the update files on a stick.
    pub(super) async fn find_updates(&self, device: &str) -> Vec<UpdateId> {
        self.light.keep_plugged(true);
        let mut found = BTreeMap::new();
        if let Some(mount) = self.mounter.mount(device).await {
            found = self.updates_on(&mount).await;
            mount.unmount().await;
        }
        self.light.keep_plugged(false);
        found.into_keys().collect()
    }

    async fn updates_on(&self, mount: &MountedStick<'_>) -> BTreeMap<UpdateId, PathBuf> {
        let Some(updates) = &self.updates else {
            return BTreeMap::new();
        };
        let (folder, key) = (mount.folder(), updates.key());
        spawn_blocking(move || updates_in(&folder, &key))
            .await
            .unwrap_or_default()
    }

    /// Handles a controller's request to copy an update that this node found on a stick. If `requested` is `None`,
    /// copies the program update.
    pub async fn handle(&self, requested: Option<UpdateId>) -> Response<Body> {
        let sticks = self.clone();
        // Spawned so that the status light is reset even if the controller disconnects.
        let result = spawn(async move { sticks.copy_update(requested).await }).await;
        upload_response(
            result.unwrap_or_else(|error| Err(UpdateError::TransferFailed(error.to_string().into()))),
        )
    }

    async fn copy_update(&self, requested: Option<UpdateId>) -> Result<UpdateId, UpdateError> {
        let _guard = self.mounter.lock().await;
        let program = self
            .newest_updates
            .borrow()
            .iter()
            .copied()
            .find(|id| id.system.is_none());
        let (Some(id), Some(updates)) = (requested.or(program), &self.updates) else {
            return Err(UpdateError::Unplugged);
        };
        self.light.keep_plugged(true);
        let mut result = Err(UpdateError::Unplugged);
        for device in hardware::sticks(&self.root) {
            let Some(mount) = self.mounter.mount(&device).await else {
                continue;
            };
            if let Some(path) = self.updates_on(&mount).await.remove(&id) {
                result = updates.copy(&path).await;
            }
            mount.unmount().await;
            if !matches!(result, Err(UpdateError::Unplugged)) {
                break;
            }
        }
        self.light.keep_plugged(false);
        result
    }
}
