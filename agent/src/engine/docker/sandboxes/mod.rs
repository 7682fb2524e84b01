//! Starts source code functions in containers that are already running (docs/internals/decisions/0041-sandboxes.md).
//!
//! This module assigns sandboxes to replicas, `pool` creates and removes unused ones, and `folder` holds their files.

mod folder;
mod pool;

use std::{
    collections::{BTreeSet, HashMap},
    fs::File,
    io,
    net::IpAddr,
    path::PathBuf,
    sync::{Mutex, MutexGuard},
};

use api::{
    Egress, ReplicaId,
    sandboxes::{Pool, SandboxKind},
    sync::DesiredReplica,
};
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as Shown};
use tokio::{sync::Notify, task::spawn_blocking, time::Instant};
use tracing::{info, warn};

use super::{
    DockerEngine, Open, create,
    labels::{self, Labels},
};
use crate::engine::{EngineError, hostname};
pub(crate) use folder::write_through;

/// This node's sandboxes. Everything here can be read again from Docker and the folders.
#[derive(Debug)]
pub(super) struct Sandboxes {
    home: PathBuf,
    inventory: Mutex<Inventory>,
    /// Wakes the task that maintains the pools.
    changed: Notify,
}

#[derive(Debug, Default)]
struct Inventory {
    /// The wanted pools, or `None` before the first orders.
    pools: Option<Vec<Pool>>,
    unused: Vec<Unused>,
    /// The labels of the replicas that run in sandboxes, by key.
    assigned: HashMap<String, HashMap<String, String>>,
    last_assigned: Option<Instant>,
    /// The keys in the last listing, each with whether it was running.
    listed: BTreeSet<(String, bool)>,
}

#[derive(Debug)]
struct Unused {
    key: String,
    container: String,
    kind: SandboxKind,
    address: IpAddr,
}

/// Returns the key of a container that was started as a sandbox.
pub(super) fn key(container: &ContainerSummary) -> Option<&String> {
    container.labels.as_ref()?.get(labels::SANDBOX)
}

fn kind_for(desired: &DesiredReplica) -> Option<SandboxKind> {
    // The names of apps are fixed when a container is created.
    desired
        .source
        .filter(|_| !desired.spec.labels.contains_key(api::apps::HOSTS_LABEL))?;
    SandboxKind::of(&desired.spec, desired.egress.clone())
}

impl Inventory {
    fn wanted(&self, kind: &SandboxKind) -> usize {
        let pool = self.pools.iter().flatten().find(|pool| pool.kind == *kind);
        pool.map_or(0, |pool| pool.size.into())
    }

    fn available(&self, kind: &SandboxKind) -> usize {
        self.unused.iter().filter(|unused| unused.kind == *kind).count()
    }

    /// Whether a start may take a sandbox. A quarter of each pool is reserved for urgent starts.
    fn offers(&self, kind: &SandboxKind, is_urgent: bool) -> bool {
        self.available(kind) > if is_urgent { 0 } else { self.wanted(kind) / 4 }
    }
}

