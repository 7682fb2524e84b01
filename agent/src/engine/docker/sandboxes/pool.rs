//! Creates sandboxes, and fills the pool that the planner names.

use std::{collections::BTreeMap, io, time::Duration};

use api::{
    ToMessage,
    backoff::Backoff,
    functions::sandboxes::{Pool, SandboxKind},
};
use bollard::models::ContainerCreateBody;
use tokio::time::{Instant, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::warn;

use super::{Checkout, Sandbox, Sandboxes, folder, key, preparation_failed, random_key};
use crate::engine::{
    EngineError, PACKAGES,
    docker::{Connection, DockerEngine, create, labels, network},
    packages_for_image,
};

/// The delay after a failure to create a sandbox. Every attempt writes to the card, so it doubles each time.
const RETRY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(1800));

/// The path at which a sandbox sees [`folder::CONTROL`].
const CONTROL: &str = "/run/sandbox";

/// The time of the next attempt and the current retry delay, for each sandbox kind that has failed.
#[derive(Debug, Default)]
pub(super) struct Failures(BTreeMap<SandboxKind, (Instant, Duration)>);

impl Failures {
    /// Records a failure, and returns whether it is the first in a series.
    pub(super) fn fail(&mut self, kind: &SandboxKind, now: Instant) -> bool {
        self.0.retain(|_, (until, _)| now < *until + RETRY.max);
        let pause = match self.0.get(kind) {
            Some((until, _)) if now < *until => return false,
            Some((_, pause)) => RETRY.after(*pause),
            None => RETRY.first,
        };
        self.0.insert(kind.clone(), (now + pause, pause)).is_none()
    }

    /// Returns the kinds that may not be tried yet, each with the remaining time.
    pub(super) fn failing(&self, now: Instant) -> impl Iterator<Item = (&SandboxKind, Duration)> {
        let all = self.0.iter().map(move |(kind, (until, _))| (kind, *until - now));
        all.filter(|(_, remaining)| !remaining.is_zero())
    }
}

impl Sandboxes {
    /// Returns the pool to fill, if it lacks a sandbox with its imports.
    pub(super) fn short_pool(&self) -> Option<Pool> {
        let inventory = self.lock();
        let pool = inventory.policy.as_ref()?.refill.as_ref()?;
        let is_ready = |index: &usize| inventory.vacant[*index].sandbox.parent.imports == pool.imports;
        let is_short = inventory.suitable(&pool.kind, None).filter(is_ready).count() < usize::from(pool.size);
        let is_failing = inventory
            .backoff
            .failing(Instant::now())
            .any(|(kind, _)| *kind == pool.kind);
        (is_short && !is_failing && inventory.has_adopted).then(|| pool.clone())
    }

    /// Announces that a sandbox of this kind is being prepared, until the guard is dropped.
    pub(super) fn announce_refill(&self, kind: &SandboxKind) -> DropGuard {
        let ended = CancellationToken::new();
        self.lock().refill = Some((kind.clone(), ended.clone()));
        ended.drop_guard()
    }

    /// Waits for the sandbox that is being prepared, if it is of this kind and no other start is waiting for it.
    /// Creating a second one would slow down both.
    pub(in crate::engine::docker) async fn wait_for_refill(&self, kind: &SandboxKind) {
        let refill = self.lock().refill.take_if(|(coming, _)| coming == kind);
        if let Some((_, ended)) = refill {
            ended.cancelled().await;
        }
    }

    /// Checks out an unused sandbox whose imports differ from the pool's.
    fn take_unprepared(&self, pool: &Pool) -> Option<(Checkout<'_>, Sandbox)> {
        let mut inventory = self.lock();
        let imports = |index: &usize| inventory.vacant[*index].sandbox.parent.imports;
        let index = inventory
            .suitable(&pool.kind, None)
            .find(|index| imports(index) != pool.imports)?;
        let sandbox = inventory.vacant.remove(index).sandbox;
        Some((self.check_out(&mut inventory, &sandbox.key, None), sandbox))
    }
}

impl DockerEngine {
    /// Fills pools, one sandbox at a time. Never returns.
    pub(super) async fn keep_refilling(&self) {
        let sandboxes = &self.sandboxes;
        loop {
            if let Some((pool, connection)) = sandboxes.short_pool().zip(self.connection().ok()) {
                if let Err(error) = self.refill(&connection, &pool).await
                    && sandboxes.lock().backoff.fail(&pool.kind, Instant::now())
                {
                    warn!(error = %error.message(), "failed to fill a pool");
                }
                sandboxes.changed.notify_one();
            }
            let retry = sandboxes
                .lock()
                .backoff
                .failing(Instant::now())
                .map(|(_, delay)| delay)
                .min();
            let woken = timeout(retry.unwrap_or(Duration::MAX), sandboxes.refill_now.notified());
            if woken.await.is_err() {
                sandboxes.changed.notify_one();
            }
        }
    }

