//! Tests recovery after the node's Docker network is removed, for example by `docker network prune`.

use std::collections::HashMap;

use agent::engine::docker::labels;
use api::ReplicaId;
use bollard::{
    models::{Ipam, IpamConfig, Network, NetworkCreateRequest},
    query_parameters::ListNetworksOptionsBuilder,
};
use futures_util::future::join_all;

use crate::docker::world::{World, desired, start, with_docker};

async fn networks(world: &World) -> Vec<Network> {
    let label = format!("{}={}", labels::NODE, world.config.node);
    let filters = HashMap::from([("label", vec![label])]);
    let options = ListNetworksOptionsBuilder::default().filters(&filters).build();
    world.docker.list_networks(Some(options)).await.unwrap()
}

async fn prune(world: &World) {
    for network in networks(world).await {
        world.docker.remove_network(&network.id.unwrap()).await.unwrap();
    }
}

async fn start_several(world: &World) {
    let env = || desired("env", "bramble/env:latest", "");
    join_all((1..=3).map(|number| world.run(start(ReplicaId(number), env())))).await;
    for number in 1..=3 {
        world.ready(ReplicaId(number)).await;
    }
}

#[test]
fn concurrent_starts_recreate_a_removed_network_only_once() {
    with_docker(async |world| {
        prune(world).await;
        start_several(world).await;
        assert_eq!(networks(world).await.len(), 1);
    });
}

#[test]
fn replicas_start_despite_a_duplicate_docker_network() {
    with_docker(async |world| {
        let first = networks(world).await.remove(0);
        let second = NetworkCreateRequest {
            name: first.name.unwrap(),
            labels: first.labels,
            ..NetworkCreateRequest::default()
        };
        // Docker 25 and later refuse to create a duplicate network.
        _ = world.docker.create_network(second).await;
        start_several(world).await;
        assert_eq!(networks(world).await.len(), 1);
    });
}

#[test]
fn the_gateway_address_is_kept_when_the_network_is_recreated() {
    with_docker(async |world| {
        let first = networks(world).await.remove(0);
        prune(world).await;
        // Use an IP range that Docker does not assign automatically.
        let number = world
            .config
            .node
            .to_string()
            .bytes()
            .map(usize::from)
            .sum::<usize>()
            % 250;
        let gateway = format!("10.213.{number}.1");
        let addresses = IpamConfig {
            subnet: Some(format!("10.213.{number}.0/28")),
            gateway: Some(gateway.clone()),
            ..IpamConfig::default()
        };
        let own = NetworkCreateRequest {
            name: first.name.unwrap(),
            labels: first.labels,
            ipam: Some(Ipam {
                config: Some(vec![addresses]),
                ..Ipam::default()
            }),
            ..NetworkCreateRequest::default()
        };
        world.docker.create_network(own).await.unwrap();
        world.restart_agent().await;
        prune(world).await;
        start_several(world).await;
        let hosts = world
            .inspect(ReplicaId(1))
            .await
            .host_config
            .unwrap()
            .extra_hosts
            .unwrap();
        assert!(hosts.contains(&format!("gateway:{gateway}")), "{hosts:?}");
    });
}
