//! Assigns sandboxes to replicas.

use std::{fs::File, io, time::Duration};

use api::{
    Memory, ReplicaId, ToMessage,
    functions::{imports::Imports, sandboxes::SandboxKind},
    leader::sync::DesiredReplica,
    memory::tuning::PARENT_MEMORY,
};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep},
};
use tracing::{debug, warn};

use super::{
    Checkout, Inventory, Occupant, Sandbox, Sandboxes, Vacant, folder, preparation_failed, random_key,
};
use crate::{
    engine::{
        EngineError,
        docker::{
            Connection, DockerEngine, create,
            labels::{EARLIER_CPU_TIME, Labels, TAG},
            usage,
        },
        hostname, sandbox_kind,
    },
    folders::FunctionVersion,
};

/// The time limit for a watchdog to start, which allows for reading it from a busy card.
const WATCHDOG_TIMEOUT: Duration = Duration::from_secs(30);

impl Inventory {
    fn is_forking(&self, replica: ReplicaId) -> bool {
        self.policy
            .as_ref()
            .is_some_and(|policy| policy.forking.contains(&replica))
    }
}

impl Sandboxes {
    /// Checks out the best vacant sandbox whose watchdog is still waiting.
    pub(super) fn take(
        &self,
        kind: &SandboxKind,
        namespace: &str,
        replica: ReplicaId,
    ) -> Option<(Checkout<'_>, Vacant)> {
        let mut inventory = self.lock();
        let is_waiting = |index: &usize| {
            let folder = self.home.join(&inventory.vacant[*index].sandbox.key);
            folder::open_pipe(&folder, folder::VACANT).is_ok()
        };
        let index = inventory.available(kind, namespace).find(is_waiting)?;
        let vacant = inventory.vacant.remove(index);
        let mut tenancy = vacant.sandbox.tenancy(replica);
        if !inventory.is_forking(replica) {
            // The parent ends before the function starts.
            tenancy.parent = Memory::ZERO;
        }
        Some((
            self.check_out(&mut inventory, &vacant.sandbox.key, Some(tenancy)),
            vacant,
        ))
    }
}

impl DockerEngine {
    /// Starts a replica in a vacant sandbox. Returns `false` if none is available.
    pub(in crate::engine::docker) async fn start_in_sandbox(
        &self,
        connection: &Connection,
        labels: &Labels,
        desired: &DesiredReplica,
    ) -> Result<bool, EngineError> {
        let Some(kind) = sandbox_kind(desired).filter(|_| self.sandboxes.has_vacant_for(desired)) else {
            return Ok(false);
        };
        self.confirm_rules(&kind.egress).await?;
        let Some((checkout, vacant)) =
            self.sandboxes
                .take(&kind, desired.spec.name.namespace(), labels.replica)
        else {
            return Ok(false);
        };
        let assigned = self.assign(connection, checkout, vacant, labels, desired).await;
        if let Err(error) = &assigned {
            warn!(error = %error.message(), replica = %labels.replica, "failed to assign a sandbox");
        }
        Ok(assigned.is_ok())
    }

    /// Starts a replica in a new sandbox that can be recycled later. Returns `false` if the replica cannot use a
    /// sandbox, or if its function is never put to sleep.
    pub(in crate::engine::docker) async fn start_in_new_sandbox(
        &self,
        connection: &Connection,
        labels: &Labels,
        desired: &DesiredReplica,
    ) -> Result<bool, EngineError> {
        let Some(kind) = sandbox_kind(desired).filter(|_| desired.spec.idle_limit(None).is_some()) else {
            return Ok(false);
        };
        let (checkout, sandbox) = self.create_sandbox(connection, &kind).await?;
        let tenancy = Some(sandbox.tenancy(labels.replica));
        self.sandboxes
            .lock()
            .checked_out
            .insert(sandbox.key.clone(), tenancy);
        self.assign(connection, checkout, Vacant::new(sandbox, None), labels, desired)
            .await?;
        Ok(true)
    }