    async fn refill(&self, connection: &Connection, pool: &Pool) -> Result<(), EngineError> {
        if let Some((checkout, mut sandbox)) = self.sandboxes.take_unprepared(pool) {
            let _announced = self.sandboxes.announce_refill(&pool.kind);
            self.set_imports(connection, &mut sandbox, pool.imports).await?;
            checkout.vacate(sandbox, None);
            return Ok(());
        }
        self.images
            .ensure_runtime(&connection.docker, pool.kind.runtime)
            .await?;
        let _permit = self.start_queue.acquire(None).await;
        // A call may have arrived in the meantime.
        if self
            .sandboxes
            .short_pool()
            .is_some_and(|now| now.kind == pool.kind)
        {
            let _announced = self.sandboxes.announce_refill(&pool.kind);
            let (checkout, sandbox) = self.create_sandbox(connection, &pool.kind).await?;
            checkout.vacate(sandbox, None);
        }
        Ok(())
    }

    /// Starts a sandbox, and waits for its watchdog. The caller must hold a permit of the start queue.
    pub(super) async fn create_sandbox(
        &self,
        connection: &Connection,
        kind: &SandboxKind,
    ) -> Result<(Checkout<'_>, Sandbox), EngineError> {
        let checkout = self
            .sandboxes
            .check_out(&mut self.sandboxes.lock(), &random_key(), None);
        let body = self.prepare_sandbox(connection, kind, &checkout.key).await?;
        let name = format!("bramble-sandbox-{}-{}", checkout.key, self.config.node.tail());
        self.launch(connection, &name, body, None).await?;
        let containers = self.recent_containers(&connection.docker).await?;
        let own = containers.iter().find(|found| key(found) == Some(&checkout.key));
        let exited = || preparation_failed(io::Error::other("its watchdog has exited"));
        let sandbox = own.and_then(|own| self.sandbox_in(own)).ok_or_else(exited)?;
        self.wait_for_pipe(&sandbox, folder::VACANT).await?;
        Ok((checkout, sandbox))
    }

    /// Creates the network and the folder of a sandbox, and returns the configuration of its container.
    async fn prepare_sandbox(
        &self,
        connection: &Connection,
        kind: &SandboxKind,
        key: &str,
    ) -> Result<ContainerCreateBody, EngineError> {
        let image = kind.runtime.image();
        let gateway = self.ensure_network(&connection.docker, &kind.egress).await?;
        let folder = self.sandboxes.home.join(key);
        folder::create(&folder).map_err(preparation_failed)?;

        let network = network::name(self.config.node, &kind.egress);
        let mut body = create::sandbox(&network, gateway, &kind.egress, &connection.capabilities);
        // Disable TIME_WAIT. Otherwise, closed connections would stay visible for a minute and prevent the sandbox from
        // being recycled.
        let no_time_wait = ("net.ipv4.tcp_max_tw_buckets".to_owned(), "0".to_owned());
        body.host_config.get_or_insert_default().sysctls = Some([no_time_wait].into());
        body.hostname = Some(format!("sandbox-{key}"));
        body.cmd = Some(["fwatchdog", "-sandbox", CONTROL].map(str::to_owned).into());
        let runtime = self.runtime_label(image).await.unwrap_or_default();
        let labels = [
            (labels::NODE, self.config.node.to_string()),
            (labels::BRAMBLE, self.config.bramble.clone()),
            (labels::SANDBOX, key.to_owned()),
            (labels::SANDBOX_KIND, serde_json::json!(kind).to_string()),
            (labels::RUNTIME, runtime),
        ];
        body.labels = Some(labels.map(|(name, value)| (name.to_owned(), value)).into());
        create::mount(&mut body, &folder.join(folder::CONTROL), CONTROL);
        create::mount_secrets(&mut body, &folder.join(folder::SECRETS));
        create::mount_source(&mut body, &folder.join(folder::SOURCE));
        if let Some(packages) = packages_for_image(image, &self.config.packages_dir) {
            create::mount(&mut body, packages, PACKAGES);
        }
        let image = self.find_image(connection, image).await?;
        self.set_image(&mut body, image, false).await;
        Ok(body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_doubles_separately_for_each_sandbox_kind() {
        let (mut backoff, now) = (Failures::default(), Instant::now());
        let shell = SandboxKind {
            runtime: api::functions::source::Runtime::Shell,
            ..SandboxKind::for_lessons()
        };
        assert_eq!(
            [now, now, now + RETRY.first].map(|at| backoff.fail(&shell, at)),
            [true, false, false]
        );
        assert!(backoff.fail(&SandboxKind::for_lessons(), now));
        let failing: Vec<_> = backoff.failing(now + RETRY.first).collect();
        assert_eq!(failing, [(&shell, 2 * RETRY.first)]);
    }
}
