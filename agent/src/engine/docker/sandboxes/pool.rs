//! Keeps the wanted number of unused sandboxes running.

use std::{
    collections::{BTreeSet, HashMap},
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

/// The time limit for removing unwanted sandboxes when the agent stops.
const CLEANUP_LIMIT: Duration = Duration::from_secs(5);

/// The path at which a sandbox sees [`folder::CONTROL`].
const CONTROL: &str = "/run/sandbox";

/// Delays the creation of sandboxes after failures.
struct Backoff {
    pause: Duration,
    until: Instant,
}

impl Backoff {
    fn fail(&mut self, now: Instant) {
        if now > self.until + RETRY.1 {
            self.pause = RETRY.0;
        }
        if now >= self.until {
            self.until = now + self.pause;
            self.pause = (self.pause * 2).min(RETRY.1);
        }
    }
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
        let mut backoff = Backoff {
            pause: RETRY.0,
            until: Instant::now(),
        };
        stop.run_until_cancelled(async {
            let mut next = Duration::MAX;
            loop {
                _ = timeout(next, self.sandboxes.changed.notified()).await;
                next = self.tend_pools(&mut backoff).await.unwrap_or_else(|error| {
                    warn!(error = %error.message(), "failed to prepare a sandbox");
                    backoff.fail(Instant::now());
                    backoff.pause
                });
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
        let Ok(open) = self.opened() else {
            return Ok(5 * RETRY.0);
        };
        if self.is_starting() {
            sleep(HEAD_START).await;
        }
        let containers = self.containers(&open.docker, None).await?;
        for container in self.take_stock(&containers).await? {
            if container.state == Some(Shown::EXITED) {
                backoff.fail(Instant::now());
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
        if Instant::now() < backoff.until {
            return Ok(backoff.until - Instant::now());
        }
        // A kind that this node cannot run must not block the others.
        let mut result = Ok(Duration::MAX);
        for kind in missing {
            match self.create_sandbox(&open, &kind).await {
                Ok(()) => return Ok(Duration::ZERO),
                Err(error) => result = Err(error),
            }
        }
        result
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
        let kind: SandboxKind = serde_json::from_str(labels.get(labels::SANDBOX_KIND)?).ok()?;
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
