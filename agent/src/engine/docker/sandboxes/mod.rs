//! Starts source code functions in containers that are already running (docs/internals/decisions/0041-sandboxes.md).
//!
//! ```text
//! pool ──► vacant ──assign──► occupied ──recycle──► vacant ──► …
//! ```
//!
//! This module keeps the inventory. A task holds a [`Checkout`] on a sandbox during each of these transitions. If the task
//! fails or is cancelled, the sandbox drops out of the inventory for good, and `sweep` removes its container.

mod assign;
mod folder;
mod limits;
mod parent;
mod pool;
mod recycle;
mod sweep;

use std::{
    collections::{BTreeSet, HashMap},
    hash::{BuildHasher, RandomState},
    io,
    net::IpAddr,
    path::PathBuf,
    sync::{Arc, Once},
    time::Duration,
};

use api::{
    Egress, Memory, ReplicaId, functions::sandboxes::SandboxKind, leader::sync::DesiredReplica,
    memory::tuning::SETTLE,
};
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as Shown};
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{DockerEngine, containers::label, labels, usage};
use crate::engine::{EngineError, SandboxStock, StartPolicy, VacantSandbox, sandbox_kind};
pub(crate) use folder::write_through;
use parent::Parent;
use pool::Failures;

/// This node's sandboxes. After a restart, the agent rebuilds this state from Docker and from the sandboxes' folders.
#[derive(Debug)]
pub(super) struct Sandboxes {
    home: PathBuf,
    inventory: Mutex<Inventory>,
    /// Wakes the agent; see [`crate::engine::Engine::changed`].
    changed: Arc<Notify>,
    refill_now: Notify,
    sweep_now: Notify,
    /// Limits the warning about missing control groups to the first sandbox.
    first_check: Once,
}

#[derive(Debug, Default)]
struct Inventory {
    /// `None` until the leader's first orders arrive.
    policy: Option<StartPolicy>,
    /// In the order in which they became vacant.
    vacant: Vec<Vacant>,
    /// The replica in each assigned sandbox, by sandbox key.
    assigned: HashMap<String, Occupant>,
    /// The sandboxes that have a [`Checkout`], by key, with the replica that is entering or leaving, if any.
    checked_out: HashMap<String, Option<Tenancy>>,
    backoff: Failures,
    /// The kind of the latest refill, and a token that is cancelled when it ends. The first start that needs it takes it.
    refill: Option<(SandboxKind, CancellationToken)>,
    /// Whether the sandboxes of the previous agent have been adopted.
    has_adopted: bool,
    /// When a sandbox was last assigned or became vacant.
    changed_at: Option<Instant>,
    /// The key of each sandbox in Docker's latest container list, and whether that sandbox was running.
    listed: BTreeSet<(String, bool)>,
    /// The ids of the containers that had already exited when the engine was opened, as all have after a power cut.
    old: BTreeSet<String>,
    /// The old containers that their replicas no longer need.
    abandoned: BTreeSet<String>,
}

/// A running sandbox with the current runtime.
#[derive(Clone, Debug)]
struct Sandbox {
    key: String,
    container: String,
    kind: SandboxKind,
    address: IpAddr,
    /// Whether the kernel reports its number of processes, without which it cannot be recycled safely.
    is_countable: bool,
    parent: Parent,
}

/// A replica's entry in the [`SandboxStock`].
#[derive(Clone, Copy, Debug)]
struct Tenancy {
    replica: ReplicaId,
    is_recyclable: bool,
    parent: Memory,
}

impl Sandbox {
    fn tenancy(&self, replica: ReplicaId) -> Tenancy {
        Tenancy {
            replica,
            is_recyclable: self.is_countable,
            parent: self.parent.memory,
        }
    }
}

/// The exclusive right to change a sandbox. Dropping it discards the sandbox, unless it has been settled.
struct Checkout<'a> {
    sandboxes: &'a Sandboxes,
    key: String,
    is_settled: bool,
}

impl Checkout<'_> {
    /// Ends the checkout, and calls `enter` to put the sandbox back into the inventory at the same moment.
    fn settle(mut self, enter: impl FnOnce(&mut Inventory)) {
        self.is_settled = true;
        let mut inventory = self.sandboxes.lock();
        inventory.checked_out.remove(&self.key);
        inventory.changed_at = Some(Instant::now());
        enter(&mut inventory);
        // A sweep skips sandboxes that are checked out, so it may have missed an exit.
        if !inventory.listed.contains(&(self.key.clone(), true)) {
            self.sandboxes.sweep_now.notify_one();
        }
    }

    /// Offers the clean sandbox to the replicas of `namespace`, or to all if it is unused.
    fn vacate(self, sandbox: Sandbox, namespace: Option<String>) {
        // Without the mark, the next agent would merely remove the sandbox.
        _ = folder::mark_vacant(&self.sandboxes.home.join(&self.key), namespace.as_deref());
        self.settle(|inventory| inventory.vacant.push(Vacant::new(sandbox, namespace)));
    }
}

