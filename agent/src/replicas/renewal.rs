//! Replaces replicas whose runtime is outdated, such as the containers that kept running during an update.
//!
//! The engine prepares the new runtime first. The replica is then unloaded between two calls, as if it were idle, and
//! its next start recreates it. Calls wait in the meantime, and the leader still considers the replica ready.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use api::{ReplicaId, ToMessage, leader::sync::DesiredReplica};
use gateway::{Gateway, Hold};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tracing::{info, warn};

use super::{
    Replicas,
    handles::{Report, SharedReplicas},
    sleep::wait_until_stop_reported,
};
use crate::engine::{Engine, EngineError, Step};

/// How long after the agent's start the first replica is checked. By then, the trial period of an update has normally
/// ended.
const STARTUP_DELAY: Duration = Duration::from_secs(20);

/// The pause before each replica is replaced, so that the replicas do not all restart at once.
const PAUSE: Duration = Duration::from_secs(1);

/// The interval between checks of the same replica. It is long, because each failed attempt to replace the replica may
/// write to the SD card.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// The poll interval and the maximum number of polls while waiting for a replica to become idle. If it stays busy, the
/// next replica is tried.
const IDLE_POLL: (Duration, u32) = (Duration::from_millis(20), 250);

impl Replicas {
    /// Returns each ready replica of a source code function with its desired state, except replicas that were stopped
    /// while idle.
    pub(super) fn renewable(&self) -> impl Iterator<Item = (ReplicaId, &DesiredReplica)> {
        self.tracked.iter().filter_map(|(replica, tracked)| {
            let desired = self.desired(*replica)?;
            let is_settled =
                tracked.history.is_ready() && !tracked.is_away() && tracked.actual.busy.is_none();
            (self.has_listing && is_settled && desired.source.is_some()).then_some((*replica, desired))
        })
    }
}

/// Replaces outdated replicas one at a time. Never returns.
pub(crate) async fn run(
    engine: Arc<impl Engine>,
    shared: SharedReplicas,
    report: watch::Receiver<Report>,
    gateway: Gateway,
) {
    sleep(STARTUP_DELAY).await;
    let (mut checked, mut since) = (BTreeSet::new(), Instant::now());
    loop {
        if since.elapsed() >= RECHECK_INTERVAL {
            (checked, since) = (BTreeSet::new(), Instant::now());
        }
        let renewable: BTreeSet<_> = shared.lock().renewable().map(|(replica, _)| replica).collect();
        for replica in &renewable - &checked {
            let is_done = renew(&*engine, &shared, &report, &gateway, replica).await;
            if let Err(error) = &is_done {
                warn!(%replica, error = %error.message(), "failed to update a replica's runtime");
            }
            checked.extend(is_done.unwrap_or(true).then_some(replica));
        }
        sleep(5 * PAUSE).await;
    }
}

/// Stops `replica` if its runtime is outdated, so that its next start uses the new runtime. Returns `false` if the
/// replica was too busy to stop.
async fn renew(
    engine: &impl Engine,
    shared: &SharedReplicas,
    report: &watch::Receiver<Report>,
    gateway: &Gateway,
    replica: ReplicaId,
) -> Result<bool, EngineError> {
    let order = || {
        let replicas = shared.lock();
        let found = replicas.renewable().find(|(other, _)| *other == replica);
        found.map(|(_, desired)| desired.clone())
    };
    let Some(desired) = order() else { return Ok(false) };
    if !engine.prepare_renewal(replica, &desired).await? {
        return Ok(true);
    }
    sleep(PAUSE).await;
    let hold = hold_when_idle(gateway, replica).await;
    let Some(hold) = hold.filter(|_| order().is_some()) else {
        return Ok(false);
    };
    info!(%replica, function = %desired.spec.name, "replacing a replica whose runtime is outdated");
    // Wake the reconciler, so that it stops probing the replica while the gateway holds back the replica's calls.
    shared.wake_reconciler();
    let progress = Arc::new(|_| {}) as _;
    let unloaded = engine.run(&Step::Unload { replica }, &progress).await;
    if unloaded.is_ok() {
        wait_until_stop_reported(shared, report.clone(), replica).await;
    }
    drop(hold);
    shared.wake_reconciler();
    unloaded.map(|()| true)
}

/// Waits until `replica` has no calls in flight, then holds back new calls. A frozen replica is resumed first, because
/// the sleep task is already holding back its calls.
async fn hold_when_idle(gateway: &Gateway, replica: ReplicaId) -> Option<Hold> {
    for _ in 0..IDLE_POLL.1 {
        if gateway.is_held(replica) {
            gateway.wake(replica);
        } else if let Some(hold) = gateway.hold(replica) {
            return Some(hold);
        }
        sleep(IDLE_POLL.0).await;
    }
    None
}
