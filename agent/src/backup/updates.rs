//! Finds updates on a newly inserted USB stick, and copies one when a user starts it.

use std::path::PathBuf;

use api::updates::Version;
use gateway::Body;
use http::Response;
use tokio::{spawn, task::spawn_blocking};

use super::{Sticks, loan::Loan};
use crate::updates::{UpdateError, newest_in, told};

impl Sticks {
    /// The newest version in the update files on a stick.
    pub(super) async fn find_update(&self, device: &str) -> Option<Version> {
        self.light.keep_plugged(true);
        let mut found = None;
        if let Some(loan) = self.lender.borrow(device).await {
            found = self.newest_on(&loan).await;
            loan.give_back().await;
        }
        self.light.keep_plugged(false);
        found.map(|(version, _)| version)
    }

    async fn newest_on(&self, loan: &Loan<'_>) -> Option<(Version, PathBuf)> {
        let (folder, key) = (loan.folder(), self.updates.as_ref()?.key());
        let found = spawn_blocking(move || newest_in(&folder, &key)).await;
        found.ok().flatten()
    }

    /// Handles a controller's request to copy the update that this node reported.
    pub async fn answer(&self) -> Response<Body> {
        let sticks = self.clone();
        // Spawned so that the status light is reset even if the controller disconnects.
        let kept = spawn(async move { sticks.keep_update().await }).await;
        told(kept.unwrap_or_else(|error| Err(UpdateError::Broken(error.to_string().into()))))
    }

    async fn keep_update(&self) -> Result<Version, UpdateError> {
        let _turn = self.lender.turn().await;
        let reported = *self.newest_update.borrow();
        let (Some(version), Some(updates)) = (reported, &self.updates) else {
            return Err(UpdateError::Unplugged);
        };
        self.light.keep_plugged(true);
        let mut kept = Err(UpdateError::Unplugged);
        for device in hardware::sticks(&self.root) {
            let Some(loan) = self.lender.borrow(&device).await else {
                continue;
            };
            let newest = self.newest_on(&loan).await;
            if let Some((_, path)) = newest.filter(|(newest, _)| *newest == version) {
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
