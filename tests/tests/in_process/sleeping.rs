//! Idle functions sleep, and calls wake them.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::running;

#[test]
fn idle_function_sleeps_until_it_is_called() {
    let mut nodes = running(2);
    let labels = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.zero-duration": "2m"});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    let frozen = |nodes: &Nodes| nodes.frozen(0) + nodes.frozen(1);
    let replicas = |nodes: &Nodes| nodes.replicas(0) + nodes.replicas(1);

    nodes.advance(Duration::from_secs(25));
    assert_eq!(frozen(&nodes), 0);
    nodes.advance(Duration::from_secs(15));
    assert_eq!(frozen(&nodes), 1);
    // Wake the replica twice: with a call to the node that hosts it, and with a call to the other node.
    for node in [0, 1] {
        let started = nodes.now();
        assert!(nodes.invoke(node, "env"));
        let elapsed = nodes.now() - started;
        assert!(elapsed < Duration::from_millis(100), "{elapsed:?}");
        assert_eq!(frozen(&nodes), 0);
        nodes.advance(Duration::from_secs(40));
        assert_eq!(frozen(&nodes), 1, "it sleeps again");
    }

    nodes.advance(Duration::from_secs(90));
    assert_eq!(replicas(&nodes), 0);
    let status = nodes
        .request(0, "GET", "/system/function/env", &json!(null))
        .json();
    assert_eq!(status["replicas"].as_u64().unwrap_or_default(), 0, "{status}");
    assert!(nodes.invoke(1, "env"));
    assert_eq!(replicas(&nodes), 1);
}

#[test]
fn graceful_shutdown_unfreezes_replicas() {
    let mut nodes = running(1);
    let labels = json!({"com.openfaas.scale.zero": "true"});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    nodes.wait("its replica to be frozen", |nodes| {
        (nodes.frozen(0) == 1).then_some(())
    });
    nodes.shut_down(0);
    assert_eq!((nodes.frozen(0), nodes.replicas(0)), (0, 1));
}

#[test]
fn a_low_memory_node_stops_idle_replicas_and_accepts_no_new_ones() {
    let mut nodes = Nodes::new(2, KEY);
    (0..2).for_each(|node| nodes.set_available_memory(node, 600));
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 2);
    let labels = json!({"com.openfaas.scale.zero": "true", "com.openfaas.scale.zero-duration": "2h"});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    let low_node = (0..2).find(|node| nodes.replicas(*node) == 1).unwrap();
    nodes.set_available_memory(low_node, 50);
    nodes.advance(Duration::from_secs(15));
    assert_eq!(nodes.stopped(low_node), 0, "the replica was used recently");
    nodes.advance(Duration::from_secs(25));
    assert_eq!((nodes.frozen(low_node), nodes.stopped(low_node)), (0, 1));

    let status = nodes
        .request(0, "GET", "/system/function/env", &json!(null))
        .json();
    assert_eq!(status["availableReplicas"], 1, "{status}");
    // Wake the replica twice: with a call to the node that hosts it, and with a call to the other node.
    for node in [0, 1] {
        let started = nodes.now();
        assert!(nodes.invoke(node, "env"));
        let elapsed = nodes.now() - started;
        assert!(elapsed < Duration::from_secs(1), "{elapsed:?}");
        assert_eq!(nodes.stopped(low_node), 0);
        nodes.advance(Duration::from_secs(40));
        assert_eq!(nodes.stopped(low_node), 1, "it sleeps again");
    }

    let other = json!({
        "service": "other",
        "image": "bramble/env:latest",
        "labels": {"com.openfaas.scale.min": "2"},
    });
    nodes.change(0, "POST", "/system/functions", &other);
    nodes.wait("both replicas", |nodes| {
        (nodes.replicas(1 - low_node) == 2).then_some(())
    });
    assert_eq!(nodes.replicas(low_node), 1);
    let warnings = |nodes: &mut Nodes| {
        let all = nodes.list(0, "/api/v1/nodes");
        let has_warning = |node: &&Value| node["warnings"].to_string().contains("accepts no new replicas");
        all.iter().filter(has_warning).count()
    };
    assert_eq!(warnings(&mut nodes), 1);

    nodes.set_available_memory(low_node, 600);
    nodes.wait("the memory warning to clear", |nodes| {
        (warnings(nodes) == 0).then_some(())
    });
    nodes.change(0, "POST", "/system/scale-function/other", &json!({"replicas": 3}));
    nodes.wait("the third replica", |nodes| {
        (nodes.replicas(low_node) == 2).then_some(())
    });
}

#[test]
fn default_sleep_setting_applies_to_functions_without_a_label() {
    let mut nodes = running(1);
    let awake = json!({"com.openfaas.scale.zero": "false"});
    for (name, labels) in [("env", json!({})), ("awake", awake)] {
        let function = json!({"service": name, "image": "bramble/env:latest", "labels": labels});
        nodes.change(0, "POST", "/system/functions", &function);
        nodes.wait("the function to respond", |nodes| {
            nodes.invoke(0, name).then_some(())
        });
    }
    nodes.advance(Duration::from_secs(40));
    assert_eq!(nodes.frozen(0), 0);

    let refused = nodes.request(0, "PUT", "/api/v1/sleep", &json!({"after_seconds": 0}));
    assert_eq!(refused.status, 400, "{}", refused.text());
    nodes.change(0, "PUT", "/api/v1/sleep", &json!({"after_seconds": 120}));
    nodes.advance(Duration::from_secs(40));
    assert_eq!((nodes.frozen(0), nodes.replicas(0)), (1, 2));
    nodes.wait("its replica to be removed", |nodes| {
        (nodes.replicas(0) == 1).then_some(())
    });
    assert!(nodes.invoke(0, "env"));

    nodes.change(0, "PUT", "/api/v1/sleep", &json!({}));
    nodes.advance(Duration::from_secs(40));
    assert_eq!((nodes.frozen(0), nodes.replicas(0)), (0, 2));
}

#[test]
fn idle_functions_make_way_within_their_quota() {
    let mut nodes = running(1);
    nodes.change(0, "POST", "/system/namespace/", &json!({"name": "lab"}));
    nodes.change(
        0,
        "PUT",
        "/api/v1/namespaces/lab",
        &json!({"quota": {"replicas": 2}}),
    );
    let labels = json!({"com.openfaas.scale.zero": "true"});
    for name in ["a", "b", "c"] {
        let function = json!({"service": name, "namespace": "lab", "image": "bramble/env", "labels": labels});
        nodes.change(0, "POST", "/system/functions", &function);
    }
    for name in ["a.lab", "b.lab", "c.lab"].repeat(3) {
        assert!(nodes.invoke(0, name), "{name}");
    }
    nodes.wait("the quota to hold", |nodes| {
        (nodes.replicas(0) == 2).then_some(())
    });
}
