//! Lists, inspects, stops and removes this node's containers.

use std::{collections::HashMap, net::SocketAddr, pin::pin, time::Duration};

use api::{ReplicaId, access::namespaces::Egress, message};
use bollard::{
    Docker,
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::{
        KillContainerOptions, ListContainersOptionsBuilder, RemoveContainerOptionsBuilder,
        StopContainerOptionsBuilder,
    },
};
use tokio::time::timeout;
use tracing::warn;

use super::{
    Connection, DockerEngine, FUNCTION_PORT,
    client::{ignore_statuses, status},
    labels::{self, Labels},
    network, sandboxes, sleep,
};
use crate::engine::{EngineError, ObservedReplica, State};

pub(super) fn label<'a>(container: &'a ContainerSummary, name: &str) -> Option<&'a String> {
    container.labels.as_ref()?.get(name)
}

/// Whether the container has processes, even frozen ones.
pub(super) fn is_alive(container: &ContainerSummary) -> bool {
    matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED))
}

impl DockerEngine {
    /// Lists this node's containers, running or not, optionally only those of `replica`.
    pub(super) async fn containers(
        &self,
        docker: &Docker,
        replica: Option<ReplicaId>,
    ) -> Result<Vec<ContainerSummary>, EngineError> {
        let mut label_filters = vec![format!("{}={}", labels::NODE, self.config.node)];
        if let Some(replica) = replica {
            label_filters.push(format!("{}={}", labels::BRAMBLE, self.config.bramble));
            // A sandbox has no replica label in Docker.
            if !self.sandboxes.is_assigned(replica) {
                label_filters.push(format!("{}={replica}", labels::REPLICA));
            }
        }
        let filters = HashMap::from([("label".to_owned(), label_filters)]);
        let options = ListContainersOptionsBuilder::default()
            .all(true)
            .filters(&filters)
            .build();
        let version = self.listing.version();
        let mut containers = docker.list_containers(Some(options)).await.map_err(|error| {
            self.convert_error(
                message!("engine.list-containers", "failed to list the containers"),
                error,
            )
        })?;
        if replica.is_none() {
            self.cgroups.locate(docker, &containers).await;
            self.listing.set(version, &containers);
        }
        self.freezer.clear_cache();
        self.sandboxes.relabel(&mut containers);
        if let Some(replica) = replica.map(|replica| replica.to_string()) {
            containers.retain(|container| label(container, labels::REPLICA) == Some(&replica));
        }
        Ok(containers)
    }

    /// Lists this node's containers, using the cached container list if it is still valid.
    pub(super) async fn recent_containers(
        &self,
        docker: &Docker,
    ) -> Result<Vec<ContainerSummary>, EngineError> {
        let Some(listed) = self.listing.get() else {
            return self.containers(docker, None).await;
        };
        let mut containers = listed.to_vec();
        self.sandboxes.relabel(&mut containers);
        Ok(containers)
    }

    /// Lists the containers of `replica`. Skips the request to Docker if the cached container list shows none.
    pub(super) async fn containers_of(
        &self,
        docker: &Docker,
        replica: ReplicaId,
    ) -> Result<Vec<ContainerSummary>, EngineError> {
        let name = replica.to_string();
        let is_other = |container: &ContainerSummary| label(container, labels::REPLICA) != Some(&name);
        if !self.sandboxes.is_assigned(replica)
            && self.listing.get().is_some_and(|all| all.iter().all(is_other))
        {
            return Ok(Vec::new());
        }
        self.containers(docker, Some(replica)).await
    }

