//! Keeps the wanted number of unused sandboxes running.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    hash::{BuildHasher, RandomState},
    io,
    time::Duration,
};

use api::{ToMessage, sandboxes::SandboxKind};
use bollard::{
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::RenameContainerOptionsBuilder,
};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{Unused, folder, key};
use crate::engine::{
    EngineError, PACKAGES,
    docker::{
        DockerEngine, Open, create,
        labels::{self, Labels},
        network,
        sleep::name,
    },
    packages_for_image,
};

/// The time after an assignment during which no sandbox is created, so that the new replica has the processor.
const HEAD_START: Duration = Duration::from_millis(300);

/// The initial and maximum delay after a failure. Every attempt writes to the card, so the delay doubles each time.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(1800));

/// The delay after Docker has failed to list or remove containers.
const RECONNECT: Duration = Duration::from_secs(5);

/// The time limit for removing unwanted sandboxes when the agent stops.
const CLEANUP_LIMIT: Duration = Duration::from_secs(5);

/// The path at which a sandbox sees [`folder::CONTROL`].
const CONTROL: &str = "/run/sandbox";

/// For each kind that has failed, the time of its next attempt and the delay before it.
#[derive(Default)]
struct Backoff(BTreeMap<SandboxKind, (Instant, Duration)>);

