//! Keeps the target number of unused sandboxes running, and removes recycled sandboxes that are not reused in time.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, btree_map::Entry},
    io,
    time::Duration,
};

use api::{ToMessage, functions::sandboxes::SandboxKind};
use bollard::{
    models::{ContainerCreateBody, ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::RenameContainerOptionsBuilder,
};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Inventory, Sandbox, Vacant, folder, key, random_key};
use crate::engine::{
    EngineError, PACKAGES,
    docker::{
        Connection, DockerEngine,
        containers::label,
        create,
        labels::{self, Labels},
        network,
        sleep::{is_unloaded, name},
    },
    packages_for_image,
};

/// How long to hold off creating sandboxes after one is assigned, so that the new replica has the CPU to itself.
const HEAD_START: Duration = Duration::from_millis(300);

/// How long a recycled sandbox is kept for reuse. The first value applies if there is a pool for its kind, and the
/// second otherwise.
const LINGER: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(2));

/// How long a node counts as busy after it reuses a sandbox, or after it assigns two sandboxes less than this time
/// apart.
const BUSY_FOR: Duration = Duration::from_secs(2);

/// The delay before a busy node creates each new sandbox. Creating one takes as much CPU time as starting ten functions
/// in existing sandboxes.
const BUSY_PAUSE: Duration = Duration::from_secs(20);

/// The interval between maintenance rounds while work is pending.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The initial and maximum delay after a failure. Every attempt writes to the card, so the delay doubles each time.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(1800));

/// The delay after Docker has failed to list or remove containers.
const RECONNECT_DELAY: Duration = Duration::from_secs(5);

/// The time limit for removing unwanted sandboxes when the agent stops.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The path at which a sandbox sees [`folder::CONTROL`].
const CONTROL: &str = "/run/sandbox";

/// The time of the next attempt and the current retry delay, for each sandbox kind that has failed.
#[derive(Default)]
struct Backoff(BTreeMap<SandboxKind, (Instant, Duration)>);

impl Backoff {
    /// Records a failure, and returns whether it is the first in a series.
    fn fail(&mut self, kind: &SandboxKind, now: Instant) -> bool {
        self.0.retain(|_, (until, _)| now < *until + RETRY_DELAYS.1);
        let pause = match self.0.get(kind) {
            Some((until, _)) if now < *until => return false,
            Some((_, pause)) => (*pause * 2).min(RETRY_DELAYS.1),
            None => RETRY_DELAYS.0,
        };
        self.0.insert(kind.clone(), (now + pause, pause)).is_none()
    }

    fn remaining(&self, kind: &SandboxKind, now: Instant) -> Duration {
        self.0.get(kind).map_or(Duration::ZERO, |(until, _)| *until - now)
    }
}

fn kind_of(container: &ContainerSummary) -> Option<SandboxKind> {
    serde_json::from_str(container.labels.as_ref()?.get(labels::SANDBOX_KIND)?).ok()
}

pub(super) fn folder_failed(source: io::Error) -> EngineError {
    EngineError::Failed {
        what: "failed to update a sandbox's folder".into(),
        source: source.into(),
    }
}

impl Inventory {
    pub(super) fn record_assignment(&mut self, is_reused: bool) {
        let previous = self.last_assigned.replace(Instant::now());
        let is_frequent = previous.is_some_and(|at| at.elapsed() < BUSY_FOR);
        // A busy node delays new sandboxes. If nothing is recycled and the pool is empty, that would only make the next
        // start create its own container, so the node does not count as busy.
        if is_reused || is_frequent && !self.vacant.is_empty() {
            self.last_busy = self.last_assigned;
        }
    }

    fn is_busy(&self) -> bool {
        self.has_jobs && !self.vacant.is_empty() || self.last_busy.is_some_and(|at| at.elapsed() < BUSY_FOR)
    }

    fn has_pending_work(&self) -> bool {
        !self.claimed.is_empty() || self.vacant.iter().any(|vacant| vacant.used.is_some())
    }
}

