//! Freezes, stops and resumes the containers of idle replicas.

use api::{ReplicaId, access::namespaces::Egress, message};
use bollard::{
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::{RenameContainerOptionsBuilder, StartContainerOptions},
};
use tokio::time::Instant;

use super::{Connection, DockerEngine};
use crate::engine::{EngineError, UNLOAD_GRACE};

/// The suffix added to a container's name when it is stopped for being idle. Without the suffix, a restarted agent
/// could not tell such a container from one that crashed.
const ASLEEP_SUFFIX: &str = "-asleep";

/// Returns whether this container was stopped for being idle.
pub(super) fn is_unloaded(container: &ContainerSummary) -> bool {
    name(container).ends_with(ASLEEP_SUFFIX)
}

fn name(container: &ContainerSummary) -> &str {
    let names = container.names.as_deref().unwrap_or_default();
    // Docker prefixes names with a slash.
    names.first().map_or("", |name| name.trim_start_matches('/'))
}

impl DockerEngine {
    /// Freezes a replica through its control group, or through Docker if the group is inaccessible.
    pub(super) async fn freeze(
        &self,
        connection: &Connection,
        replica: ReplicaId,
    ) -> Result<(), EngineError> {
        if let Some(id) = self.sandboxes.container_of(replica)
            && self.freezer.set(&id, true).await.is_ok()
        {
            self.frozen.lock().insert(replica, id);
            return Ok(());
        }
        for container in self.containers(&connection.docker, Some(replica)).await? {
            if container.state == Some(Shown::RUNNING) {
                let id = container.id.unwrap_or_default();
                if self.freezer.set(&id, true).await.is_err() {
                    let _change = self.listing.change();
                    let paused = connection.docker.pause_container(&id).await;
                    paused.map_err(|error| {
                        self.convert_error(
                            message!("engine.pause-container", "failed to pause the container"),
                            error,
                        )
                    })?;
                }
                let mut frozen = self.frozen.lock();
                frozen.insert(replica, id);
            }
        }
        Ok(())
    }

    /// Resumes a replica. A replica that this engine froze is resumed directly through its control group, because
    /// Docker may be slow or unavailable.
    pub(super) async fn thaw(
        &self,
        connection: Result<Connection, EngineError>,
        replica: ReplicaId,
    ) -> Result<(), EngineError> {
        let cached_id = self.frozen.lock().remove(&replica);
        if let Some(id) = &cached_id
            && self.freezer.set(id, false).await.is_ok()
        {
            return Ok(());
        }
        let connection = connection?;
        let _change = cached_id.is_some().then(|| self.listing.change());
        if let Some(id) = &cached_id
            && connection.docker.unpause_container(id).await.is_ok()
        {
            return Ok(());
        }
        for container in self.containers_of(&connection.docker, replica).await? {
            self.resume(&connection, &container).await?;
        }
        Ok(())
    }

    /// Resumes a container, whether it was paused by Docker or frozen through its control group.
    pub(super) async fn resume(
        &self,
        connection: &Connection,
        container: &ContainerSummary,
    ) -> Result<(), EngineError> {
        let id = container.id.as_deref().unwrap_or_default();
        let what = message!("engine.resume-container", "failed to resume the container");
        if container.state == Some(Shown::PAUSED) {
            let _change = self.listing.change();
            // If only the control group were thawed, Docker would still consider the container paused.
            let resumed = connection.docker.unpause_container(id).await;
            resumed.map_err(|error| self.convert_error(what, error))
        } else if self.freezer.is_frozen(id) {
            let resumed = self.freezer.set(id, false).await;
            resumed.map_err(|error| EngineError::Failed {
                what,
                source: Box::new(error),
            })
        } else {
            Ok(())
        }
    }

    /// Stops a replica's container without removing it.
    pub(super) async fn unload(
        &self,
        connection: &Connection,
        replica: ReplicaId,
    ) -> Result<(), EngineError> {
        self.sandboxes.forbid_recycling(replica);
        self.frozen.lock().remove(&replica);
        for container in self.containers(&connection.docker, Some(replica)).await? {
            if matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED)) {
                // Renames first, so that the exit is not mistaken for a crash.
                self.rename(connection, &container, true).await?;
                self.stop_container(connection, &container, UNLOAD_GRACE).await?;
            }
        }
        Ok(())
    }

    /// Restarts the container of a replica that was stopped for being idle.
    pub(super) async fn load(
        &self,
        connection: &Connection,
        replica: ReplicaId,
        container: &ContainerSummary,
        egress: &Egress,
    ) -> Result<(), EngineError> {
        let image = container.image_id.as_deref().unwrap_or_default();
        self.config
            .image_store
            .damage
            .admit(&connection.docker, image)
            .await?;
        let _permit = self.start_queue.acquire(Some(replica)).await;
        if !egress.is_all() {
            self.ensure_network(&connection.docker, egress).await?;
        }
        let id = container.id.as_deref().unwrap_or_default();
        let began = Instant::now();
        let started = connection
            .docker
            .start_container(id, None::<StartContainerOptions>)
            .await;
        started.map_err(|error| {
            self.convert_error(
                message!("engine.restart-container", "failed to restart the container"),
                error,
            )
        })?;
        self.start_queue.record_started(began);
        self.peaks.begin(id);
        self.output.resume(id);
        // Rename the container only after starting it, so that the waiting call is not delayed.
        self.rename(connection, container, false).await
    }

    async fn rename(
        &self,
        connection: &Connection,
        container: &ContainerSummary,
        is_unloaded: bool,
    ) -> Result<(), EngineError> {
        let _change = self.listing.change();
        let current = name(container);
        let base_name = current.strip_suffix(ASLEEP_SUFFIX).unwrap_or(current);
        let new_name = format!("{base_name}{}", if is_unloaded { ASLEEP_SUFFIX } else { "" });
        if new_name == current {
            return Ok(());
        }
        let id = container.id.as_deref().unwrap_or_default();
        let options = RenameContainerOptionsBuilder::default().name(&new_name).build();
        let renamed = connection.docker.rename_container(id, options).await;
        renamed.map_err(|error| {
            self.convert_error(
                message!("engine.rename-container", "failed to rename the container"),
                error,
            )
        })
    }
}
