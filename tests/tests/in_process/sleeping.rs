//! Idle functions sleep, and calls wake them.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

#[test]
fn an_idle_function_freezes_then_scales_to_zero_and_calls_wake_it() {
    let mut nodes = Nodes::set(2, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 2);
    let labels = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.zero-duration": "2m"});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to answer", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    let frozen = |nodes: &Nodes| nodes.frozen(0) + nodes.frozen(1);
    let replicas = |nodes: &Nodes| nodes.replicas(0) + nodes.replicas(1);

    nodes.pass(Duration::from_secs(25));
    assert_eq!(frozen(&nodes), 0);
    nodes.pass(Duration::from_secs(15));
    assert_eq!(frozen(&nodes), 1);
    // Wake the replica through both its own node and the other node.
    for node in [0, 1] {
        let called = nodes.now();
        assert!(nodes.invoke(node, "env"));
        let took = nodes.now() - called;
        assert!(took < Duration::from_millis(100), "{took:?}");
        assert_eq!(frozen(&nodes), 0);
        nodes.pass(Duration::from_secs(40));
        assert_eq!(frozen(&nodes), 1, "it sleeps again");
    }

    nodes.pass(Duration::from_secs(90));
    assert_eq!(replicas(&nodes), 0);
    let status = nodes.ask(0, "GET", "/system/function/env", &json!(null)).json();
    assert_eq!(status["replicas"].as_u64().unwrap_or_default(), 0, "{status}");
    assert!(nodes.invoke(1, "env"));
    assert_eq!(replicas(&nodes), 1);
}

#[test]
fn a_node_that_stops_gracefully_leaves_no_replica_frozen() {
    let mut nodes = Nodes::set(1, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 1);
    let labels = json!({"com.openfaas.scale.zero": "true"});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to answer", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    nodes.wait("its replica to be frozen", |nodes| {
        (nodes.frozen(0) == 1).then_some(())
    });
    nodes.end(0);
    assert_eq!((nodes.frozen(0), nodes.replicas(0)), (0, 1));
}

#[test]
fn a_low_memory_node_stops_idle_replicas_and_accepts_no_new_ones() {
    let mut nodes = Nodes::set(2, KEY);
    (0..2).for_each(|node| nodes.leave_memory(node, 600));
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 2);
    let labels = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.zero-duration": "2h"});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to answer", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    let short = (0..2).find(|node| nodes.replicas(*node) == 1).unwrap();
    nodes.leave_memory(short, 50);
    nodes.pass(Duration::from_secs(15));
    assert_eq!(nodes.frozen(short), 1, "earlier than usual");
    nodes.pass(Duration::from_secs(25));
    assert_eq!((nodes.frozen(short), nodes.stopped(short)), (0, 1));

    let status = nodes.ask(0, "GET", "/system/function/env", &json!(null)).json();
    assert_eq!(status["availableReplicas"], 1, "{status}");
    // Wake the replica through both its own node and the other node.
    for node in [0, 1] {
        let called = nodes.now();
        assert!(nodes.invoke(node, "env"));
        let took = nodes.now() - called;
        assert!(took < Duration::from_secs(1), "{took:?}");
        assert_eq!(nodes.stopped(short), 0);
        nodes.pass(Duration::from_secs(40));
        assert_eq!(nodes.stopped(short), 1, "it sleeps again");
    }

    let other = json!({
        "service": "other",
        "image": "bramble/env:latest",
        "labels": {"com.openfaas.scale.min": "2"},
    });
    nodes.change(0, "POST", "/system/functions", &other);
    nodes.wait("both replicas", |nodes| {
        (nodes.replicas(1 - short) == 2).then_some(())
    });
    assert_eq!(nodes.replicas(short), 1);
    let warnings = |nodes: &mut Nodes| {
        let all = nodes.list(0, "/api/v1/nodes");
        let is_told = |node: &&Value| node["warnings"].to_string().contains("accepts no new replicas");
        all.iter().filter(is_told).count()
    };
    assert_eq!(warnings(&mut nodes), 1);

    nodes.leave_memory(short, 600);
    nodes.wait("it to have enough memory", |nodes| {
        (warnings(nodes) == 0).then_some(())
    });
    nodes.change(0, "POST", "/system/scale-function/other", &json!({"replicas": 3}));
    nodes.wait("the third replica", |nodes| {
        (nodes.replicas(short) == 2).then_some(())
    });
}

#[test]
fn functions_without_a_label_sleep_if_an_admin_enables_it() {
    let mut nodes = Nodes::set(1, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 1);
    let awake = json!({"com.openfaas.scale.zero": "false"});
    for (name, labels) in [("env", json!({})), ("awake", awake)] {
        let function = json!({"service": name, "image": "bramble/env:latest", "labels": labels});
        nodes.change(0, "POST", "/system/functions", &function);
        nodes.wait("the function to answer", |nodes| {
            nodes.invoke(0, name).then_some(())
        });
    }
    nodes.pass(Duration::from_secs(40));
    assert_eq!(nodes.frozen(0), 0);

    let refused = nodes.ask(0, "PUT", "/api/v1/sleep", &json!({"after_seconds": 0}));
    assert_eq!(refused.status, 400, "{}", refused.text());
    nodes.change(0, "PUT", "/api/v1/sleep", &json!({"after_seconds": 120}));
    nodes.pass(Duration::from_secs(40));
    assert_eq!((nodes.frozen(0), nodes.replicas(0)), (1, 2));
    nodes.wait("its replica to be removed", |nodes| {
        (nodes.replicas(0) == 1).then_some(())
    });
    assert!(nodes.invoke(0, "env"));

    nodes.change(0, "PUT", "/api/v1/sleep", &json!({}));
    nodes.pass(Duration::from_secs(40));
    assert_eq!((nodes.frozen(0), nodes.replicas(0)), (0, 2));
}