impl DockerEngine {
    /// Maintains the pools until `stop` is cancelled. The next agent adopts the sandboxes that are still wanted.
    pub(in crate::engine::docker) async fn maintain_pools(&self, stop: CancellationToken) {
        let (mut backoff, mut paused_at) = (Backoff::default(), None);
        stop.run_until_cancelled(async {
            let mut next = Duration::MAX;
            loop {
                _ = timeout(next, self.sandboxes.changed.notified()).await;
                // Do not report errors here, because the reconciler already reports when Docker is unavailable.
                next = self
                    .reconcile_pools(&mut backoff, &mut paused_at)
                    .await
                    .unwrap_or(RECONNECT_DELAY);
                if self.sandboxes.lock().has_pending_work() {
                    next = next.min(RECHECK_INTERVAL);
                }
            }
        })
        .await;
        let has_unwanted = {
            let mut inventory = self.sandboxes.lock();
            inventory.vacant.retain(|vacant| vacant.used.is_none());
            inventory.listed.len() > inventory.assigned.len()
                && inventory.pools.iter().flatten().all(|pool| pool.size == 0)
        };
        if has_unwanted {
            _ = timeout(
                CLEANUP_TIMEOUT,
                self.reconcile_pools(&mut backoff, &mut paused_at),
            )
            .await;
        }
    }

    /// Removes unwanted sandboxes, and creates at most one. Returns the time until the next round.
    async fn reconcile_pools(
        &self,
        backoff: &mut Backoff,
        paused_at: &mut Option<Instant>,
    ) -> Result<Duration, EngineError> {
        if self.sandboxes.lock().pools.is_none() {
            return Ok(Duration::MAX);
        }
        let connection = self.connection()?;
        if self.is_starting() {
            sleep(HEAD_START).await;
        }
        // Forget released sandbox claims before listing the containers, not after. A claim that is released in the
        // meantime must still protect its sandbox, because the container may be missing from the list.
        self.sandboxes
            .lock()
            .claimed
            .retain(|_, claim| claim.strong_count() > 0);
        let containers = self.recent_containers(&connection.docker).await?;
        let listed_at = Instant::now();
        for container in self.update_inventory(&containers).await? {
            if container.state == Some(Shown::EXITED)
                && key(container).is_some_and(|key| folder::is_unused(&self.sandboxes.home.join(key)))
                && let Some(kind) = kind_of(container)
            {
                backoff.fail(&kind, listed_at);
            }
            self.remove(&connection.docker, container.id.as_deref().unwrap_or_default())
                .await?;
        }
        if self.is_starting() {
            return Ok(HEAD_START);
        }
        let is_busy = self.sandboxes.lock().is_busy();
        if !is_busy {
            self.rename_used(&connection, &containers).await;
        } else if paused_at.get_or_insert_with(Instant::now).elapsed() < BUSY_PAUSE {
            return Ok(RECHECK_INTERVAL);
        }
        *paused_at = None;
        let missing = {
            let inventory = self.sandboxes.lock();
            let kinds = inventory.pools.iter().flatten().map(|pool| &pool.kind);
            let missing = kinds.filter(|kind| inventory.unused(kind) < inventory.target_size(kind));
            missing.cloned().collect::<Vec<_>>()
        };
        let delays = missing
            .iter()
            .map(|kind| (backoff.remaining(kind, Instant::now()), kind));
        let Some((delay, kind)) = delays.min_by_key(|(delay, _)| *delay) else {
            return Ok(if is_busy { RECHECK_INTERVAL } else { Duration::MAX });
        };
        if delay.is_zero()
            && let Err(error) = self.create_sandbox(&connection, kind).await
            && backoff.fail(kind, Instant::now())
        {
            warn!(error = %error.message(), "failed to prepare a sandbox");
        }
        Ok(delay)
    }

    fn is_starting(&self) -> bool {
        !self.start_queue.is_idle()
            || self
                .sandboxes
                .lock()
                .last_assigned
                .is_some_and(|at| at.elapsed() < HEAD_START)
    }

