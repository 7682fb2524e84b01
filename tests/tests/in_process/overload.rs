//! Behaviour when one function is overloaded.

use std::time::Duration;

use serde_json::json;

use crate::running;

#[test]
fn burst_of_calls_does_not_block_other_functions_or_the_api() {
    const BURST: usize = 150;
    let mut nodes = running(2);
    for service in ["slow", "quick"] {
        let function = json!({
            "service": service,
            "image": "bramble/env:latest",
            "labels": {"com.openfaas.scale.min": "2", "com.openfaas.scale.max": "2"},
        });
        nodes.change(0, "POST", "/system/functions", &function);
        nodes.wait("the function to respond", |nodes| {
            nodes.invoke(1, service).then_some(())
        });
    }

    let before = nodes.received().len();
    nodes.set_invocation_time(Duration::from_secs(3600));
    let clients = [0, 1].map(|node| nodes.clients(node, "slow", BURST, Duration::ZERO));
    nodes.wait("all calls to arrive", |nodes| {
        (nodes.received().len() - before == 2 * BURST).then_some(())
    });
    nodes.set_invocation_time(Duration::ZERO);
    for node in [0, 1] {
        let started = nodes.now();
        assert!(nodes.invoke(node, "quick"));
        nodes.change(node, "GET", "/system/functions", &json!(null));
        let change = json!({"serviceName": "quick", "replicas": 2});
        nodes.change(node, "POST", "/system/scale-function/quick", &change);
        let elapsed = nodes.now() - started;
        assert!(elapsed < Duration::from_secs(3), "{elapsed:?}");
    }
    assert_eq!(nodes.up(0).len(), 2, "no node was marked as down");
    drop(clients);
}
