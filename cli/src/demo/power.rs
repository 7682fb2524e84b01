//! The power plug of a virtual Pi: stops its containers when it is pulled, and removes them when the demo
//! stops.
//!
//! A real Pi's containers stop with it. Here they belong to the host's Docker Engine, so the demo stops them.
//! It touches only containers and networks that carry the node's label.

use anyhow::{Context, Result};
use api::NodeId;
use bollard::{Docker, query_parameters::KillContainerOptions};

use node::traces;

/// The host's Docker Engine, seen as the power supply of virtual Pis.
#[derive(Clone, Debug)]
pub(super) struct PowerStrip {
    docker: Option<Docker>,
}

impl PowerStrip {
    /// For nodes on the process engine: their replicas end with them.
    pub(super) fn without_docker() -> Self {
        Self { docker: None }
    }

    /// For nodes whose Docker Engine is reached at `socket`.
    pub(super) async fn with_docker(socket: Option<&str>) -> Result<Self> {
        let docker = agent::engine::docker::connect(socket)
            .await
            .context("failed to reach Docker")?;
        Ok(Self { docker: Some(docker) })
    }

    /// Stops all containers of `node` immediately, as a pulled plug does. They stay on its "card".
    pub(super) async fn cut(&self, node: NodeId) -> Result<()> {
        traces::forget_secrets(node);
        let Some(docker) = &self.docker else { return Ok(()) };
        for id in traces::containers(docker, node, false).await? {
            // The container may already have exited, which is just as good.
            _ = docker.kill_container(&id, None::<KillContainerOptions>).await;
        }
        Ok(())
    }

    /// Removes everything that `node` ever created: containers, network and secrets.
    pub(super) async fn clear(&self, node: NodeId) -> Result<()> {
        traces::forget_secrets(node);
        match &self.docker {
            Some(docker) => traces::remove(docker, node).await,
            None => Ok(()),
        }
    }
}