    /// Updates the inventory from Docker's container list, and returns the vacant sandboxes that are broken, outdated
    /// or surplus.
    async fn update_inventory<'a>(
        &self,
        containers: &'a [ContainerSummary],
    ) -> Result<Vec<&'a ContainerSummary>, EngineError> {
        let home = self.sandboxes.home.clone();
        let (mut stale, listed) = (
            folder::keys(&home),
            containers.iter().filter_map(key).collect::<BTreeSet<_>>(),
        );
        {
            let Inventory {
                assigned, claimed, ..
            } = &mut *self.sandboxes.lock();
            let exists = |key: &String| listed.contains(key) || claimed.contains_key(key);
            assigned.retain(|key, _| exists(key));
            stale.retain(|key| !exists(key));
        }
        let cleaned = spawn_blocking(move || folder::remove_all(&home, &stale)).await;
        cleaned
            .map_err(io::Error::other)
            .flatten()
            .map_err(folder_failed)?;

        let (mut found, mut runtimes) = (Vec::new(), BTreeMap::new());
        for container in containers {
            if let Some(key) = key(container) {
                found.push((key, container, self.usable(container, &mut runtimes).await));
            }
        }
        let mut inventory = self.sandboxes.lock();
        let vacant = inventory.vacant.drain(..);
        let mut recycled: HashMap<_, _> = vacant
            .filter_map(|vacant| Some((vacant.sandbox.key, vacant.used?)))
            .collect();
        let mut unwanted = Vec::new();
        for (key, container, sandbox) in found {
            if let Some(occupant) = inventory.assigned.get_mut(key) {
                occupant.sandbox = sandbox;
                continue;
            }
            let used = recycled.remove(key);
            let is_wanted = |sandbox: &Sandbox| match (&used, inventory.target_size(&sandbox.kind)) {
                (Some((_, since)), 0) => since.elapsed() < LINGER.1,
                (Some((_, since)), _) => since.elapsed() < LINGER.0,
                (None, wanted) => {
                    inventory.unused(&sandbox.kind) < wanted
                        && !inventory.claimed.contains_key(key)
                        && name(container) == self.sandbox_name(key)
                        && folder::is_unused(&self.sandboxes.home.join(key))
                }
            };
            match sandbox.filter(is_wanted) {
                Some(sandbox) => inventory.vacant.push(Vacant { sandbox, used }),
                None if inventory.claimed.contains_key(key) => {}
                None => unwanted.push(container),
            }
        }
        Ok(unwanted)
    }

    /// Returns the sandbox in `container`, if it is running and has the current runtime. `runtimes` caches each image's
    /// runtime label.
    async fn usable(
        &self,
        container: &ContainerSummary,
        runtimes: &mut BTreeMap<&'static str, Option<String>>,
    ) -> Option<Sandbox> {
        let kind = kind_of(container)?;
        let image = kind.runtime.image();
        let current = match runtimes.entry(image) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(self.runtime_label(image).await),
        };
        let is_usable =
            container.state == Some(Shown::RUNNING) && label(container, labels::RUNTIME) == current.as_ref();
        is_usable.then_some(Sandbox {
            key: key(container)?.clone(),
            container: container.id.clone()?,
            address: self.address(container, &kind.egress)?.ip(),
            kind,
        })
    }

    pub(super) fn sandbox_name(&self, key: &str) -> String {
        format!("bramble-sandbox-{key}-{}", self.config.node.tail())
    }

    /// Renames each sandbox's container after its first replica, so that `docker ps` is readable. Renaming writes to
    /// the card, so a recycled sandbox gets a generic name and then keeps it.
    async fn rename_used(&self, connection: &Connection, containers: &[ContainerSummary]) {
        for container in containers.iter().filter(|container| !is_unloaded(container)) {
            let Some(key) = key(container) else { continue };
            let labels = container.labels.as_ref();
            let new_name = match labels.and_then(|labels| Labels::read(labels, &self.config.bramble)) {
                Some(labels) if label(container, labels::TAG).is_none() => {
                    create::container_name(labels.replica, labels.function.name(), self.config.node)
                }
                _ if folder::is_unused(&self.sandboxes.home.join(key)) => continue,
                _ => self.reused_name(key),
            };
            if name(container) != new_name {
                let _change = self.listing.change();
                let options = RenameContainerOptionsBuilder::default().name(&new_name).build();
                // Refer to the container by its old name, so that this fails if it has since been renamed with the
                // `-asleep` suffix.
                _ = connection.docker.rename_container(name(container), options).await;
            }
        }
    }

    fn reused_name(&self, key: &str) -> String {
        format!("bramble-reused-{key}-{}", self.config.node.tail())
    }

    async fn create_sandbox(&self, connection: &Connection, kind: &SandboxKind) -> Result<(), EngineError> {
        self.images
            .ensure_runtime(&connection.docker, kind.runtime)
            .await?;
        let _permit = self.start_queue.acquire_for_sandbox().await;
        let key = random_key();
        let body = self.prepare_sandbox(connection, kind, &key).await?;
        self.launch(connection, &self.sandbox_name(&key), body, None)
            .await
    }

    /// Creates the network and the folder of a sandbox, and returns the configuration of its container.
    pub(super) async fn prepare_sandbox(
        &self,
        connection: &Connection,
        kind: &SandboxKind,
        key: &str,
    ) -> Result<ContainerCreateBody, EngineError> {
        let image = kind.runtime.image();
        let gateway = self.ensure_network(&connection.docker, &kind.egress).await?;
        let folder = self.sandboxes.home.join(key);
        folder::create(&folder).map_err(folder_failed)?;

        let network = network::name(self.config.node, &kind.egress);
        let mut body = create::confined(
            &network,
            gateway,
            &kind.egress,
            Some(kind.memory),
            kind.cpu,
            &connection.capabilities,
        );
        // Disable TIME_WAIT. Otherwise, closed connections would stay visible for a minute and prevent the sandbox from
        // being recycled.
        let no_time_wait = ("net.ipv4.tcp_max_tw_buckets".to_owned(), "0".to_owned());
        body.host_config.get_or_insert_default().sysctls = Some([no_time_wait].into());
        body.hostname = Some(format!("sandbox-{key}"));
        body.cmd = Some(["fwatchdog", "-sandbox", CONTROL].map(str::to_owned).into());
        let labels = [
            (labels::NODE, self.config.node.to_string()),
            (labels::BRAMBLE, self.config.bramble.clone()),
            (labels::SANDBOX, key.to_owned()),
            (labels::SANDBOX_KIND, serde_json::json!(kind).to_string()),
            (
                labels::RUNTIME,
                self.runtime_label(image).await.unwrap_or_default(),
            ),
        ];
        body.labels = Some(HashMap::from(
            labels.map(|(name, value)| (name.to_owned(), value)),
        ));
        create::mount(&mut body, &folder.join(folder::CONTROL), CONTROL);
        create::mount_secrets(&mut body, &folder.join(folder::SECRETS));
        create::mount_source(&mut body, &folder.join(folder::SOURCE));
        if let Some(packages) = packages_for_image(image, &self.config.packages_dir) {
            create::mount(&mut body, packages, PACKAGES);
        }
        self.set_image(connection, &mut body, image, false).await?;
        Ok(body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_doubles_separately_for_each_sandbox_kind() {
        let (mut backoff, now) = (Backoff::default(), Instant::now());
        let python = SandboxKind::for_lessons();
        let shell = SandboxKind {
            runtime: api::functions::source::Runtime::Shell,
            ..python.clone()
        };
        assert_eq!(
            [now, now, now + RETRY_DELAYS.0].map(|at| backoff.fail(&shell, at)),
            [true, false, false]
        );
        assert_eq!(
            backoff.remaining(&shell, now + RETRY_DELAYS.0),
            2 * RETRY_DELAYS.0
        );
        assert_eq!(backoff.remaining(&python, now), Duration::ZERO);
    }
}