    /// Removes containers that carry this node's label but are not replicas of this bramble. They remain after a node
    /// moves to another bramble.
    pub(super) async fn remove_foreign_containers(&self, docker: &Docker) -> Result<(), EngineError> {
        let containers = self.containers(docker, None).await?;
        self.sandboxes.find_old(&containers);
        for container in containers {
            let labels = container.labels.unwrap_or_default();
            let is_sandbox = labels.contains_key(labels::SANDBOX)
                && labels.get(labels::BRAMBLE) == Some(&self.config.bramble);
            if !is_sandbox && Labels::read(&labels, &self.config.bramble).is_none() {
                let id = container.id.unwrap_or_default();
                warn!(
                    id,
                    "removing a container of this node that is not a replica of this bramble"
                );
                self.remove(docker, &id).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn remove(&self, docker: &Docker, id: &str) -> Result<(), EngineError> {
        let _change = self.listing.change();
        self.log_shares.detach(id);
        self.output.flush(id).await;
        // With cgroup v1, a frozen process cannot even be killed.
        _ = self.freezer.set(id, false).await;
        // This also removes the image's anonymous volumes.
        let options = RemoveContainerOptionsBuilder::default()
            .force(true)
            .v(true)
            .build();
        ignore_statuses(docker.remove_container(id, Some(options)).await, &[404, 409]).map_err(|error| {
            self.convert_error(
                message!("engine.remove-container", "failed to remove the container"),
                error,
            )
        })
    }

    pub(super) async fn stop(
        &self,
        connection: &Connection,
        replica: ReplicaId,
        grace: Duration,
    ) -> Result<(), EngineError> {
        self.frozen.lock().remove(&replica);
        if self.recycle(connection, replica).await? {
            return Ok(());
        }
        for container in self.containers_of(&connection.docker, replica).await? {
            if self.sandboxes.abandon(&container) {
                continue;
            }
            self.stop_container(connection, &container, grace).await?;
            self.remove(&connection.docker, container.id.as_deref().unwrap_or_default())
                .await?;
        }
        Ok(())
    }

    /// Stops a running or frozen container.
    pub(super) async fn stop_container(
        &self,
        connection: &Connection,
        container: &ContainerSummary,
        grace: Duration,
    ) -> Result<(), EngineError> {
        let id = container.id.as_deref().unwrap_or_default();
        let _change = self.listing.change();
        // A frozen process does not receive signals.
        _ = self.resume(connection, container).await;
        if is_alive(container) {
            let seconds = i32::try_from(grace.as_millis().div_ceil(1000)).unwrap_or(i32::MAX);
            let options = StopContainerOptionsBuilder::default().t(seconds).build();
            let docker = connection
                .docker
                .clone()
                .with_timeout(grace + Duration::from_secs(60));
            self.log_shares.detach(id);
            let mut stopping = pin!(docker.stop_container(id, Some(options)));
            let stopped = match timeout(grace, &mut stopping).await {
                Ok(stopped) => stopped,
                Err(_) => {
                    // Docker counts only whole seconds.
                    if grace.subsec_millis() > 0 {
                        _ = docker.kill_container(id, None::<KillContainerOptions>).await;
                    }
                    stopping.await
                }
            };
            self.log_shares.forget(id);
            ignore_statuses(stopped, &[404]).map_err(|error| {
                self.convert_error(
                    message!("engine.stop-container", "failed to stop the container"),
                    error,
                )
            })?;
        }
        Ok(())
    }

    /// Returns the replica that a container runs, or `None` if it is not a replica or is being removed.
    pub(super) async fn observe_replica(
        &self,
        connection: &Connection,
        container: &ContainerSummary,
    ) -> Result<Option<(ReplicaId, ObservedReplica)>, EngineError> {
        let empty = HashMap::new();
        let Some(labels) = Labels::read(container.labels.as_ref().unwrap_or(&empty), &self.config.bramble)
        else {
            return Ok(None);
        };
        let id = container.id.clone().unwrap_or_default();
        let address = self.address(container, &labels.egress);
        let tag = label(container, labels::TAG).map(String::as_str);
        let state = match (container.state, address) {
            (Some(Shown::RUNNING | Shown::STOPPING), Some(address)) if !self.freezer.was_frozen(&id) => {
                State::Running { address }
            }
            (Some(Shown::RUNNING | Shown::STOPPING | Shown::PAUSED), Some(address)) => {
                State::Frozen { address }
            }
            (Some(Shown::EXITED), _) if sleep::is_unloaded(container) => State::Unloaded,
            (Some(Shown::EXITED | Shown::DEAD), _) => {
                let ending = self.exits.get(connection, container, &self.kills).await;
                if ending.as_ref().err().and_then(status) == Some(404) {
                    // The container has been removed since it was listed.
                    return Ok(None);
                }
                let mut ending = ending.map_err(|error| {
                    self.convert_error(
                        message!("engine.inspect-container", "failed to inspect the container"),
                        error,
                    )
                })?;
                // If the limit is just the node-wide cap, do not report it as the function's memory limit.
                ending
                    .memory_limit
                    .take_if(|limit| Some(*limit) == connection.capabilities.memory);
                State::Exited(ending)
            }
            (Some(Shown::REMOVING), _) => return Ok(None),
            _ => State::Created,
        };
        let seen = ObservedReplica {
            function: labels.function,
            version: labels.version,
            generation: labels.generation,
            grace: labels.grace,
            implied_limit: labels.implied_limit,
            memory: labels.memory,
            egress: labels.egress,
            run: sandboxes::run_id(&id, tag),
            state,
        };
        Ok(Some((labels.replica, seen)))
    }

    pub(super) fn address(&self, container: &ContainerSummary, egress: &Egress) -> Option<SocketAddr> {
        let networks = container.network_settings.as_ref()?.networks.as_ref()?;
        let address = networks
            .get(&network::name(self.config.node, egress))?
            .ip_address
            .as_ref()?;
        Some(SocketAddr::new(address.parse().ok()?, FUNCTION_PORT))
    }
}
