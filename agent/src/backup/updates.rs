//! Finds updates on a newly inserted USB stick, and copies one when a user starts it.

use std::{collections::BTreeMap, path::PathBuf};

use api::updates::UpdateId;
use gateway::Body;
use http::Response;
use tokio::{spawn, task::spawn_blocking};

use super::{Sticks, mount::Loan};
use crate::updates::{UpdateError, told, updates_in};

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
        if let Some(loan) = self.lender.borrow(device).await {
            found = self.updates_on(&loan).await;
            loan.give_back().await;
        }
        self.light.keep_plugged(false);
        found.into_keys().collect()
    }

    async fn updates_on(&self, loan: &Loan<'_>) -> BTreeMap<UpdateId, PathBuf> {
        let Some(updates) = &self.updates else {
            return BTreeMap::new();
        };
        let (folder, key) = (loan.folder(), updates.key());
        spawn_blocking(move || updates_in(&folder, &key))
            .await
            .unwrap_or_default()
    }

    /// Handles a controller's request to copy an update that this node reported. The default is the program update.
    pub async fn answer(&self, wanted: Option<UpdateId>) -> Response<Body> {
        let sticks = self.clone();
        // Spawned so that the status light is reset even if the controller disconnects.
        let kept = spawn(async move { sticks.keep_update(wanted).await }).await;
        told(kept.unwrap_or_else(|error| Err(UpdateError::Broken(error.to_string().into()))))
    }

    async fn keep_update(&self, wanted: Option<UpdateId>) -> Result<UpdateId, UpdateError> {
        let _turn = self.lender.turn().await;
        let program = self
            .newest_updates
            .borrow()
            .iter()
            .copied()
            .find(|id| id.system.is_none());
        let (Some(id), Some(updates)) = (wanted.or(program), &self.updates) else {
            return Err(UpdateError::Unplugged);
        };
        self.light.keep_plugged(true);
        let mut kept = Err(UpdateError::Unplugged);
        for device in hardware::sticks(&self.root) {
            let Some(loan) = self.lender.borrow(&device).await else {
                continue;
            };
            if let Some(path) = self.updates_on(&loan).await.remove(&id) {
                kept = updates.copy(&path).await;
            }
            loan.give_back().await;
            if !matches!(kept, Err(UpdateError::Unplugged)) {
                break;
            }
        }
        self.light.keep_plugged(false);
        kept
    }
}
