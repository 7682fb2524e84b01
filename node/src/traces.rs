//! What a node leaves outside its folder: containers and networks in Docker, rules in the firewall, secrets and source code in
//! memory. Only what carries the node's label is touched.

use std::collections::HashMap;

use anyhow::{Context, Result};
use api::NodeId;
use bollard::{
    Docker,
    query_parameters::{
        ListContainersOptionsBuilder, ListNetworksOptionsBuilder, RemoveContainerOptionsBuilder,
    },
};

/// Removes all that `node` ever made in `docker`.
///
/// # Errors
/// Where Docker does not answer, or refuses.
pub async fn remove(docker: &Docker, node: NodeId) -> Result<()> {
    for id in containers(docker, node, true).await? {
        let options = RemoveContainerOptionsBuilder::new().force(true).v(true).build();
        docker
            .remove_container(&id, Some(options))
            .await
            .context("failed to remove a container")?;
    }
    let options = ListNetworksOptionsBuilder::new().filters(&of(node)).build();
    let networks = docker.list_networks(Some(options)).await;
    for network in networks.context("failed to list networks")? {
        if let Some(id) = network.id {
            docker
                .remove_network(&id)
                .await
                .context("failed to remove a network")?;
        }
    }
    agent::engine::docker::forget_rules(node).await;
    Ok(())
}

/// The containers of `node`: those that run, or `all`.
///
/// # Errors
/// Where Docker does not answer.
pub async fn containers(docker: &Docker, node: NodeId, all: bool) -> Result<Vec<String>> {
    let options = ListContainersOptionsBuilder::new()
        .all(all)
        .filters(&of(node))
        .build();
    let list = docker
        .list_containers(Some(options))
        .await
        .context("failed to list containers")?;
    Ok(list.into_iter().filter_map(|container| container.id).collect())
}

/// Removes the secrets and the source code of functions. What a Pi keeps in memory is gone with its power.
pub fn forget_secrets(node: NodeId) {
    let home = agent::files::secrets::home(node);
    if let Some(of_node) = home.parent() {
        // Mostly there is none.
        _ = std::fs::remove_dir_all(of_node);
    }
}

fn of(node: NodeId) -> HashMap<&'static str, Vec<String>> {
    HashMap::from([(
        "label",
        vec![format!("{}={node}", agent::engine::docker::NODE_LABEL)],
    )])
}
