//! Starts source code functions in containers that are already running (docs/internals/decisions/0041-sandboxes.md).
//!
//! This module tracks the sandboxes, `assign` gives them to replicas, `recycle` takes them back, `pool` creates and
//! removes them, and `folder` holds their files.

mod assign;
mod folder;
mod limits;
mod pool;
mod recycle;

use std::{
    collections::{BTreeSet, HashMap},
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    path::PathBuf,
    sync::Once,
    time::Duration,
};

use api::{
    Egress, ReplicaId,
    functions::sandboxes::{Pool, SandboxKind},
    leader::sync::DesiredReplica,
    memory::tuning::POOL_RESERVE_DIVISOR,
};
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as Shown};
use parking_lot::{Mutex, MutexGuard};
use tokio::{sync::Notify, time::Instant};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{DockerEngine, containers::label, labels, usage};
use crate::engine::{SandboxStock, StartPolicy, sandbox_kind};
pub(crate) use folder::write_through;

/// This node's sandboxes. After a restart, the agent rebuilds this state from Docker and from the sandboxes' folders.
/// It then removes any sandbox that has been used but is now vacant.
#[derive(Debug)]
pub(super) struct Sandboxes {
    home: PathBuf,
    inventory: Mutex<Inventory>,
    /// Wakes the task that maintains the pools.
    changed: Notify,
    /// Limits the warning about missing control groups to the first sandbox.
    first_check: Once,
}

#[derive(Debug, Default)]
struct Inventory {
    /// The sandbox pools to maintain, or `None` until the leader's first orders arrive.
    pools: Option<Vec<Pool>>,
    /// See [`StartPolicy::retired`].
    retired: BTreeSet<ReplicaId>,
    /// See [`StartPolicy::refill`].
    refill: bool,
    vacant: Vec<Vacant>,
    /// The replica in each assigned sandbox, by sandbox key.
    assigned: HashMap<String, Occupant>,
    /// The number of [`Claim`]s on each sandbox. An entry protects its sandbox until the next listing, even at zero.
    claimed: HashMap<String, usize>,
    /// The replicas whose sandboxes are being cleaned.
    cleaning: BTreeSet<ReplicaId>,
    /// Whether nothing has happened that requires a comparison with Docker's container list.
    is_current: bool,
    /// Whether the containers' names reflect their use.
    is_named: bool,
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
    /// Whether the kernel reports its number of processes, without which it cannot be recycled safely.
    is_countable: bool,
}

/// Protects a sandbox from removal while it is created for a replica, or cleaned after one.
struct Claim<'a> {
    sandboxes: &'a Sandboxes,
    key: String,
    replica: ReplicaId,
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let mut inventory = self.sandboxes.lock();
        inventory
            .claimed
            .entry(self.key.clone())
            .and_modify(|claims| *claims -= 1);
        inventory.cleaning.remove(&self.replica);
        if !inventory
            .vacant
            .iter()
            .any(|vacant| vacant.sandbox.key == self.key)
        {
            inventory.is_current = false;
        }
        self.sandboxes.changed.notify_one();
    }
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
    /// Whether the sandbox was created for this replica, and has not been seen running yet.
    is_new: bool,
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

    fn replica(&self) -> Option<ReplicaId> {
        self.labels.get(labels::REPLICA)?.parse().ok()
    }

    fn is_replica(&self, replica: ReplicaId) -> bool {
        self.replica() == Some(replica)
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

fn kind_of(container: &ContainerSummary) -> Option<SandboxKind> {
    serde_json::from_str(label(container, labels::SANDBOX_KIND)?).ok()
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

    /// Whether a replica in `namespace` may take a vacant sandbox. Only an urgent one may use the pool's reserve.
    fn is_available(&self, kind: &SandboxKind, namespace: &str, is_urgent: bool) -> bool {
        let reserve = self.target_size(kind) / usize::from(POOL_RESERVE_DIVISOR);
        self.suitable(kind, Some(namespace)).next().is_some()
            || self.unused(kind) > if is_urgent { 0 } else { reserve }
    }
}

impl DockerEngine {
    /// Records Docker's full container list, so that new sandboxes can be recycled, and those that have exited or
    /// disappeared are cleaned up.
    pub(super) fn observe_sandboxes(&self, containers: &[ContainerSummary]) {
        let mut inventory = self.sandboxes.lock();
        let mut listed = BTreeSet::new();
        for container in containers {
            let Some(key) = key(container) else { continue };
            listed.insert((key.clone(), container.state == Some(Shown::RUNNING)));
            if let Some(occupant) = inventory.assigned.get_mut(key)
                && occupant.is_new
            {
                occupant.sandbox = self.sandbox_in(container);
                occupant.is_new = occupant.sandbox.is_none();
            }
        }
        if inventory.listed != listed {
            inventory.listed = listed;
            inventory.is_current = false;
            inventory.is_named = false;
            self.sandboxes.changed.notify_one();
        }
    }

    /// Returns the sandbox in `container`, if it is running.
    fn sandbox_in(&self, container: &ContainerSummary) -> Option<Sandbox> {
        if container.state != Some(Shown::RUNNING) {
            return None;
        }
        let kind = kind_of(container)?;
        let sandbox = Sandbox {
            key: key(container)?.clone(),
            container: container.id.clone()?,
            address: self.address(container, &kind.egress)?.ip(),
            is_countable: usage::tasks(&self.cgroups, container.id.as_ref()?).is_some(),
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
            first_check: Once::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inventory> {
        self.inventory.lock()
    }

    fn claim(&self, inventory: &mut Inventory, key: &str, replica: ReplicaId) -> Claim<'_> {
        *inventory.claimed.entry(key.to_owned()).or_default() += 1;
        Claim {
            sandboxes: self,
            key: key.to_owned(),
            replica,
        }
    }

    pub(super) fn set_policy(&self, policy: StartPolicy) {
        let mut inventory = self.lock();
        if inventory.pools.as_ref() != Some(&policy.pools) || policy.refill && !inventory.refill {
            self.changed.notify_one();
        }
        inventory.pools = Some(policy.pools);
        inventory.retired = policy.retired;
        inventory.refill = policy.refill;
    }

    pub(super) fn stock(&self) -> SandboxStock {
        let inventory = self.lock();
        let mut stock = SandboxStock::default();
        for Vacant { sandbox, used } in &inventory.vacant {
            let namespace = used.as_ref().map(|(namespace, _)| namespace.clone());
            stock.vacant.push((sandbox.kind.clone(), namespace));
        }
        for occupant in inventory.assigned.values() {
            // A replica that has restarted may briefly be listed in its old sandbox too.
            if let Some(replica) = occupant.replica() {
                *stock.occupied.entry(replica).or_default() |= occupant.recyclable().is_some();
            }
        }
        stock
            .occupied
            .extend(inventory.cleaning.iter().map(|replica| (*replica, true)));
        stock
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

    /// Whether a vacant sandbox suits `desired`.
    pub(super) fn has_vacant_for(&self, desired: &DesiredReplica) -> bool {
        sandbox_kind(desired).is_some_and(|kind| {
            self.lock()
                .is_available(&kind, desired.spec.name.namespace(), true)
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

    /// Whether a pool needs the network for `egress`.
    pub(super) fn needs_network(&self, egress: &Egress) -> bool {
        self.lock()
            .pools
            .iter()
            .flatten()
            .any(|pool| pool.kind.egress == *egress)
    }
}