    /// Gives a sandbox its parent interpreter, its limits and then its function. The parent must never see the function's
    /// files, and the function must never run without its limits.
    async fn assign(
        &self,
        connection: &Connection,
        checkout: Checkout<'_>,
        vacant: Vacant,
        labels: &Labels,
        desired: &DesiredReplica,
    ) -> Result<(), EngineError> {
        let mut sandbox = vacant.sandbox;
        // No limit exceeds the node's memory, so a parent could otherwise take from the function's share.
        let has_room = connection.capabilities.memory.is_none_or(|cap| {
            desired
                .spec
                .memory_limit()
                .unwrap_or(cap)
                .saturating_add(PARENT_MEMORY)
                <= cap
        });
        let is_forking = has_room && self.sandboxes.lock().is_forking(labels.replica);
        let imports = if is_forking {
            sandbox.parent.imports.union(self.imports_of(desired))
        } else {
            Imports::NONE
        };
        self.set_imports(connection, &mut sandbox, imports).await?;
        self.set_limits(connection, &sandbox, Some(&desired.spec)).await?;
        let pipe = self.wait_for_pipe(&sandbox, folder::START).await?;

        let mut assignment = self.assignment(labels, desired);
        let (function, container) = (desired.spec.name.clone(), sandbox.container.clone());
        // Earlier peaks and kills are not this function's.
        self.peaks.skip(&container);
        // Register the function's address now, because the function may use the key-value store before the containers
        // are next listed.
        if vacant.namespace.is_some() {
            let earlier = usage::of(&self.cgroups, &container).unwrap_or_default().cpu_time;
            assignment.labels.extend([
                (EARLIER_CPU_TIME.to_owned(), earlier.as_micros().to_string()),
                (TAG.to_owned(), random_key()),
            ]);
            self.callers
                .set_occupant(sandbox.address, Some(function), container.clone());
        } else {
            self.callers.add(sandbox.address, function, container.clone());
        }
        let tag = assignment.labels.get(TAG).map(String::as_str);
        self.output.add(&connection.logs, &container, labels, tag);
        let (home, key) = (self.sandboxes.home.clone(), sandbox.key.clone());
        let occupant = Occupant {
            labels: assignment.labels.clone(),
            parent: sandbox.parent.memory,
            sandbox: Some(sandbox),
            ..Occupant::default()
        };
        // The function starts even if this task is cancelled from here on, so the replica must be listed.
        checkout.settle(|inventory| _ = inventory.assigned.insert(key.clone(), occupant));
        let assigned = spawn_blocking(move || {
            let _starts_when_closed = pipe;
            folder::assign(&home, &key, &assignment)
        });
        if let Err(error) = assigned.await.map_err(io::Error::other).flatten() {
            self.remove(&connection.docker, &container).await?;
            return Err(preparation_failed(error));
        }
        debug!(replica = %labels.replica, "assigned a sandbox");
        Ok(())
    }

    /// Makes the parent interpreter of a checked-out sandbox have `imports`.
    pub(super) async fn set_imports(
        &self,
        connection: &Connection,
        sandbox: &mut Sandbox,
        imports: Imports,
    ) -> Result<(), EngineError> {
        if !sandbox.is_countable {
            // Such a sandbox gets no parent. Recording the imports keeps the planner from asking again.
            sandbox.parent.imports = imports;
            return Ok(());
        }
        if !sandbox.parent.imports.includes(imports) {
            // The previous function's limits may be too low for importing.
            self.set_limits(connection, sandbox, None).await?;
        }
        self.prepare_parent(sandbox, imports)
            .await
            .map_err(preparation_failed)
    }

    /// Opens `pipe` as soon as the sandbox's watchdog reads it.
    pub(super) async fn wait_for_pipe(&self, sandbox: &Sandbox, pipe: &str) -> Result<File, EngineError> {
        let (folder, started) = (self.sandboxes.home.join(&sandbox.key), Instant::now());
        loop {
            if let Ok(pipe) = folder::open_pipe(&folder, pipe) {
                return Ok(pipe);
            }
            let has_exited =
                sandbox.is_countable && usage::tasks(&self.cgroups, &sandbox.container).unwrap_or(0) == 0;
            if has_exited || started.elapsed() > WATCHDOG_TIMEOUT {
                return Err(preparation_failed(io::Error::other(
                    "its watchdog is not waiting",
                )));
            }
            sleep((started.elapsed() / 8).max(Duration::from_millis(1))).await;
        }
    }

    fn assignment(&self, labels: &Labels, desired: &DesiredReplica) -> folder::Assignment {
        let (spec, owner) = (&desired.spec, FunctionVersion::of(desired));
        let mut origins = vec![(folder::SOURCE, owner.folder(&self.config.sources_dir))];
        if !spec.secrets.is_empty() {
            origins.push((folder::SECRETS, owner.folder(&self.config.secrets_dir)));
        }
        let host = format!("HOSTNAME={}", hostname(labels.replica, spec.name.name()));
        folder::Assignment {
            labels: create::labels(self.config.node, &self.config.bramble, labels, spec),
            origins,
            environment: [host]
                .into_iter()
                .chain(create::env(spec, spec.timeouts()))
                .collect(),
        }
    }
}
