//! Freezes, stops and resumes the containers of idle replicas.

use api::{ReplicaId, access::namespaces::Egress, message};
use bollard::{
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::{RenameContainerOptionsBuilder, StartContainerOptions},
};

use super::{DockerEngine, Open, client::ignore_statuses};
use crate::engine::{EngineError, UNLOAD_GRACE};

/// The suffix of an unloaded container's name. It is the only way for a restarted agent to distinguish the container
/// from one that crashed.
const ASLEEP: &str = "-asleep";

/// Returns whether this stopped container was unloaded for being idle.
pub(super) fn is_unloaded(container: &ContainerSummary) -> bool {
    name(container).ends_with(ASLEEP)
}

pub(super) fn name(container: &ContainerSummary) -> &str {
    let names = container.names.as_deref().unwrap_or_default();
    // Docker prefixes names with a slash.
    names.first().map_or("", |name| name.trim_start_matches('/'))
}

impl DockerEngine {
    /// Freezes a replica through its control group, or through Docker if the group is inaccessible.
    pub(super) async fn freeze(&self, open: &Open, replica: ReplicaId) -> Result<(), EngineError> {
        for container in self.containers(&open.docker, Some(replica)).await? {
            if container.state == Some(Shown::RUNNING) {
                let id = container.id.unwrap_or_default();
                if self.freezer.set(&id, true).await.is_err() {
                    let _change = self.listing.change();
                    let paused = open.docker.pause_container(&id).await;
                    paused.map_err(|error| {
                        self.failed(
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

    /// Resumes a replica. If this engine froze it, this bypasses Docker, which may be slow or unavailable.
    pub(super) async fn thaw(
        &self,
        open: Result<Open, EngineError>,
        replica: ReplicaId,
    ) -> Result<(), EngineError> {
        let known = self.frozen.lock().remove(&replica);
        if let Some(id) = &known
            && self.freezer.set(id, false).await.is_ok()
        {
            return Ok(());
        }
        let open = open?;
        let _change = known.is_some().then(|| self.listing.change());
        if let Some(id) = &known
            && open.docker.unpause_container(id).await.is_ok()
        {
            return Ok(());
        }
        for container in self.containers_of(&open.docker, replica).await? {
            self.resume(&open, &container).await?;
        }
        Ok(())
    }

    /// Resumes a container, however it was frozen.
    pub(super) async fn resume(&self, open: &Open, container: &ContainerSummary) -> Result<(), EngineError> {
        let id = container.id.as_deref().unwrap_or_default();
        let what = message!("engine.resume-container", "failed to resume the container");
        if container.state == Some(Shown::PAUSED) {
            let _change = self.listing.change();
            // If only the control group were thawed, Docker would still consider the container paused.
            let resumed = open.docker.unpause_container(id).await;
            resumed.map_err(|error| self.failed(what, error))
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
    pub(super) async fn unload(&self, open: &Open, replica: ReplicaId) -> Result<(), EngineError> {
        self.sandboxes.forbid_recycling(replica);
        self.frozen.lock().remove(&replica);
        for container in self.containers(&open.docker, Some(replica)).await? {
            if matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED)) {
                // Renames first, so that the exit is not mistaken for a crash.
                self.rename(open, &container, true).await?;
                self.end(open, &container, UNLOAD_GRACE).await?;
            }
        }
        Ok(())
    }

    /// Starts the container of an unloaded replica again.
    pub(super) async fn load(
        &self,
        open: &Open,
        replica: ReplicaId,
        container: &ContainerSummary,
        egress: &Egress,
    ) -> Result<(), EngineError> {
        let _turn = self.turns.take(replica).await;
        if !egress.is_all() {
            self.ensure_network(&open.docker, egress).await?;
        }
        let id = container.id.as_deref().unwrap_or_default();
        let started = open
            .docker
            .start_container(id, None::<StartContainerOptions>)
            .await;
        ignore_statuses(started, &[304]).map_err(|error| {
            self.failed(
                message!("engine.restart-container", "failed to restart the container"),
                error,
            )
        })?;
        // The rename comes last, because a call is waiting for the start.
        self.rename(open, container, false).await
    }

    async fn rename(
        &self,
        open: &Open,
        container: &ContainerSummary,
        is_unloaded: bool,
    ) -> Result<(), EngineError> {
        let _change = self.listing.change();
        let present = name(container);
        let usual = present.strip_suffix(ASLEEP).unwrap_or(present);
        let new = format!("{usual}{}", if is_unloaded { ASLEEP } else { "" });
        if new == present {
            return Ok(());
        }
        let id = container.id.as_deref().unwrap_or_default();
        let options = RenameContainerOptionsBuilder::default().name(&new).build();
        let renamed = open.docker.rename_container(id, options).await;
        renamed.map_err(|error| {
            self.failed(
                message!("engine.rename-container", "failed to rename the container"),
                error,
            )
        })
    }
}