impl Backoff {
    /// Records a failure, and returns whether it is the first in a series.
    fn fail(&mut self, kind: &SandboxKind, now: Instant) -> bool {
        self.0.retain(|_, (until, _)| now < *until + RETRY.1);
        let pause = match self.0.get(kind) {
            Some((until, _)) if now < *until => return false,
            Some((_, pause)) => (*pause * 2).min(RETRY.1),
            None => RETRY.0,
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

fn folder_failed(source: io::Error) -> EngineError {
    EngineError::Failed {
        what: "failed to update a sandbox's folder".into(),
        source: source.into(),
    }
}

impl DockerEngine {
    /// Maintains the pools until `stop` is cancelled. The next agent adopts the sandboxes that are still wanted.
    pub(in crate::engine::docker) async fn maintain_pools(&self, stop: CancellationToken) {
        let mut backoff = Backoff::default();
        stop.run_until_cancelled(async {
            let mut next = Duration::MAX;
            loop {
                _ = timeout(next, self.sandboxes.changed.notified()).await;
                // The reconciler reports when Docker is unavailable.
                next = self.tend_pools(&mut backoff).await.unwrap_or(RECONNECT);
            }
        })
        .await;
        let has_unwanted = {
            let inventory = self.sandboxes.lock();
            inventory.listed.len() > inventory.assigned.len()
                && inventory.pools.iter().flatten().all(|pool| pool.size == 0)
        };
        if has_unwanted {
            _ = timeout(CLEANUP_LIMIT, self.tend_pools(&mut backoff)).await;
        }
    }

    /// Removes unwanted sandboxes, and creates at most one. Returns the time until the next round.
    async fn tend_pools(&self, backoff: &mut Backoff) -> Result<Duration, EngineError> {
        if self.sandboxes.lock().pools.is_none() {
            return Ok(Duration::MAX);
        }
        let open = self.opened()?;
        if self.is_starting() {
            sleep(HEAD_START).await;
        }
        let containers = self.containers(&open.docker, None).await?;
        let listed_at = Instant::now();
        for container in self.take_stock(&containers).await? {
            if container.state == Some(Shown::EXITED)
                && let Some(kind) = kind_of(container)
            {
                backoff.fail(&kind, listed_at);
            }
            self.remove(&open.docker, container.id.as_deref().unwrap_or_default())
                .await?;
        }
        if self.is_starting() {
            return Ok(HEAD_START);
        }
        self.rename_assigned(&open, &containers).await;
        let missing = {
            let inventory = self.sandboxes.lock();
            let kinds = inventory.pools.iter().flatten().map(|pool| &pool.kind);
            let missing = kinds.filter(|kind| inventory.available(kind) < inventory.wanted(kind));
            missing.cloned().collect::<Vec<_>>()
        };
        let delays = missing
            .iter()
            .map(|kind| (backoff.remaining(kind, Instant::now()), kind));
        let Some((delay, kind)) = delays.min_by_key(|(delay, _)| *delay) else {
            return Ok(Duration::MAX);
        };
        if delay.is_zero()
            && let Err(error) = self.create_sandbox(&open, kind).await
            && backoff.fail(kind, Instant::now())
        {
            warn!(error = %error.message(), "failed to prepare a sandbox");
        }
        Ok(delay)
    }

    fn is_starting(&self) -> bool {
        !self.turns.is_idle()
            || self
                .sandboxes
                .lock()
                .last_assigned
                .is_some_and(|at| at.elapsed() < HEAD_START)
    }

    /// Updates the inventory from a listing, and returns the unused sandboxes that are broken, outdated or surplus.
    async fn take_stock<'a>(
        &self,
        containers: &'a [ContainerSummary],
    ) -> Result<Vec<&'a ContainerSummary>, EngineError> {
        let keys: BTreeSet<_> = containers.iter().filter_map(key).cloned().collect();
        self.sandboxes.lock().assigned.retain(|key, _| keys.contains(key));
        let home = self.sandboxes.home.clone();
        let cleaned = spawn_blocking(move || folder::retain(&home, |key| keys.contains(key))).await;
        cleaned
            .map_err(io::Error::other)
            .flatten()
            .map_err(folder_failed)?;

        let mut found = Vec::new();
        for container in containers {
            if let Some(key) = key(container) {
                found.push((key, container, self.usable(container).await));
            }
        }
        let mut inventory = self.sandboxes.lock();
        inventory.unused.clear();
        let mut unwanted = Vec::new();
        for (key, container, usable) in found {
            match usable {
                _ if inventory.assigned.contains_key(key) => {}
                Some(unused) if inventory.available(&unused.kind) < inventory.wanted(&unused.kind) => {
                    inventory.unused.push(unused)
                }
                _ => unwanted.push(container),
            }
        }
        Ok(unwanted)
    }

    /// Describes a sandbox that is running, has the current runtime, and has never been renamed for a replica.
    async fn usable(&self, container: &ContainerSummary) -> Option<Unused> {
        let (key, labels) = (key(container)?, container.labels.as_ref()?);
        let kind = kind_of(container)?;
        let is_usable = container.state == Some(Shown::RUNNING)
            && name(container) == self.sandbox_name(key)
            && self.sandboxes.home.join(key).exists()
            && labels.get(labels::RUNTIME) == self.runtime(kind.runtime.image()).await.as_ref();
        is_usable.then_some(Unused {
            key: key.clone(),
            container: container.id.clone()?,
            address: self.address(container, &kind.egress)?.ip(),
            kind,
        })
    }

    fn sandbox_name(&self, key: &str) -> String {
        format!("bramble-sandbox-{key}-{}", self.config.node.tail())
    }

    /// Names assigned sandboxes after their replicas, for people who use `docker ps`.
    async fn rename_assigned(&self, open: &Open, containers: &[ContainerSummary]) {
        for container in containers {
            if key(container).is_some_and(|key| name(container) == self.sandbox_name(key))
                && let Some(labels) = container.labels.as_ref()
                && let Some(labels) = Labels::read(labels, &self.config.bramble)
            {
                let new = create::container_name(labels.replica, labels.function.name(), self.config.node);
                let options = RenameContainerOptionsBuilder::default().name(&new).build();
                // Using the old name makes this fail if the container has since been marked as asleep.
                _ = open.docker.rename_container(name(container), options).await;
            }
        }
    }

    async fn create_sandbox(&self, open: &Open, kind: &SandboxKind) -> Result<(), EngineError> {
        let image = kind.runtime.image();
        self.images.ensure_runtime(&open.docker, kind.runtime).await?;
        let _turn = self.turns.take_for_sandbox().await;
        let gateway = self.ensure_network(&open.docker, &kind.egress).await?;
        let key = format!("{:012x}", RandomState::new().hash_one(()) >> 16);
        let folder = self.sandboxes.home.join(&key);
        folder::create(&folder).map_err(folder_failed)?;

        let network = network::name(self.config.node, &kind.egress);
        let mut body = create::confined(
            &network,
            gateway,
            &kind.egress,
            Some(kind.memory),
            kind.cpu,
            &open.can,
        );
        body.hostname = Some(format!("sandbox-{key}"));
        body.cmd = Some(["fwatchdog", "-sandbox", CONTROL].map(str::to_owned).into());
        let labels = [
            (labels::NODE, self.config.node.to_string()),
            (labels::BRAMBLE, self.config.bramble.clone()),
            (labels::SANDBOX, key.clone()),
            (labels::SANDBOX_KIND, serde_json::json!(kind).to_string()),
            (labels::RUNTIME, self.runtime(image).await.unwrap_or_default()),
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
        self.set_image(open, &mut body, image, false).await?;
        self.launch(open, &self.sandbox_name(&key), body, None).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_delay_only_their_own_kind_and_count_once_per_attempt() {
        let (mut backoff, now) = (Backoff::default(), Instant::now());
        let python = SandboxKind::for_lessons();
        let shell = SandboxKind {
            runtime: api::source::Runtime::Shell,
            ..python.clone()
        };
        assert_eq!(
            [now, now, now + RETRY.0].map(|at| backoff.fail(&shell, at)),
            [true, false, false]
        );
        assert_eq!(backoff.remaining(&shell, now + RETRY.0), 2 * RETRY.0);
        assert_eq!(backoff.remaining(&python, now), Duration::ZERO);
    }
}
