//! Compares the inventory with Docker's container list, and removes the containers that nothing needs.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, btree_map::Entry},
    time::Duration,
};

use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as Shown};
use futures_util::future::join;
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{Inventory, Sandbox, Sandboxes, Vacant, folder, key};
use crate::engine::{
    EngineError,
    docker::{
        DockerEngine,
        containers::{is_alive, label},
        labels,
    },
};

/// The delay after Docker has failed to list or remove containers.
const RECONNECT_DELAY: Duration = Duration::from_secs(5);

/// The time limit for removing unwanted sandboxes when the agent stops.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

impl Inventory {
    pub(super) fn is_calm(&self) -> bool {
        self.policy.as_ref().is_some_and(|policy| policy.is_calm)
    }

    /// Whether `container` should be removed now. Only the old ones wait for calls, because others could pile up on a
    /// node that is never calm.
    pub(super) fn may_remove(&self, container: &ContainerSummary) -> bool {
        let id = container.id.as_deref().unwrap_or_default();
        let is_unwanted =
            self.abandoned.contains(id) || key(container).is_some_and(|key| !self.contains(key));
        is_unwanted && (self.is_calm() || !self.old.contains(id))
    }
}

impl Sandboxes {
    /// Records the containers that the engine found when it was opened.
    pub(in crate::engine::docker) fn find_old(&self, containers: &[ContainerSummary]) {
        let exited = containers.iter().filter(|container| !is_alive(container));
        self.lock().old = exited.filter_map(|container| container.id.clone()).collect();
    }

    /// Leaves the removal of an old container for later if calls are waiting. Returns `false` if the caller must remove it.
    pub(in crate::engine::docker) fn abandon(&self, container: &ContainerSummary) -> bool {
        let (mut inventory, id) = (self.lock(), container.id.clone().unwrap_or_default());
        let must_wait = inventory.policy.is_some()
            && !inventory.is_calm()
            && inventory.old.contains(&id)
            && !is_alive(container);
        if must_wait {
            inventory.abandoned.insert(id);
            inventory
                .assigned
                .retain(|other, _| key(container) != Some(other));
        }
        must_wait
    }

    pub(in crate::engine::docker) fn has_abandoned(&self) -> bool {
        !self.lock().abandoned.is_empty()
    }

    /// Starts a sweep if Docker's full container list shows that a sandbox has started, exited or disappeared.
    pub(in crate::engine::docker) fn observe(&self, containers: &[ContainerSummary]) {
        let entry =
            |found: &ContainerSummary| Some((key(found)?.clone(), found.state == Some(Shown::RUNNING)));
        let listed: BTreeSet<_> = containers.iter().filter_map(entry).collect();
        let mut inventory = self.lock();
        if inventory.listed != listed || !inventory.has_adopted {
            inventory.listed = listed;
            self.sweep_now.notify_one();
        }
    }

    /// Updates the inventory. `found` has every listed sandbox, with `None` for the unusable ones. The list says nothing
    /// about a sandbox unless it was `settled` before the list was requested.
    pub(super) fn update(&self, settled: &BTreeSet<String>, found: &HashMap<String, Option<Sandbox>>) {
        let inventory = &mut *self.lock();
        let usable = |key: &String| found.get(key).and_then(Option::as_ref);
        let is_lost = |Vacant { sandbox, .. }: &mut Vacant| {
            settled.contains(&sandbox.key) && usable(&sandbox.key).is_none()
        };
        for lost in inventory.vacant.extract_if(.., is_lost) {
            self.discard(&lost.sandbox.key);
            if lost.namespace.is_none() {
                inventory.backoff.fail(&lost.sandbox.kind, Instant::now());
            }
        }
        let mut has_changed = !inventory.has_adopted;
        inventory.assigned.retain(|key, occupant| {
            if settled.contains(key) && occupant.sandbox.is_some() != usable(key).is_some() {
                occupant.sandbox = usable(key).cloned();
                has_changed = true;
            }
            let exists = found.contains_key(key) || !settled.contains(key);
            has_changed |= !exists;
            exists
        });
        for sandbox in found.values().flatten() {
            if !inventory.has_adopted
                && !inventory.contains(&sandbox.key)
                && let Ok(namespace) = folder::read_vacant(&self.home.join(&sandbox.key))
            {
                inventory.vacant.push(Vacant::new(sandbox.clone(), namespace));
            }
        }
        inventory.has_adopted = true;
        self.refill_now.notify_one();
        if has_changed {
            self.changed.notify_one();
        }
    }
}

impl DockerEngine {
    /// Creates and removes sandboxes until `stop` is cancelled. The next agent adopts those that are still wanted.
    pub(in crate::engine::docker) async fn maintain_sandboxes(&self, stop: CancellationToken) {
        let sweep = async {
            loop {
                self.sandboxes.sweep_now.notified().await;
                // The reconciler already reports when Docker is unavailable.
                while self.sweep().await.is_err() {
                    sleep(RECONNECT_DELAY).await;
                }
            }
        };
        let _: Option<((), ())> = stop.run_until_cancelled(join(sweep, self.keep_refilling())).await;
        let wanted = self.sandboxes.lock().settled().count();
        if folder::keys(&self.sandboxes.home).len() > wanted {
            _ = timeout(CLEANUP_TIMEOUT, self.sweep()).await;
        }
    }

    /// Removes the unwanted containers one at a time, and keeps the inventory current meanwhile.
    async fn sweep(&self) -> Result<(), EngineError> {
        let (sandboxes, docker) = (&self.sandboxes, self.connection()?.docker);
        // A container that Docker cannot remove must not hold up the others.
        let (mut tried, mut result) = (BTreeSet::new(), Ok(()));
        loop {
            let settled = sandboxes.lock().settled().cloned().collect();
            let containers = self.recent_containers(&docker).await?;
            let found = self.find_sandboxes(&containers).await;
            sandboxes.update(&settled, &found);
            let (home, mut stale) = (sandboxes.home.clone(), folder::keys(&sandboxes.home));
            let next = {
                let mut inventory = sandboxes.lock();
                let exists = |id: &String| containers.iter().any(|found| found.id.as_ref() == Some(id));
                inventory.old.retain(exists);
                inventory.abandoned.retain(exists);
                stale.retain(|key| !found.contains_key(key) && !inventory.contains(key));
                let unwanted = containers.iter().filter(|found| inventory.may_remove(found));
                unwanted
                    .filter_map(|found| found.id.clone())
                    .find(|id| !tried.contains(id))
            };
            // The next sweep tries again.
            _ = spawn_blocking(move || folder::remove_all(&home, &stale)).await;
            let Some(id) = next else { return result };
            result = self.remove(&docker, &id).await.and(result);
            tried.insert(id);
        }
    }

    /// Returns the sandboxes in `containers` by key, with `None` for those that have exited or have an outdated runtime.
    async fn find_sandboxes(&self, containers: &[ContainerSummary]) -> HashMap<String, Option<Sandbox>> {
        let (mut found, mut runtimes) = (HashMap::new(), BTreeMap::new());
        for container in containers {
            let Some(key) = key(container) else { continue };
            let mut sandbox = self.sandbox_in(container);
            if let Some(image) = sandbox.as_ref().map(|sandbox| sandbox.kind.runtime.image()) {
                let current: &mut Option<String> = match runtimes.entry(image) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(self.runtime_label(image).await),
                };
                sandbox = sandbox.filter(|_| label(container, labels::RUNTIME) == current.as_ref());
            }
            found.insert(key.clone(), sandbox);
        }
        found
    }
}
