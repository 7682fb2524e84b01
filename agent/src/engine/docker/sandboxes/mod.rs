//! Starts source code functions in containers that are already running (docs/internals/decisions/0041-sandboxes.md).
//!
//! This module tracks the sandboxes, `assign` gives them to replicas, `recycle` takes them back, `pool` creates and
//! removes them, and `folder` holds their files.

mod assign;
mod folder;
mod pool;
mod recycle;

use std::{
    collections::{BTreeSet, HashMap},
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

use api::{
    Egress, ReplicaId,
    functions::sandboxes::{Pool, SandboxKind},
    leader::sync::DesiredReplica,
};
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as Shown};
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::Instant};
use tokio_util::sync::CancellationToken;

use super::{containers::label, labels};
use crate::engine::{StartPolicy, Supply, sandbox_kind};
pub(crate) use folder::write_through;

/// This node's sandboxes. After a restart, the agent rebuilds this state from Docker and from the sandboxes' folders.
/// It then removes any sandbox that has been used but is now vacant.
#[derive(Debug)]
pub(super) struct Sandboxes {
    home: PathBuf,
    inventory: Mutex<Inventory>,
    /// Wakes the task that maintains the pools.
    changed: Notify,
}

#[derive(Debug, Default)]
struct Inventory {
    /// The sandbox pools to maintain, or `None` until the leader's first orders arrive.
    pools: Option<Vec<Pool>>,
    /// See [`StartPolicy::retired`].
    retired: BTreeSet<ReplicaId>,
    has_jobs: bool,
    vacant: Vec<Vacant>,
    /// The replica in each assigned sandbox, by sandbox key.
    assigned: HashMap<String, Occupant>,
    /// The sandboxes that are currently being created for a replica or being recycled. Pool maintenance must not remove
    /// them.
    claimed: HashMap<String, Weak<()>>,
    last_assigned: Option<Instant>,
    last_busy: Option<Instant>,
    /// When a sandbox was last assigned or recycled.
    changed_at: Option<Instant>,
    /// The key of each sandbox in Docker's latest container list, and whether that sandbox was running.
    listed: BTreeSet<(String, bool)>,
}

/// A running sandbox with the current runtime.
#[derive(Clone, Debug)]
struct Sandbox {
    key: String,
    container: String,
    kind: SandboxKind,
    address: IpAddr,
}

#[derive(Debug)]
struct Vacant {
    sandbox: Sandbox,
    /// The namespace that last used the sandbox, and when the sandbox was recycled. `None` if the sandbox has never
    /// been used.
    used: Option<(String, Instant)>,
}

#[derive(Debug, Default)]
struct Occupant {
    labels: HashMap<String, String>,
    /// `None` if the sandbox has not appeared in Docker's container list yet, or has an outdated runtime.
    sandbox: Option<Sandbox>,
    /// Whether the replica's container is being stopped.
    is_unloading: bool,
    /// Cancelled when the replica leaves the sandbox. This ends the replica's log streams before the next function's
    /// output can appear in them.
    vacated: CancellationToken,
}

impl Occupant {
    fn new(labels: HashMap<String, String>, sandbox: Option<Sandbox>) -> Self {
        Self {
            labels,
            sandbox,
            ..Self::default()
        }
    }

    fn is_replica(&self, replica: ReplicaId) -> bool {
        self.labels
            .get(labels::REPLICA)
            .and_then(|label| label.parse().ok())
            == Some(replica)
    }
}

/// Returns the [`crate::engine::ObservedReplica::run`] of a replica.
pub(super) fn run_id(container: &str, tag: Option<&str>) -> String {
    tag.map_or_else(|| container.to_owned(), |tag| format!("{container} {tag}"))
}

fn random_key() -> String {
    format!("{:012x}", RandomState::new().hash_one(()) >> 16)
}

/// Returns the key of a container that was started as a sandbox.
pub(super) fn key(container: &ContainerSummary) -> Option<&String> {
    label(container, labels::SANDBOX)
}

impl Inventory {
    fn target_size(&self, kind: &SandboxKind) -> usize {
        let pool = self.pools.iter().flatten().find(|pool| pool.kind == *kind);
        pool.map_or(0, |pool| pool.size.into())
    }

    /// Returns the indexes of the vacant sandboxes of `kind` that `namespace` has used. If `namespace` is `None`,
    /// selects the sandboxes that have never been used.
    fn suitable(&self, kind: &SandboxKind, namespace: Option<&str>) -> impl Iterator<Item = usize> {
        (0..self.vacant.len()).filter(move |index| {
            let Vacant { sandbox, used } = &self.vacant[*index];
            sandbox.kind == *kind && used.as_ref().map(|(namespace, _)| namespace.as_str()) == namespace
        })
    }

    fn unused(&self, kind: &SandboxKind) -> usize {
        self.suitable(kind, None).count()
    }

