//! The handles through which the agent's tasks reach this node's [`Replicas`].
//!
//! Only code in [`crate::replicas`] can lock the replicas. Other modules submit orders through [`OrderSink`] and read
//! the reconciler's [`Report`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{
    Generation, Memory, ReplicaId,
    leader::sync::{DesiredReplica, Phase, ReplicaReport},
    memory::{EngineHealth, MemoryReport},
    nodes::sensors::Warning,
};
use gateway::Gateway;
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use super::{Advice, LAST_GENERATION, OlderGeneration, Replicas, plan::Now};
use crate::{
    engine::EngineFacts,
    files::{
        Needed,
        secrets::{self, SecretFiles},
        sources::{self, SourceFiles},
    },
    folders::FunctionVersion,
    images::listing::ImageList,
    publish::publish,
};

/// The reconciler's report on the engine and its replicas.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Report {
    /// `None` while the engine's replicas are unknown.
    pub(crate) replicas: Option<BTreeMap<ReplicaId, ReplicaReport>>,
    /// `None` until the images have been listed.
    pub(crate) images: Option<Arc<ImageList>>,
    pub(crate) engine_facts: EngineFacts,
    pub(crate) engine: EngineHealth,
    pub(crate) engine_warnings: Vec<Warning>,
    /// The called replicas that cannot be loaded soon.
    pub(crate) blocked: BTreeSet<ReplicaId>,
    /// The sum of the peaks that exceed their requests, and of the withheld memory.
    pub(crate) overuse: Memory,
}

impl Report {
    /// Returns whether this report has changes since `sent` that the leader must receive immediately. A change of
    /// residence is not urgent.
    pub(crate) fn has_urgent_changes(&self, sent: &Self) -> bool {
        let is_same = |((id, new), (sent_id, old)): ((_, &ReplicaReport), (_, &ReplicaReport))| {
            let has_same_code = new.tried == old.tried && (new.source == old.source || old.source.is_none());
            let stays_ready = [new.phase, old.phase] == [Phase::Ready; 2] && new.restarts == old.restarts;
            id == sent_id && (new == old || stays_ready && has_same_code)
        };
        let has_same_replicas = match (&self.replicas, &sent.replicas) {
            (Some(new), Some(old)) => new.len() == old.len() && new.iter().zip(old).all(is_same),
            (new, old) => new == old,
        };
        !has_same_replicas
            || self.images != sent.images
            || self.engine_facts != sent.engine_facts
            || self.engine != sent.engine
            || self.overuse > sent.overuse
            || !self.blocked.is_subset(&sent.blocked)
    }
}

/// This node's replicas, shared between the reconciler and the tasks that inform it.
#[derive(Clone, Debug)]
pub(crate) struct SharedReplicas(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    started: Instant,
    replicas: Mutex<Replicas>,
    wake: Notify,
    measure_now: Notify,
}

impl SharedReplicas {
    /// Creates an empty set for a node with this much `memory`.
    pub(crate) fn new(memory: Memory) -> Self {
        Self(Arc::new(Inner {
            started: Instant::now(),
            replicas: Mutex::new(Replicas::new(memory)),
            wake: Notify::new(),
            measure_now: Notify::new(),
        }))
    }

    /// See [`Replicas::leaving`].
    pub(crate) fn leaving(&self) -> Option<BTreeSet<FunctionVersion>> {
        self.lock().leaving()
    }

    /// Returns the time since the agent started.
    pub(super) fn now(&self) -> Now {
        self.0.started.elapsed()
    }

    /// Locks the replicas. Never hold the guard across an `await`.
    pub(super) fn lock(&self) -> MutexGuard<'_, Replicas> {
        self.0.replicas.lock()
    }

    /// Makes the reconciler run a pass.
    pub(super) fn wake_reconciler(&self) {
        self.0.wake.notify_one();
    }

    /// Returns the signal that makes the usage meter measure early.
    pub(super) fn measure_now(&self) -> &Notify {
        &self.0.measure_now
    }

    /// Waits for [`Self::wake_reconciler`].
    pub(super) async fn woken(&self) {
        self.0.wake.notified().await;
    }
}

