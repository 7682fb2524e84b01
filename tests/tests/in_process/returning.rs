//! A node that returns after an outage.

use std::time::Duration;

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

#[test]
fn a_returning_node_gets_replicas_without_failed_calls() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.wait_for_up(0, 2);
    let function = json!({
        "service": "env",
        "image": "bramble/env:latest",
        "labels": {"com.openfaas.scale.min": "4", "com.openfaas.scale.max": "4"},
    });
    nodes.change(0, "POST", "/system/functions", &function);
    let replicas = |nodes: &Nodes| (nodes.replicas(0), nodes.replicas(1));
    nodes.wait("two replicas on each", |nodes| {
        (replicas(nodes) == (2, 2)).then_some(())
    });
    nodes.unplug(1);
    nodes.wait("all replicas on the remaining node", |nodes| {
        (nodes.replicas(0) == 4 && nodes.invoke(0, "env")).then_some(())
    });
    nodes.advance(Duration::from_secs(5));

    let clients = nodes.clients(0, "env", 2, Duration::from_millis(200));
    nodes.power_on(1);
    nodes.wait("two replicas on each again", |nodes| {
        (replicas(nodes) == (2, 2)).then_some(())
    });
    nodes.advance(Duration::from_secs(90));
    assert_eq!(replicas(&nodes), (2, 2), "the placement is stable");
    let (succeeded, failed) = clients.end();
    assert!(
        succeeded > 500 && failed == 0,
        "{succeeded} succeeded, {failed} failed"
    );
}