    fn supply(&self, kind: &SandboxKind, namespace: &str) -> Supply {
        Supply {
            recycled: self.suitable(kind, Some(namespace)).count(),
            unused: self.unused(kind),
            reserved: self.target_size(kind) / 4,
        }
    }

    /// Prevents pool maintenance from removing a sandbox until the returned guard is dropped.
    fn claim(&mut self, key: &str) -> Arc<()> {
        let claim = Arc::new(());
        self.claimed.insert(key.to_owned(), Arc::downgrade(&claim));
        claim
    }
}

impl Supply {
    fn is_available(self, is_urgent: bool) -> bool {
        self.recycled > 0 || self.unused > if is_urgent { 0 } else { self.reserved }
    }
}

impl Sandboxes {
    /// Loads the sandbox assignments that a previous agent process left in the directory `home`.
    pub(super) fn new(home: PathBuf) -> Self {
        let inventory = Inventory {
            assigned: folder::assigned(&home)
                .map(|(key, labels)| (key, Occupant::new(labels, None)))
                .collect(),
            ..Inventory::default()
        };
        Self {
            home,
            inventory: Mutex::new(inventory),
            changed: Notify::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inventory> {
        self.inventory.lock()
    }

    pub(super) fn set_policy(&self, policy: StartPolicy) {
        let mut inventory = self.lock();
        (inventory.retired, inventory.has_jobs) = (policy.retired, policy.has_jobs);
        if inventory.pools.replace(policy.pools) != inventory.pools {
            self.changed.notify_one();
        }
    }

    /// Records Docker's full container list, so that sandboxes that have exited or disappeared are cleaned up.
    pub(super) fn observe(&self, containers: &[ContainerSummary]) {
        let state = |container: &ContainerSummary| {
            Some((key(container)?.clone(), container.state == Some(Shown::RUNNING)))
        };
        let mut inventory = self.lock();
        if std::mem::replace(
            &mut inventory.listed,
            containers.iter().filter_map(state).collect(),
        ) != inventory.listed
        {
            self.changed.notify_one();
        }
    }

    /// Adds each replica's labels to the sandbox that it runs in, so that the sandbox looks like a normal replica
    /// container.
    pub(super) fn add_labels(&self, containers: &mut [ContainerSummary]) {
        let inventory = self.lock();
        for container in containers {
            if let Some(occupant) = key(container).and_then(|key| inventory.assigned.get(key)) {
                container
                    .labels
                    .get_or_insert_default()
                    .extend(occupant.labels.clone());
            }
        }
    }

    /// Whether `replica` has, or recently had, a sandbox.
    pub(super) fn is_assigned(&self, replica: ReplicaId) -> bool {
        self.lock()
            .assigned
            .values()
            .any(|occupant| occupant.is_replica(replica))
    }

    /// Whether a sandbox has just been assigned or recycled. If so, that is probably why the replicas are being listed,
    /// and the cached container list can be used.
    pub(super) fn has_just_changed(&self) -> bool {
        self.lock()
            .changed_at
            .is_some_and(|at| at.elapsed() < Duration::from_millis(100))
    }

    pub(super) fn supply(&self, desired: &DesiredReplica) -> Supply {
        let supply = |kind| self.lock().supply(&kind, desired.spec.name.namespace());
        sandbox_kind(desired).map(supply).unwrap_or_default()
    }

    /// Whether a vacant sandbox suits `desired`.
    pub(super) fn has_vacant_for(&self, desired: &DesiredReplica) -> bool {
        self.supply(desired).is_available(true)
    }

    /// Returns a token that is cancelled when the replica shown in `container` leaves its sandbox. Returns `None` if
    /// the replica has already left.
    pub(super) fn vacated(&self, container: &ContainerSummary) -> Option<CancellationToken> {
        let Some(key) = key(container) else {
            return Some(CancellationToken::new());
        };
        let inventory = self.lock();
        let occupant = inventory.assigned.get(key)?;
        (occupant.labels.get(labels::TAG) == label(container, labels::TAG)).then(|| occupant.vacated.clone())
    }

    /// Returns the CPU time that the container had used before `run` started, or `None` if the run has ended.
    pub(super) fn earlier_cpu_time(&self, run: &str) -> Option<Duration> {
        let Some((_, tag)) = run.split_once(' ') else {
            return Some(Duration::ZERO);
        };
        let inventory = self.lock();
        let mut all = inventory.assigned.values().map(|occupant| &occupant.labels);
        let labels = all.find(|labels| labels.get(labels::TAG).is_some_and(|other| other == tag))?;
        labels
            .get(labels::EARLIER_CPU_TIME)?
            .parse()
            .ok()
            .map(Duration::from_micros)
    }

    /// Whether a pool needs the network for `egress`.
    pub(super) fn needs_network(&self, egress: &Egress) -> bool {
        self.lock()
            .pools
            .iter()
            .flatten()
            .any(|pool| pool.kind.egress == *egress)
    }
}
