//! Invocations that wait for a replica.

use std::time::Duration;

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

use crate::{name, that};

#[test]
fn a_function_that_cannot_run_reports_why_immediately() {
    let mut nodes = Nodes::set(2, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 2);
    let function = json!({
        "service": "large",
        "image": "bramble/env:latest",
        "requests": {"memory": "4Gi"},
    });
    nodes.change(0, "POST", "/system/functions", &function);
    for node in [0, 1] {
        let (visitor, called) = (nodes.visitor(node), nodes.now());
        let answer = nodes.answer(&visitor, "GET", "/function/large", &json!(null));
        let took = nodes.now() - called;
        assert!(took < Duration::from_secs(1), "{took:?}");
        let words = answer.text();
        assert!(
            answer.status == 503 && words.contains("cannot be placed") && words.contains("memory"),
            "{words}"
        );
        assert_eq!(answer.header("retry-after"), "30");
    }
}

#[test]
fn a_pinned_function_fails_fast_until_its_node_returns() {
    let mut nodes = Nodes::set(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let second = that(&nodes.wait_for_up(0, 2), "leader", false);
    let function = json!({
        "service": "env",
        "image": "bramble/env:latest",
        "constraints": [format!("kubernetes.io/hostname={}", name(&second))],
    });
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to answer", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });

    nodes.unplug(1);
    nodes.wait_for_up(0, 1);
    let (visitor, called) = (nodes.visitor(0), nodes.now());
    let answer = nodes.answer(&visitor, "GET", "/function/env", &json!(null));
    let took = nodes.now() - called;
    assert!(took < Duration::from_secs(1), "{took:?}");
    let words = answer.text();
    assert!(
        answer.status == 503 && words.contains(&format!("{}: unplugged", name(&second))),
        "{words}"
    );

    nodes.power_on(1);
    nodes.wait("the function to answer again", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
}