impl Sandboxes {
    /// Adopts the assignments that an earlier agent left in `home`.
    pub(super) fn new(home: PathBuf) -> Self {
        let inventory = Inventory {
            assigned: folder::assigned(&home).collect(),
            ..Inventory::default()
        };
        Self {
            home,
            inventory: Mutex::new(inventory),
            changed: Notify::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inventory> {
        self.inventory.lock().expect("the lock is not poisoned")
    }

    pub(super) fn set_pools(&self, pools: Vec<Pool>) {
        let mut inventory = self.lock();
        if inventory.pools.replace(pools) != inventory.pools {
            self.changed.notify_one();
        }
    }

    /// Records a complete listing, so that sandboxes that have exited or disappeared are cleaned up.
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

    /// Gives assigned sandboxes their replicas' labels, so that they look like any other container.
    pub(super) fn add_labels(&self, containers: &mut [ContainerSummary]) {
        let inventory = self.lock();
        for container in containers {
            if let Some(labels) = key(container).and_then(|key| inventory.assigned.get(key)) {
                container.labels.get_or_insert_default().extend(labels.clone());
            }
        }
    }

    /// Whether `replica` has, or recently had, a sandbox.
    pub(super) fn is_assigned(&self, replica: ReplicaId) -> bool {
        let replica = replica.to_string();
        self.lock()
            .assigned
            .values()
            .any(|labels| labels.get(labels::REPLICA) == Some(&replica))
    }

    /// Whether an unused sandbox suits `desired`.
    pub(super) fn has_one_for(&self, desired: &DesiredReplica) -> bool {
        kind_for(desired).is_some_and(|kind| self.lock().offers(&kind, true))
    }

    /// Whether a pool needs the network for `egress`.
    pub(super) fn need_network(&self, egress: &Egress) -> bool {
        self.lock()
            .pools
            .iter()
            .flatten()
            .any(|pool| pool.kind.egress == *egress)
    }

    /// Takes a waiting sandbox for the replica with these `labels`, and returns it with its open pipe.
    fn take(
        &self,
        kind: &SandboxKind,
        is_urgent: bool,
        labels: &HashMap<String, String>,
    ) -> Option<(Unused, File)> {
        let mut inventory = self.lock();
        if !inventory.offers(kind, is_urgent) {
            return None;
        }
        let mut suitable = inventory
            .unused
            .iter()
            .enumerate()
            .filter(|(_, unused)| unused.kind == *kind);
        let (index, pipe) = suitable.find_map(|(index, unused)| {
            Some((index, folder::open_pipe(&self.home.join(&unused.key)).ok()?))
        })?;
        let taken = inventory.unused.swap_remove(index);
        inventory.assigned.insert(taken.key.clone(), labels.clone());
        inventory.last_assigned = Some(Instant::now());
        self.changed.notify_one();
        Some((taken, pipe))
    }
}

impl DockerEngine {
    /// Starts a replica in a sandbox. Returns `false` if none is available.
    pub(super) async fn start_in_sandbox(
        &self,
        open: &Open,
        labels: &Labels,
        desired: &DesiredReplica,
    ) -> Result<bool, EngineError> {
        let (spec, is_urgent) = (&desired.spec, self.turns.is_urgent(labels.replica));
        let Some(kind) = kind_for(desired).filter(|kind| self.sandboxes.lock().offers(kind, is_urgent))
        else {
            return Ok(false);
        };
        self.confirm_rules(&kind.egress).await?;
        let mut assignment = folder::Assignment {
            labels: create::labels(self.config.node, &self.config.bramble, labels, spec),
            origins: vec![(
                folder::SOURCE,
                self.config.sources_dir.join(spec.name.to_string()),
            )],
            environment: vec![format!("HOSTNAME={}", hostname(labels.replica, spec.name.name()))],
        };
        assignment.environment.extend(create::env(spec));
        if !spec.secrets.is_empty() {
            assignment.origins.push((
                folder::SECRETS,
                self.config.secrets_dir.join(spec.name.to_string()),
            ));
        }
        let Some((sandbox, pipe)) = self.sandboxes.take(&kind, is_urgent, &assignment.labels) else {
            return Ok(false);
        };
        // The code may use the key-value store before the next listing.
        self.callers
            .add(sandbox.address, spec.name.clone(), sandbox.container.clone());
        let home = self.sandboxes.home.clone();
        let assigned = spawn_blocking(move || {
            let _starts_when_closed = pipe;
            folder::assign(&home, &sandbox.key, &assignment)
        });
        if let Err(error) = assigned.await.map_err(io::Error::other).flatten() {
            warn!(%error, replica = %labels.replica, "failed to assign a sandbox");
            self.remove(&open.docker, &sandbox.container).await?;
            return Ok(false);
        }
        info!(replica = %labels.replica, "assigned a sandbox");
        Ok(true)
    }
}
