//! Assigns sandboxes to replicas.

use std::{collections::HashMap, fs::File, io};

use api::{FunctionName, functions::sandboxes::SandboxKind, leader::sync::DesiredReplica};
use tokio::{task::spawn_blocking, time::Instant};
use tracing::{debug, warn};

use super::{Occupant, Sandbox, Vacant, folder, pool::folder_failed, random_key};
use crate::engine::{
    EngineError,
    docker::{
        Connection, DockerEngine, create,
        labels::{EARLIER_CPU_TIME, Labels, TAG},
        usage,
    },
    hostname, sandbox_kind,
};

impl DockerEngine {
    /// Starts a replica in a vacant sandbox. Returns `false` if none is available.
    pub(in crate::engine::docker) async fn start_in_sandbox(
        &self,
        connection: &Connection,
        labels: &Labels,
        desired: &DesiredReplica,
    ) -> Result<bool, EngineError> {
        let is_urgent = self.start_queue.is_urgent(labels.replica);
        let namespace = desired.spec.name.namespace();
        let Some(kind) = sandbox_kind(desired)
            .filter(|kind| self.sandboxes.lock().is_available(kind, namespace, is_urgent))
        else {
            return Ok(false);
        };
        self.confirm_rules(&kind.egress).await?;
        let mut assignment = self.assignment(labels, desired);
        let Some((sandbox, pipe)) = self.take(&kind, &desired.spec.name, is_urgent, &mut assignment.labels)
        else {
            return Ok(false);
        };
        let tag = assignment.labels.get(TAG).map(String::as_str);
        self.output
            .add(&connection.docker, &sandbox.container, labels, tag);
        let home = self.sandboxes.home.clone();
        let assigned = spawn_blocking(move || {
            let _starts_when_closed = pipe;
            folder::assign(&home, &sandbox.key, &assignment)
        });
        if let Err(error) = assigned.await.map_err(io::Error::other).flatten() {
            warn!(%error, replica = %labels.replica, "failed to assign a sandbox");
            self.remove(&connection.docker, &sandbox.container).await?;
            return Ok(false);
        }
        debug!(replica = %labels.replica, "assigned a sandbox");
        self.sandboxes.lock().changed_at = Some(Instant::now());
        Ok(true)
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
        let (key, assignment) = (random_key(), self.assignment(labels, desired));
        let _claim = self
            .sandboxes
            .claim(&mut self.sandboxes.lock(), &key, labels.replica);
        let body = self.prepare_sandbox(connection, &kind, &key).await?;
        let occupant = Occupant {
            is_new: true,
            ..Occupant::new(assignment.labels.clone(), None)
        };
        self.sandboxes.lock().assigned.insert(key.clone(), occupant);
        // Name the container after the sandbox key, because the replica's previous sandbox may still have the replica's
        // name.
        let (home, name) = (self.sandboxes.home.clone(), self.sandbox_name(&key));
        let assigned = spawn_blocking(move || folder::assign(&home, &key, &assignment));
        assigned
            .await
            .map_err(io::Error::other)
            .flatten()
            .map_err(folder_failed)?;
        self.launch(connection, &name, body, Some(desired)).await?;
        Ok(true)
    }

    fn assignment(&self, labels: &Labels, desired: &DesiredReplica) -> folder::Assignment {
        let (spec, name) = (&desired.spec, desired.spec.name.to_string());
        let mut origins = vec![(folder::SOURCE, self.config.sources_dir.join(&name))];
        if !spec.secrets.is_empty() {
            origins.push((folder::SECRETS, self.config.secrets_dir.join(&name)));
        }
        let host = format!("HOSTNAME={}", hostname(labels.replica, spec.name.name()));
        folder::Assignment {
            labels: create::labels(self.config.node, &self.config.bramble, labels, spec),
            origins,
            environment: [host].into_iter().chain(create::env(spec)).collect(),
        }
    }

    /// Takes a vacant sandbox, preferably a recycled one, and returns it with its open control pipe. Adds the sandbox's
    /// details to `labels`.
    fn take(
        &self,
        kind: &SandboxKind,
        function: &FunctionName,
        is_urgent: bool,
        labels: &mut HashMap<String, String>,
    ) -> Option<(Sandbox, File)> {
        let mut inventory = self.sandboxes.lock();
        if !inventory.is_available(kind, function.namespace(), is_urgent) {
            return None;
        }
        let open = |index: usize| {
            let folder = self.sandboxes.home.join(&inventory.vacant[index].sandbox.key);
            Some((index, folder::open_pipe(&folder, folder::START).ok()?))
        };
        let recycled = inventory.suitable(kind, Some(function.namespace()));
        let (index, pipe) = recycled.chain(inventory.suitable(kind, None)).find_map(open)?;
        let Vacant { sandbox, used } = inventory.vacant.remove(index);
        let (function, container) = (function.clone(), sandbox.container.clone());
        inventory.is_named &= used.is_some();
        // Register the function's address now, because the function may use the key-value store before the containers
        // are next listed.
        if used.is_some() {
            let earlier = usage::of(&self.cgroups, &container).unwrap_or_default().cpu_time;
            labels.insert(EARLIER_CPU_TIME.to_owned(), earlier.as_micros().to_string());
            labels.insert(TAG.to_owned(), random_key());
            self.callers
                .set_occupant(sandbox.address, Some(function), container);
        } else {
            self.callers.add(sandbox.address, function, container);
        }
        let occupant = Occupant::new(labels.clone(), Some(sandbox.clone()));
        inventory.assigned.insert(sandbox.key.clone(), occupant);
        self.sandboxes.changed.notify_one();
        Some((sandbox, pipe))
    }
}
