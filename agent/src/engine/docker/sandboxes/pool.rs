//! Keeps the target number of unused sandboxes running, and removes recycled sandboxes that are not reused in time.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, btree_map::Entry},
    io, mem,
    time::Duration,
};

use api::{
    ToMessage,
    functions::sandboxes::SandboxKind,
    memory::tuning::{IN_USE, SLOW_STEP},
};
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

use super::{Inventory, Sandbox, Vacant, folder, key, kind_of, random_key};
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

/// The delay after a first failure to create a sandbox. Every attempt writes to the card, so it doubles each time.
const FIRST_RETRY: Duration = Duration::from_secs(1);

/// The longest delay after such a failure.
const LAST_RETRY: Duration = Duration::from_secs(1800);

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
        self.0.retain(|_, (until, _)| now < *until + LAST_RETRY);
        let pause = match self.0.get(kind) {
            Some((until, _)) if now < *until => return false,
            Some((_, pause)) => (*pause * 2).min(LAST_RETRY),
            None => FIRST_RETRY,
        };
        self.0.insert(kind.clone(), (now + pause, pause)).is_none()
    }

    fn remaining(&self, kind: &SandboxKind, now: Instant) -> Duration {
        self.0.get(kind).map_or(Duration::ZERO, |(until, _)| *until - now)
    }
}

pub(super) fn folder_failed(source: io::Error) -> EngineError {
    EngineError::Failed {
        what: "failed to update a sandbox's folder".into(),
        source: source.into(),
    }
}

impl Inventory {
    /// Gives up the recycled sandboxes that have waited long enough, and returns the time until the next is due.
    ///
    /// The newest fill the gaps in the pools, for which the planner has set memory aside. Any others stay only long
    /// enough to be handed over.
    fn expire_recycled(&mut self, now: Instant) -> Duration {
        let pools = self.pools.iter().flatten();
        let gaps: usize = pools
            .map(|pool| usize::from(pool.size).saturating_sub(self.unused(&pool.kind)))
            .sum();
        let times: Vec<_> = self
            .vacant
            .iter()
            .filter_map(|vacant| Some(vacant.used.as_ref()?.1))
            .collect();
        let mut next = Duration::MAX;
        self.vacant.retain(|vacant| {
            let Some((_, since)) = &vacant.used else {
                return true;
            };
            let has_room = times.iter().filter(|other| *other >= since).count() <= gaps;
            let until = *since + if has_room { IN_USE } else { SLOW_STEP };
            next = next.min(until - now);
            now < until
        });
        self.is_current &= !next.is_zero();
        next
    }

    /// Returns the kind of sandbox to create next, and the time until that may be tried.
    fn next_missing(&self, backoff: &Backoff, now: Instant) -> Option<(Duration, SandboxKind)> {
        let kinds = self.pools.iter().flatten().map(|pool| &pool.kind);
        kinds
            .filter(|kind| self.refill && self.unused(kind) < self.target_size(kind))
            .map(|kind| (backoff.remaining(kind, now), kind.clone()))
            .min_by_key(|(delay, _)| *delay)
    }

    /// Returns the time until the pools need a request to Docker.
    fn next_round(&mut self, backoff: &Backoff, now: Instant) -> Duration {
        if self.pools.is_none() {
            return Duration::MAX;
        }
        let expiry = self.expire_recycled(now);
        let mut kinds = self.vacant.iter().map(|vacant| &vacant.sandbox.kind);
        let has_surplus = kinds.any(|kind| self.unused(kind) > self.target_size(kind));
        if has_surplus || !self.is_current || self.refill && !self.is_named {
            return Duration::ZERO;
        }
        self.next_missing(backoff, now)
            .map_or(expiry, |(delay, _)| delay.min(expiry))
    }
}

impl DockerEngine {
    /// Maintains the pools until `stop` is cancelled. The next agent adopts the sandboxes that are still wanted.
    pub(in crate::engine::docker) async fn maintain_pools(&self, stop: CancellationToken) {
        let mut backoff = Backoff::default();
        stop.run_until_cancelled(async {
            loop {
                let next = self.sandboxes.lock().next_round(&backoff, Instant::now());
                if !next.is_zero() {
                    _ = timeout(next, self.sandboxes.changed.notified()).await;
                } else if self.reconcile_pools(&mut backoff).await.is_err() {
                    // The reconciler already reports when Docker is unavailable.
                    self.sandboxes.lock().is_current = false;
                    sleep(RECONNECT_DELAY).await;
                }
            }
        })
        .await;
        let has_unwanted = {
            let mut inventory = self.sandboxes.lock();
            inventory.vacant.retain(|vacant| vacant.used.is_none());
            inventory.listed.len() > inventory.assigned.len()
                && inventory
                    .pools
                    .as_ref()
                    .is_some_and(|pools| pools.iter().all(|pool| pool.size == 0))
        };
        if has_unwanted {
            _ = timeout(CLEANUP_TIMEOUT, self.reconcile_pools(&mut backoff)).await;
        }
    }

