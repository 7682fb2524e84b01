//! Invocations that wait for a replica.

use std::time::Duration;

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

use crate::{find_node, name, running};

#[test]
fn call_to_an_unschedulable_function_fails_fast_with_the_reason() {
    let mut nodes = running(2);
    let function = json!({
        "service": "large",
        "image": "bramble/env:latest",
        "requests": {"memory": "4Gi"},
    });
    nodes.change(0, "POST", "/system/functions", &function);
    for node in [0, 1] {
        let (visitor, started) = (nodes.visitor(node), nodes.now());
        let response = nodes.request_as(&visitor, "GET", "/function/large", &json!(null));
        let elapsed = nodes.now() - started;
        assert!(elapsed < Duration::from_secs(1), "{elapsed:?}");
        let text = response.text();
        assert!(
            response.status == 503 && text.contains("cannot be placed") && text.contains("memory"),
            "{text}"
        );
        assert_eq!(response.header("retry-after"), "30");
    }
}

#[test]
fn function_pinned_to_an_offline_node_fails_fast() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let second = find_node(&nodes.wait_for_up(0, 2), "leader", false);
    let function = json!({
        "service": "env",
        "image": "bramble/env:latest",
        "constraints": [format!("kubernetes.io/hostname={}", name(&second))],
    });
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });

    nodes.unplug(1);
    nodes.wait_for_up(0, 1);
    let (visitor, started) = (nodes.visitor(0), nodes.now());
    let response = nodes.request_as(&visitor, "GET", "/function/env", &json!(null));
    let elapsed = nodes.now() - started;
    assert!(elapsed < Duration::from_secs(1), "{elapsed:?}");
    let text = response.text();
    assert!(
        response.status == 503 && text.contains(&format!("{}: unplugged", name(&second))),
        "{text}"
    );

    nodes.power_on(1);
    nodes.wait("the function to respond again", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
}
