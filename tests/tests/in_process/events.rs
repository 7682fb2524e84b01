//! Functions that are triggered by cluster events.

use std::time::Duration;

use serde_json::{Value, json};
use tests::in_process::Nodes;

use super::{find_node, queue::with_function};

const ENV: &str = "/api/v1/functions/openfaas-fn/env";

/// Returns the events of this type that replicas have received.
fn received(nodes: &Nodes, kind: &str) -> Vec<Value> {
    let mut calls = nodes.received();
    calls.retain(|call| call.headers.get("x-topic").is_some_and(|topic| topic == kind));
    for call in &calls {
        assert_eq!(call.headers["content-type"], "application/json");
        assert_eq!(call.headers["x-connector"], "event-connector");
        assert_eq!(call.headers["x-bramble-caller"], "trigger:event");
    }
    calls
        .iter()
        .map(|call| serde_json::from_str(&call.body).unwrap())
        .collect()
}

#[test]
fn leader_loss_triggers_a_subscribed_function_once() {
    let mut nodes = with_function(3);
    let subscribe =
        |events: &str| json!({"annotations": {"bramble.events": events, "bramble.auth": "required"}});
    let refused = nodes.request(0, "PATCH", ENV, &subscribe("node.lots"));
    assert_eq!(refused.status, 400);
    assert!(refused.text().contains("did you mean `node.lost`?"));
    nodes.change(0, "PATCH", ENV, &subscribe("*"));
    let up = nodes.wait("three voters", |nodes| {
        let up = nodes.up(0);
        (up.iter().filter(|node| node["votes"] == true).count() == 3).then_some(up)
    });
    let entry = find_node(&up, "leader", true);
    let leader = nodes.number(&entry);

    // Unplug the leader right after a deployment, so that it has almost no time to handle the deployment's event.
    nodes.change(
        leader,
        "POST",
        "/system/functions",
        &json!({"service": "bell", "image": "bramble/env"}),
    );
    nodes.unplug(leader);
    let lost = nodes.wait("the loss", |nodes| received(nodes, "node.lost").pop());
    assert_eq!(lost["node"], entry["name"]);
    let problem = nodes.wait("the problem", |nodes| received(nodes, "problem.began").pop());
    assert_eq!(problem["node"], entry["name"]);
    nodes.power_on(leader);
    nodes.wait("the return", |nodes| received(nodes, "node.returned").pop());
    nodes.wait("the new leader", |nodes| received(nodes, "leader.changed").pop());
    let deployed = nodes.wait("the deployment", |nodes| {
        received(nodes, "function.deployed").pop()
    });
    assert_eq!(deployed["function"], "bell.openfaas-fn");

    nodes.advance(Duration::from_secs(30));
    assert_eq!(received(&nodes, "node.lost"), [lost]);
    assert_eq!(
        received(&nodes, "problem.ended")[0]["problem"],
        problem["problem"]
    );
    assert!(received(&nodes, "node.joined").is_empty());
    let trigger = &nodes.request(0, "GET", ENV, &Value::Null).json()["trigger"];
    assert!(
        trigger["last"].is_string() && trigger["problem"].is_null(),
        "{trigger}"
    );
}
