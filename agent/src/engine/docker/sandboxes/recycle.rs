//! Recycles a stopping replica's sandbox for another function of the same namespace.
//!
//! The watchdog cleans the container, and exits if it cannot. A function could forge the watchdog's completion signal,
//! so the signal is trusted only once the kernel reports that none of the function's processes is left.

use std::{io, time::Duration};

use api::{FunctionName, ReplicaId};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tracing::info;

use super::{Checkout, Occupant, Sandbox, Sandboxes, folder};
use crate::engine::{
    EngineError,
    docker::{Connection, DockerEngine, labels, priority},
};

/// The time limit for cleaning a sandbox, after which it is removed.
const CLEAN_TIMEOUT: Duration = Duration::from_secs(5);

impl Occupant {
    pub(super) fn recyclable(&self) -> Option<&Sandbox> {
        self.sandbox
            .as_ref()
            .filter(|sandbox| sandbox.is_countable && !self.is_unloading)
    }
}

impl Sandboxes {
    /// Ensures that no other function gets the container of `replica`, which is about to be stopped.
    pub(in crate::engine::docker) fn forbid_recycling(&self, replica: ReplicaId) {
        for occupant in self.lock().assigned.values_mut() {
            occupant.is_unloading |= occupant.is_replica(replica);
        }
    }

    /// Unassigns the sandbox of a `replica` that can no longer receive calls. Returns the replica's function, the
    /// sandbox, and a guard that protects the sandbox from removal.
    fn release(&self, replica: ReplicaId) -> Option<(FunctionName, Sandbox, Checkout<'_>)> {
        let mut inventory = self.lock();
        inventory.policy.as_ref()?.retired.get(&replica)?;
        let occupant = inventory
            .assigned
            .values()
            .find(|occupant| occupant.is_replica(replica) && occupant.recyclable().is_some())?;
        let function = occupant.labels.get(labels::FUNCTION)?.parse().ok()?;
        let sandbox = occupant.recyclable()?.clone();
        inventory.assigned.remove(&sandbox.key)?.vacated.cancel();
        let checkout = self.check_out(&mut inventory, &sandbox.key, Some(sandbox.tenancy(replica)));
        Some((function, sandbox, checkout))
    }
}

impl DockerEngine {
    /// Stops `replica`, and keeps its sandbox for reuse if that is safe. Returns `false` if the caller must stop the
    /// replica in the usual way.
    pub(in crate::engine::docker) async fn recycle(
        &self,
        connection: &Connection,
        replica: ReplicaId,
    ) -> Result<bool, EngineError> {
        let Some((function, mut sandbox, checkout)) = self.sandboxes.release(replica) else {
            return Ok(false);
        };
        self.callers
            .set_occupant(sandbox.address, None, sandbox.container.clone());
        let cleaned = self.clean(&mut sandbox).await;
        if let Err(error) = cleaned {
            info!(%replica, %error, "removing a sandbox that cannot be recycled");
            self.remove(&connection.docker, &sandbox.container).await?;
            return Ok(true);
        }
        checkout.vacate(sandbox, Some(function.namespace().to_owned()));
        Ok(true)
    }

    async fn clean(&self, sandbox: &mut Sandbox) -> io::Result<()> {
        let (id, started) = (&sandbox.container.clone(), Instant::now());
        let (home, key) = (self.sandboxes.home.clone(), sandbox.key.clone());
        spawn_blocking(move || folder::unassign(&home, &key)).await??;
        _ = priority::set(&self.cgroups, id, false);
        let folder = self.sandboxes.home.join(&sandbox.key);
        let is_signalling = || folder::open_pipe(&folder, folder::VACANT).is_ok();
        while started.elapsed() < CLEAN_TIMEOUT {
            if self.freezer.is_frozen(id) {
                self.freezer.set(id, false).await?;
            }
            // The watchdog may end the parent until it signals, and a survivor may hold the pipe until the count.
            let had_signalled = is_signalling();
            if self.has_no_survivors(sandbox)? && had_signalled && is_signalling() {
                return Ok(());
            }
            sleep((started.elapsed() / 16).max(Duration::from_micros(200))).await;
        }
        Err(io::ErrorKind::TimedOut.into())
    }
}
