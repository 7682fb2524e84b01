//! Stops a virtual Pi's containers when the Pi is unplugged, and removes them when the demo stops.
//!
//! A real Pi's containers stop when the Pi loses power. A virtual Pi's containers belong to the host's Docker Engine,
//! so the demo has to stop them. The demo touches only containers and networks that carry the node's label.

use agent::engine::docker::DockerHost;
use anyhow::{Context, Result};
use api::NodeId;
use node::traces;

/// Simulates power cuts for virtual Pis through the host's Docker Engine.
#[derive(Clone, Debug)]
pub(super) struct PowerStrip {
    docker: Option<DockerHost>,
}

impl PowerStrip {
    /// Creates a power strip for the process engine. There are no containers to stop, because the replicas exit when
    /// their node does.
    pub(super) fn without_docker() -> Self {
        Self { docker: None }
    }

    /// Creates a power strip for the Docker Engine at `socket`.
    pub(super) async fn with_docker(socket: Option<&str>) -> Result<Self> {
        let docker = DockerHost::connect(socket)
            .await
            .context("failed to reach Docker")?;
        Ok(Self { docker: Some(docker) })
    }

    /// Kills all containers of `node`, as a power cut would, without removing them.
    pub(super) async fn cut(&self, node: NodeId) -> Result<()> {
        traces::forget_secrets(node);
        let Some(docker) = &self.docker else { return Ok(()) };
        Ok(docker.kill_containers(node).await?)
    }

    /// Removes everything that `node` ever created: containers, network and secrets.
    pub(super) async fn clear(&self, node: NodeId) -> Result<()> {
        traces::forget_secrets(node);
        match &self.docker {
            Some(docker) => Ok(docker.remove_all(node).await?),
            None => Ok(()),
        }
    }
}