    /// Removes unwanted sandboxes. If the policy allows, also renames the used ones and creates one that is missing.
    async fn reconcile_pools(&self, backoff: &mut Backoff) -> Result<(), EngineError> {
        let connection = self.connection()?;
        let must_rename = {
            let mut inventory = self.sandboxes.lock();
            // A claim that is released during the listing must still protect its sandbox, because the container may be
            // missing from the list.
            inventory.claimed.retain(|_, claims| *claims > 0);
            inventory.is_current = true;
            inventory.refill && !mem::replace(&mut inventory.is_named, true)
        };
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
        if must_rename {
            self.rename_used(&connection, &containers).await;
        }
        let missing = self.sandboxes.lock().next_missing(backoff, Instant::now());
        if let Some((delay, kind)) = missing
            && delay.is_zero()
        {
            if let Err(error) = self.create_sandbox(&connection, &kind).await
                && backoff.fail(&kind, Instant::now())
            {
                warn!(error = %error.message(), "failed to prepare a sandbox");
            }
            self.sandboxes.lock().is_current = false;
        }
        Ok(())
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
            let is_claimed = inventory.claimed.contains_key(key);
            if let Some(occupant) = inventory.assigned.get_mut(key) {
                // The list may have been made before a claimed sandbox started.
                if !is_claimed {
                    occupant.sandbox = sandbox;
                }
                continue;
            }
            let used = recycled.remove(key);
            let is_wanted = |sandbox: &Sandbox| {
                used.is_some()
                    || inventory.unused(&sandbox.kind) < inventory.target_size(&sandbox.kind)
                        && !is_claimed
                        && name(container) == self.sandbox_name(key)
                        && folder::is_unused(&self.sandboxes.home.join(key))
            };
            match sandbox.filter(is_wanted) {
                Some(sandbox) => inventory.vacant.push(Vacant { sandbox, used }),
                None if is_claimed => {}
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
        let sandbox = self.sandbox_in(container)?;
        let image = sandbox.kind.runtime.image();
        let current = match runtimes.entry(image) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(self.runtime_label(image).await),
        };
        (label(container, labels::RUNTIME) == current.as_ref()).then_some(sandbox)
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
                if !self.sandboxes.lock().refill {
                    self.sandboxes.lock().is_named = false;
                    return;
                }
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
    use api::functions::sandboxes::Pool;

    use super::*;

    /// Returns a settled inventory with a pool of `size`, and vacant sandboxes that were recycled at these times.
    fn inventory(size: u8, recycled_at: &[Option<Instant>]) -> Inventory {
        let kind = SandboxKind::for_lessons();
        let vacant = recycled_at.iter().map(|at| Vacant {
            sandbox: Sandbox {
                key: random_key(),
                container: random_key(),
                kind: kind.clone(),
                address: [127, 0, 0, 1].into(),
                is_countable: true,
            },
            used: at.map(|at| ("lab".to_owned(), at)),
        });
        Inventory {
            vacant: vacant.collect(),
            pools: Some(vec![Pool { kind, size }]),
            is_current: true,
            is_named: true,
            ..Inventory::default()
        }
    }

    #[test]
    fn docker_is_asked_only_to_shrink_a_pool_or_to_refill_it_when_allowed() {
        for (size, refill, expected) in [
            (1, true, Duration::MAX),
            (2, false, Duration::MAX),
            (2, true, Duration::ZERO),
            (0, false, Duration::ZERO),
        ] {
            let mut inventory = inventory(size, &[None]);
            inventory.refill = refill;
            assert_eq!(
                inventory.next_round(&Backoff::default(), Instant::now()),
                expected
            );
        }
    }

    #[test]
    fn recycled_sandboxes_linger_only_in_the_memory_of_the_pools() {
        let first = Instant::now();
        let second = first + Duration::from_millis(1);
        for (size, age, expected) in [
            (0, Duration::ZERO, 2),
            (0, SLOW_STEP, 0),
            (1, SLOW_STEP, 1),
            (8, IN_USE, 0),
        ] {
            let mut inventory = inventory(size, &[Some(first), Some(second)]);
            inventory.expire_recycled(second + age);
            assert_eq!(inventory.vacant.len(), expected);
            assert_eq!(inventory.is_current, expected == 2);
        }
    }

    #[test]
    fn retry_delay_doubles_separately_for_each_sandbox_kind() {
        let (mut backoff, now) = (Backoff::default(), Instant::now());
        let python = SandboxKind::for_lessons();
        let shell = SandboxKind {
            runtime: api::functions::source::Runtime::Shell,
            ..python.clone()
        };
        assert_eq!(
            [now, now, now + FIRST_RETRY].map(|at| backoff.fail(&shell, at)),
            [true, false, false]
        );
        assert_eq!(backoff.remaining(&shell, now + FIRST_RETRY), 2 * FIRST_RETRY);
        assert_eq!(backoff.remaining(&python, now), Duration::ZERO);
    }
}
