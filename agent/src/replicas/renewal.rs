//! Replaces replicas whose runtime is outdated, such as the containers that kept running during an update.
//!
//! The engine prepares the new runtime first. The reconciler then unloads the replica between two calls, and
//! its next start recreates it. Calls wait in the meantime, and the leader still considers the replica ready.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use api::{ReplicaId, ToMessage, leader::sync::DesiredReplica};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::{Replicas, handles::SharedReplicas, tracked::TrackedReplica};
use crate::{engine::Engine, memory::Claim};

/// How long after the agent's start the first replica is checked. By then, the trial period of an update has normally
/// ended.
const STARTUP_DELAY: Duration = Duration::from_secs(20);

/// The pause after each replica is replaced, so that the replicas do not all restart at once.
const PAUSE: Duration = Duration::from_secs(5);

/// The interval between checks of the same replica. It is long, because each failed attempt to replace the replica may
/// write to the SD card.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);

impl TrackedReplica {
    /// Whether the replica should be unloaded as soon as it is idle.
    pub(super) fn awaits_renewal(&self) -> bool {
        self.has_outdated_runtime && self.history.is_ready() && self.claim != Claim::Leaving
    }
}

impl Replicas {
    /// Returns each loaded and ready replica of a source code function, with its desired state. It must be able to
    /// start again, so its code has to be present.
    pub(super) fn renewable(&self) -> impl Iterator<Item = (ReplicaId, &DesiredReplica)> {
        self.tracked.iter().filter_map(|(replica, tracked)| {
            let desired = self.desired(*replica)?;
            let is_settled = tracked.history.is_ready() && !tracked.state().has_step();
            (self.has_listing && is_settled && desired.source.is_some() && tracked.trial.has_code())
                .then_some((*replica, desired))
        })
    }

    pub(super) fn mark_outdated(&mut self, replica: ReplicaId) {
        if let Some(tracked) = self.tracked.get_mut(&replica) {
            tracked.has_outdated_runtime = true;
        }
    }
}

/// Marks outdated replicas one at a time. Never returns.
pub(crate) async fn run(engine: Arc<impl Engine>, shared: SharedReplicas) {
    sleep(STARTUP_DELAY).await;
    let mut checked = BTreeSet::new();
    let mut since = Instant::now();
    loop {
        if since.elapsed() >= RECHECK_INTERVAL {
            checked.clear();
            since = Instant::now();
        }
        let renewable: BTreeSet<_> = shared.lock().renewable().map(|(replica, _)| replica).collect();
        for replica in &renewable - &checked {
            if renew(&*engine, &shared, replica).await {
                sleep(PAUSE).await;
            }
            checked.insert(replica);
        }
        sleep(PAUSE).await;
    }
}

/// Prepares the new runtime of `replica` and marks it, if it is outdated. Returns whether it was marked.
pub(super) async fn renew(engine: &impl Engine, shared: &SharedReplicas, replica: ReplicaId) -> bool {
    let desired = shared.lock().desired(replica).cloned();
    let Some(desired) = desired else { return false };
    let is_outdated = engine
        .prepare_renewal(replica, &desired)
        .await
        .unwrap_or_else(|error| {
            warn!(%replica, error = %error.message(), "failed to update a replica's runtime");
            false
        });
    if is_outdated {
        info!(%replica, "replacing a replica whose runtime is outdated");
        shared.lock().mark_outdated(replica);
        shared.wake_reconciler();
    }
    is_outdated
}