impl Drop for Checkout<'_> {
    fn drop(&mut self) {
        if !self.is_settled {
            self.sandboxes.lock().checked_out.remove(&self.key);
            self.sandboxes.discard(&self.key);
        }
    }
}

#[derive(Debug)]
struct Vacant {
    sandbox: Sandbox,
    /// The namespace that has used the sandbox, if any.
    namespace: Option<String>,
    since: Instant,
}

impl Vacant {
    fn new(sandbox: Sandbox, namespace: Option<String>) -> Self {
        Self {
            sandbox,
            namespace,
            since: Instant::now(),
        }
    }

    fn describe(&self) -> VacantSandbox {
        VacantSandbox {
            key: self.sandbox.key.clone(),
            kind: self.sandbox.kind.clone(),
            namespace: self.namespace.clone(),
            vacant_for: self
                .namespace
                .as_ref()
                .map_or(Duration::ZERO, |_| self.since.elapsed()),
            imports: self.sandbox.parent.imports,
            parent: self.sandbox.parent.memory,
        }
    }
}

#[derive(Debug, Default)]
struct Occupant {
    labels: HashMap<String, String>,
    /// `None` if the sandbox has not been adopted yet, is not running, or has an outdated runtime.
    sandbox: Option<Sandbox>,
    /// The memory of the sandbox's parent interpreter.
    parent: Memory,
    /// Whether the replica's container is being stopped.
    is_unloading: bool,
    /// Cancelled when the replica leaves the sandbox. This ends the replica's log streams before the next function's
    /// output can appear in them.
    vacated: CancellationToken,
}

impl Occupant {
    fn replica(&self) -> Option<ReplicaId> {
        self.labels.get(labels::REPLICA)?.parse().ok()
    }

    fn is_replica(&self, replica: ReplicaId) -> bool {
        self.replica() == Some(replica)
    }

    fn tenancy(&self) -> Option<Tenancy> {
        Some(Tenancy {
            replica: self.replica()?,
            is_recyclable: self.recyclable().is_some(),
            parent: self.parent,
        })
    }
}

fn preparation_failed(source: io::Error) -> EngineError {
    EngineError::Failed {
        what: "failed to prepare a sandbox".into(),
        source: source.into(),
    }
}

/// Returns the [`crate::engine::ObservedReplica::run`] of a replica.
pub(super) fn run_id(container: &str, tag: Option<&str>) -> String {
    tag.map_or_else(|| container.to_owned(), |tag| format!("{container} {tag}"))
}

pub(super) fn random_key() -> String {
    format!("{:012x}", RandomState::new().hash_one(()) >> 16)
}

/// Returns the key of a container that was started as a sandbox.
pub(super) fn key(container: &ContainerSummary) -> Option<&String> {
    label(container, labels::SANDBOX)
}

impl Inventory {
    /// Returns the indexes of the vacant sandboxes of `kind` that `namespace` has used. If `namespace` is `None`,
    /// selects the sandboxes that have never been used.
    fn suitable(&self, kind: &SandboxKind, namespace: Option<&str>) -> impl Iterator<Item = usize> {
        (0..self.vacant.len()).filter(move |index| {
            let vacant = &self.vacant[*index];
            vacant.sandbox.kind == *kind && vacant.namespace.as_deref() == namespace
        })
    }

    /// Returns the indexes of the vacant sandboxes that a replica in `namespace` may take, best first.
    fn available(&self, kind: &SandboxKind, namespace: &str) -> impl Iterator<Item = usize> {
        self.suitable(kind, Some(namespace))
            .chain(self.suitable(kind, None))
    }

    /// Returns the keys of the vacant and the occupied sandboxes.
    fn settled(&self) -> impl Iterator<Item = &String> {
        let vacant = self.vacant.iter().map(|vacant| &vacant.sandbox.key);
        vacant.chain(self.assigned.keys())
    }

    fn contains(&self, key: &str) -> bool {
        self.checked_out.contains_key(key) || self.settled().any(|other| other == key)
    }
}

impl DockerEngine {
    /// Returns the sandbox in `container`, if it is running.
    fn sandbox_in(&self, container: &ContainerSummary) -> Option<Sandbox> {
        if container.state != Some(Shown::RUNNING) {
            return None;
        }
        let kind: SandboxKind = serde_json::from_str(label(container, labels::SANDBOX_KIND)?).ok()?;
        let sandbox = Sandbox {
            key: key(container)?.clone(),
            container: container.id.clone()?,
            address: self.address(container, &kind.egress)?.ip(),
            is_countable: usage::tasks(&self.cgroups, container.id.as_ref()?).is_some(),
            parent: Parent::read(&self.sandboxes.home.join(key(container)?)),
            kind,
        };
        self.sandboxes.first_check.call_once(|| {
            if !sandbox.is_countable {
                warn!("sandboxes are not recycled, because this node cannot read their control groups");
            }
        });
        Some(sandbox)
    }
}

