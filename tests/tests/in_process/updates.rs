//! Tests function updates, graceful shutdowns and long-running calls under load.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{env, running};

/// Deploys a new version, and waits until it has replaced the old one. Asserts that a replica is ready at all times.
fn update(nodes: &mut Nodes, function: &Value) {
    nodes.change(0, "PUT", "/system/functions", function);
    nodes.wait("only the new version to run", |nodes| {
        let path = "/api/v1/functions/openfaas-fn/env";
        let status = nodes.request(0, "GET", path, &Value::Null).json();
        let placements = status["placements"].as_array().unwrap();
        assert!(
            placements.iter().any(|replica| replica["phase"] == "ready"),
            "{status}"
        );
        let is_new = |replica: &Value| replica["phase"] == "ready" && replica["version"] == status["version"];
        placements.iter().all(is_new).then_some(())
    });
}

#[test]
fn no_call_fails_during_an_update_when_only_one_replica_fits() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.set_available_memory(0, 900);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.wait_for_up(0, 1);
    let function = |image: &str, version: u32| {
        json!({
            "service": "env",
            "image": format!("bramble/{image}:latest"),
            "requests": {"memory": "600Mi"},
            "envVars": {"version": version.to_string()},
        })
    };
    nodes.change(0, "POST", "/system/functions", &function("env", 0));
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    let clients = nodes.clients(0, "env", 8, Duration::ZERO);
    for version in 1..4 {
        update(&mut nodes, &function("env", version));
    }
    update(&mut nodes, &function("figlet", 4));
    let (succeeded, failed) = clients.end();
    assert_eq!(failed, 0, "of {succeeded}");
    assert!(succeeded > 1000, "{succeeded}");
}

#[test]
fn no_invocation_fails_when_a_node_is_stopped_gracefully() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.wait_for_up(0, 2);
    nodes.change(0, "POST", "/system/functions", &env(2));
    nodes.wait("a replica on each", |nodes| {
        (nodes.replicas(0) == 1 && nodes.replicas(1) == 1 && nodes.invoke(0, "env")).then_some(())
    });
    nodes.set_invocation_time(Duration::from_millis(20));
    let clients = nodes.clients(0, "env", 8, Duration::ZERO);
    nodes.advance(Duration::from_secs(5));
    nodes.shut_down(1);
    nodes.advance(Duration::from_secs(5));
    let (succeeded, failed) = clients.end();
    assert_eq!(failed, 0, "of {succeeded}");
    assert!(succeeded > 1000, "{succeeded}");
}

#[test]
fn long_exec_timeout_extends_the_gateway_timeout() {
    let mut nodes = running(1);
    for (service, limit) in [("long", "100s"), ("usual", "10s")] {
        let function = json!({
            "service": service,
            "image": "bramble/env:latest",
            "envVars": {"exec_timeout": limit},
        });
        nodes.change(0, "POST", "/system/functions", &function);
        nodes.wait("the function to respond", |nodes| {
            nodes.invoke(0, service).then_some(())
        });
    }
    nodes.set_invocation_time(Duration::from_secs(80));
    let visitor = nodes.visitor(0);
    let calls = ["long", "usual"]
        .map(|service| nodes.send(&visitor, "POST", &format!("/function/{service}"), &Value::Null));
    let [long, usual] = calls.map(|call| nodes.wait_for_response(call).unwrap());
    assert_eq!((long.status.as_u16(), long.text().as_str()), (200, "hello"));
    assert_eq!(usual.status, 504);
    assert!(usual.text().contains("within 60 s"), "{}", usual.text());
}