/// Accepts the set of replicas that this node should run, and publishes the files that they need.
#[derive(Clone, Debug)]
pub(crate) struct OrderSink {
    replicas: SharedReplicas,
    secrets: watch::Sender<Option<Needed<SecretFiles>>>,
    source_code: watch::Sender<Option<Needed<SourceFiles>>>,
    /// The bramble's time zone, once a leader has sent it.
    time_zone: Arc<Mutex<Option<String>>>,
}

impl OrderSink {
    pub(crate) fn new(replicas: SharedReplicas) -> Self {
        Self {
            replicas,
            secrets: watch::Sender::default(),
            source_code: watch::Sender::default(),
            time_zone: Arc::default(),
        }
    }

    /// Subscribes to the secrets that the desired replicas need. The value is `None` until the first orders arrive.
    pub(crate) fn needed_secrets(&self) -> watch::Receiver<Option<Needed<SecretFiles>>> {
        self.secrets.subscribe()
    }

    /// Subscribes to the source code that the desired replicas run. The value is `None` until the first orders arrive.
    pub(crate) fn needed_source_code(&self) -> watch::Receiver<Option<Needed<SourceFiles>>> {
        self.source_code.subscribe()
    }

    /// Returns the generation of the last accepted orders.
    pub(crate) fn generation(&self) -> Option<Generation> {
        self.replicas.lock().generation()
    }

    /// Accepts new orders and wakes the reconciler.
    pub(crate) fn submit(
        &self,
        generation: Generation,
        desired: BTreeMap<ReplicaId, DesiredReplica>,
    ) -> Result<(), OlderGeneration> {
        let secrets = secrets::wanted(desired.values());
        let source_code = sources::wanted(desired.values(), self.time_zone.lock().as_deref());
        // The lock keeps a replica from starting on the files of the previous orders.
        let mut replicas = self.replicas.lock();
        replicas.order(generation, desired, self.replicas.now())?;
        publish(&self.secrets, Some(secrets));
        publish(&self.source_code, Some(source_code));
        drop(replicas);
        self.replicas.wake_reconciler();
        Ok(())
    }

    /// Passes the bramble's time zone on to the replicas with source code, which keep running.
    pub(crate) fn set_time_zone(&self, zone: String) {
        let mut known = self.time_zone.lock();
        if known.as_ref() != Some(&zone) {
            self.source_code.send_modify(|wanted| {
                for order in wanted.iter_mut().flat_map(BTreeMap::values_mut) {
                    order.time_zone = Some(zone.clone());
                }
            });
            *known = Some(zone);
        }
    }

    /// Accepts the leader's hints on which replicas to start first, and which sandboxes to keep ready.
    pub(crate) fn advise(&self, advice: Advice) {
        if self.replicas.lock().advise(advice) {
            self.replicas.wake_reconciler();
        }
    }

    /// Records that Raft has committed a change. This can only postpone work, so it does not wake the reconciler.
    pub(crate) fn record_commit(&self) {
        self.replicas.lock().has_new_commit = true;
    }

    /// Returns the replicas that calls are waiting for, according to the leader's latest hints.
    pub(crate) fn urgent(&self) -> BTreeSet<ReplicaId> {
        self.replicas.lock().advice.urgent.clone()
    }

    /// Reports the node's memory with the current calls of `gateway`, most of which never wake the reconciler.
    pub(crate) fn memory_report(&self, gateway: &Gateway) -> MemoryReport {
        let mut replicas = self.replicas.lock();
        replicas.set_activity(&gateway.activity(), self.replicas.now());
        replicas.memory_report(self.replicas.now())
    }

    /// Stops all replicas and rejects any later orders.
    pub(crate) fn stop_all(&self) {
        self.submit(LAST_GENERATION, BTreeMap::new())
            .expect("no generation is newer");
    }
}