impl Sandboxes {
    /// Loads the sandbox assignments that a previous agent process left in the directory `home`.
    pub(super) fn new(home: PathBuf, changed: Arc<Notify>) -> Self {
        let mut inventory = Inventory::default();
        for (key, labels) in folder::assigned(&home) {
            let occupant = Occupant {
                labels,
                parent: Parent::read(&home.join(&key)).memory,
                ..Occupant::default()
            };
            inventory.assigned.insert(key, occupant);
        }
        Self {
            home,
            inventory: Mutex::new(inventory),
            changed,
            refill_now: Notify::new(),
            sweep_now: Notify::new(),
            first_check: Once::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inventory> {
        self.inventory.lock()
    }

    fn check_out(&self, inventory: &mut Inventory, key: &str, tenancy: Option<Tenancy>) -> Checkout<'_> {
        folder::unmark_vacant(&self.home.join(key));
        inventory.checked_out.insert(key.to_owned(), tenancy);
        Checkout {
            sandboxes: self,
            key: key.to_owned(),
            is_settled: false,
        }
    }

    /// Frees the memory of a sandbox that has left the inventory. Its container is removed later.
    fn discard(&self, key: &str) {
        folder::dismiss(&self.home.join(key));
        self.sweep_now.notify_one();
        self.changed.notify_one();
    }

    pub(super) fn set_policy(&self, policy: StartPolicy) {
        let mut inventory = self.lock();
        let is_discarded = |vacant: &mut Vacant| policy.discard.contains(&vacant.sandbox.key);
        for vacant in inventory.vacant.extract_if(.., is_discarded) {
            self.discard(&vacant.sandbox.key);
        }
        if policy.refill.is_some() {
            self.refill_now.notify_one();
        }
        if policy.is_calm && !inventory.is_calm() && !inventory.old.is_empty() {
            self.sweep_now.notify_one();
        }
        inventory.policy = Some(policy);
    }

    pub(super) fn stock(&self) -> SandboxStock {
        let inventory = self.lock();
        let mut stock = SandboxStock {
            vacant: inventory.vacant.iter().map(Vacant::describe).collect(),
            failing: inventory
                .backoff
                .failing(Instant::now())
                .map(|(kind, _)| kind.clone())
                .collect(),
            ..SandboxStock::default()
        };
        let assigned = inventory.assigned.values().filter_map(Occupant::tenancy);
        for tenancy in assigned.chain(inventory.checked_out.values().flatten().copied()) {
            // A replica that has restarted may briefly be listed in its old sandbox too.
            *stock.occupied.entry(tenancy.replica).or_default() |= tenancy.is_recyclable;
            let parent = stock.parents.entry(tenancy.replica).or_default();
            *parent = tenancy.parent.max(*parent);
        }
        stock
    }

    /// Adds each replica's labels to the sandbox that it runs in, so that the sandbox looks like a normal replica
    /// container. An abandoned container no longer looks like one.
    pub(super) fn relabel(&self, containers: &mut [ContainerSummary]) {
        let inventory = self.lock();
        for container in containers {
            let occupant = key(container).and_then(|key| inventory.assigned.get(key));
            let shown = container.labels.get_or_insert_default();
            if container
                .id
                .as_ref()
                .is_some_and(|id| inventory.abandoned.contains(id))
            {
                shown.remove(labels::REPLICA);
            } else if let Some(occupant) = occupant {
                shown.extend(occupant.labels.clone());
            }
        }
    }

    /// Returns the container of the running sandbox that `replica` occupies.
    pub(super) fn container_of(&self, replica: ReplicaId) -> Option<String> {
        let inventory = self.lock();
        let mut own = inventory
            .assigned
            .values()
            .filter(|occupant| occupant.is_replica(replica));
        own.find_map(|occupant| Some(occupant.recyclable()?.container.clone()))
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
        self.lock().changed_at.is_some_and(|at| at.elapsed() < SETTLE)
    }

    /// Whether a vacant sandbox suits `desired`.
    pub(super) fn has_vacant_for(&self, desired: &DesiredReplica) -> bool {
        sandbox_kind(desired).is_some_and(|kind| {
            self.lock()
                .available(&kind, desired.spec.name.namespace())
                .next()
                .is_some()
        })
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

    /// Whether a sandbox without a replica may be on the network for `egress`.
    pub(super) fn needs_network(&self, egress: &Egress) -> bool {
        let inventory = self.lock();
        !inventory.checked_out.is_empty()
            || inventory
                .vacant
                .iter()
                .any(|vacant| vacant.sandbox.kind.egress == *egress)
    }
}

#[cfg(test)]
mod tests;
