//! Nodes that are drained, rebooted and shut down.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{env, find_node, name};

/// Starts `count` nodes, including three voting controllers, with a replica of `env` on each node.
fn with_env(count: usize) -> Nodes {
    let mut nodes = Nodes::new(count, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("three voters", |nodes| {
        let up = nodes.up(0);
        let voters = up.iter().filter(|node| node["votes"] == true).count();
        ((voters, up.len()) == (3, count)).then_some(())
    });
    nodes.change(0, "POST", "/system/functions", &env(count));
    nodes.wait("a replica on each", |nodes| {
        (0..count)
            .all(|node| nodes.replicas(node) == 1 && nodes.invoke(node, "env"))
            .then_some(())
    });
    nodes
}

/// Requests a power action for the node `entry`, through the node `via`.
fn request_power(nodes: &mut Nodes, via: usize, entry: &Value, action: &str) {
    let path = format!("/api/v1/nodes/{}/power", name(entry));
    let response = nodes.request(via, "POST", &path, &json!({"action": action}));
    assert_eq!(response.status, 202, "{}", response.text());
}

#[test]
fn leader_shuts_down_without_failed_calls() {
    let mut nodes = with_env(3);
    let leader = find_node(&nodes.up(0), "leader", true);
    let (target, other) = (nodes.number(&leader), (nodes.number(&leader) + 1) % 3);
    let clients = nodes.clients(other, "env", 2, Duration::from_millis(100));
    request_power(&mut nodes, target, &leader, "shutdown");
    nodes.wait("the leader to shut down", |nodes| {
        (!nodes.is_on(target)).then_some(())
    });
    let scale = json!({"serviceName": "env", "replicas": 4});
    nodes.change(other, "POST", "/system/scale-function/env", &scale);
    nodes.advance(Duration::from_secs(10));
    let (succeeded, failed) = clients.end();
    assert!(
        succeeded > 100 && failed == 0,
        "{succeeded} succeeded, {failed} failed"
    );
    let all = nodes.list(other, "/api/v1/nodes");
    let entry = all.iter().find(|node| node["id"] == leader["id"]).unwrap();
    assert_eq!(
        (&entry["phase"], &entry["power"]),
        (&json!("down"), &json!("shutdown"))
    );

    nodes.power_on(target);
    nodes.wait_for_up(other, 3);
    nodes.advance(Duration::from_secs(10));
    assert!(nodes.is_on(target));
    let up = nodes.wait_for_up(other, 3);
    assert!(up.iter().all(|node| node["power"].is_null()), "{up:?}");

    request_power(&mut nodes, other, &leader, "reboot");
    nodes.wait_for_up(other, 2);
    nodes.wait_for_up(other, 3);
}

#[test]
fn cluster_shutdown_stops_the_leader_last() {
    let mut nodes = with_env(4);
    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let drained = find_node(&up, "controller", false);
    let path = format!("/api/v1/nodes/{}/drain", name(&drained));
    nodes.change(0, "POST", &path, &Value::Null);
    let drained = nodes.number(&drained);
    let replicas = |nodes: &Nodes| [0, 1, 2, 3].map(|node| nodes.replicas(node));
    nodes.wait("its replica to run elsewhere", |nodes| {
        let counts = replicas(nodes);
        (counts[drained] == 0 && counts.iter().sum::<usize>() == 4).then_some(())
    });
    let before = replicas(&nodes);

    let response = nodes.request(0, "POST", "/api/v1/power", &json!({"action": "shutdown"}));
    assert_eq!(response.status, 202, "{}", response.text());
    let powered = |nodes: &Nodes| (0..4).filter(|node| nodes.is_on(*node)).collect::<Vec<_>>();
    nodes.wait("the worker to shut down", |nodes| {
        (!nodes.is_on(drained)).then_some(())
    });
    assert_eq!(powered(&nodes).len(), 3, "the worker shuts down first");
    nodes.wait("all nodes to shut down", |nodes| {
        let powered = powered(nodes);
        assert!(
            powered.is_empty() || powered.contains(&leader),
            "{powered:?} are still on"
        );
        powered.is_empty().then_some(())
    });
    assert_eq!(replicas(&nodes), before, "nothing moved");

    nodes.power_on_all();
    nodes.wait("all to be up, and one still drained", |nodes| {
        let all = nodes.list(0, "/api/v1/nodes");
        let phases = all.iter().map(|node| node["phase"].as_str());
        let mut phases: Vec<_> = phases.flatten().collect();
        phases.sort_unstable();
        (phases == ["cordoned", "up", "up", "up"]).then_some(())
    });
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(drained, "env").then_some(())
    });
    nodes.advance(Duration::from_secs(20));
    assert_eq!(powered(&nodes).len(), 4, "they stay on");
    assert_eq!(replicas(&nodes), before);
}
