//! Nodes that are drained, rebooted and shut down.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{env, name, that};

/// Starts `count` nodes, three of which vote, with a replica of `env` on each.
fn with_env(count: usize) -> Nodes {
    let mut nodes = Nodes::set(count, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("three that vote", |nodes| {
        let up = nodes.up(0);
        let vote = up.iter().filter(|node| node["votes"] == true).count();
        ((vote, up.len()) == (3, count)).then_some(())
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
fn order(nodes: &mut Nodes, asked: usize, entry: &Value, action: &str) {
    let path = format!("/api/v1/nodes/{}/power", name(entry));
    let answer = nodes.ask(asked, "POST", &path, &json!({"action": action}));
    assert_eq!(answer.status, 202, "{}", answer.text());
}

#[test]
fn leader_hands_over_before_shutdown_and_stays_up_once_restarted() {
    let mut nodes = with_env(3);
    let leader = that(&nodes.up(0), "leader", true);
    let (off, other) = (nodes.number(&leader), (nodes.number(&leader) + 1) % 3);
    let clients = nodes.clients(other, "env", 2, Duration::from_millis(100));
    order(&mut nodes, off, &leader, "shutdown");
    nodes.wait("it to be off", |nodes| (!nodes.is_on(off)).then_some(()));
    let scale = json!({"serviceName": "env", "replicas": 4});
    nodes.change(other, "POST", "/system/scale-function/env", &scale);
    nodes.pass(Duration::from_secs(10));
    let (answered, failed) = clients.end();
    assert!(
        answered > 100 && failed == 0,
        "{answered} answered, {failed} failed"
    );
    let all = nodes.list(other, "/api/v1/nodes");
    let told = all.iter().find(|node| node["id"] == leader["id"]).unwrap();
    assert_eq!(
        (&told["phase"], &told["power"]),
        (&json!("down"), &json!("shutdown"))
    );

    nodes.power_on(off);
    nodes.wait_for_up(other, 3);
    nodes.pass(Duration::from_secs(10));
    assert!(nodes.is_on(off));
    let back = nodes.wait_for_up(other, 3);
    assert!(back.iter().all(|node| node["power"].is_null()), "{back:?}");

    order(&mut nodes, other, &leader, "reboot");
    nodes.wait_for_up(other, 2);
    nodes.wait_for_up(other, 3);
}

#[test]
fn cluster_shutdown_stops_the_leader_last_and_preserves_placements() {
    let mut nodes = with_env(4);
    let up = nodes.up(0);
    let leader = nodes.number(&that(&up, "leader", true));
    let drained = that(&up, "controller", false);
    let path = format!("/api/v1/nodes/{}/drain", name(&drained));
    nodes.change(0, "POST", &path, &Value::Null);
    let drained = nodes.number(&drained);
    let replicas = |nodes: &Nodes| [0, 1, 2, 3].map(|node| nodes.replicas(node));
    nodes.wait("its replica to run elsewhere", |nodes| {
        let now = replicas(nodes);
        (now[drained] == 0 && now.iter().sum::<usize>() == 4).then_some(())
    });
    let before = replicas(&nodes);

    let answer = nodes.ask(0, "POST", "/api/v1/power", &json!({"action": "shutdown"}));
    assert_eq!(answer.status, 202, "{}", answer.text());
    let on = |nodes: &Nodes| (0..4).filter(|node| nodes.is_on(*node)).collect::<Vec<_>>();
    nodes.wait("the one without a controller to go", |nodes| {
        (!nodes.is_on(drained)).then_some(())
    });
    assert_eq!(on(&nodes).len(), 3, "it went first");
    nodes.wait("all to go", |nodes| {
        let on = on(nodes);
        assert!(on.is_empty() || on.contains(&leader), "{on:?} are still on");
        on.is_empty().then_some(())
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
    nodes.wait("the function to answer", |nodes| {
        nodes.invoke(drained, "env").then_some(())
    });
    nodes.pass(Duration::from_secs(20));
    assert_eq!(on(&nodes).len(), 4, "they stay on");
    assert_eq!(replicas(&nodes), before);
}
