//! Tests autoscaling with the loops of function calls that pupils run in class.

use std::time::Duration;

use serde_json::json;
use tests::in_process::Nodes;

use crate::running;

/// Starts four nodes, and deploys a function without scaling labels. Each call takes `call_ms` milliseconds.
fn four_with_function(call_ms: u64) -> Nodes {
    let mut nodes = running(4);
    let function = json!({"service": "env", "image": "bramble/env:latest"});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    nodes.set_invocation_time(Duration::from_millis(call_ms));
    nodes
}

fn replicas(nodes: &Nodes) -> Vec<usize> {
    (0..4).map(|node| nodes.replicas(node)).collect()
}

/// Asserts that the load scales the function to at least four replicas on three nodes within 15 s, and that one replica
/// remains within a minute after the load stops.
fn assert_scales_up_and_down(call_ms: u64, count: usize, pause_ms: u64) {
    let mut nodes = four_with_function(call_ms);
    let (clients, started) = (
        nodes.clients(1, "env", count, Duration::from_millis(pause_ms)),
        nodes.now(),
    );
    // One node may start all its replicas before the others have received their assignments.
    let per_node = nodes.wait("four replicas on three nodes", |nodes| {
        let replicas = replicas(nodes);
        let used = replicas.iter().filter(|replicas| **replicas > 0).count();
        (replicas.iter().sum::<usize>() >= 4 && used >= 3).then_some(replicas)
    });
    let elapsed = nodes.now() - started;
    println!("{per_node:?} after {elapsed:?}");
    assert!(elapsed <= Duration::from_secs(15), "{elapsed:?}");
    nodes.advance(Duration::from_secs(10));

    let (succeeded, failed) = clients.end();
    assert!(
        succeeded > 100 && failed == 0,
        "{succeeded} succeeded, {failed} failed"
    );
    nodes.advance(Duration::from_secs(60));
    assert_eq!(replicas(&nodes).iter().sum::<usize>(), 1);
}

#[test]
fn fast_sequential_calls_scale_up() {
    assert_scales_up_and_down(5, 1, 10);
}

#[test]
fn one_second_calls_every_100_ms_scale_up() {
    assert_scales_up_and_down(1000, 11, 100);
}

#[test]
fn a_burst_of_three_hundred_calls_scales_up() {
    assert_scales_up_and_down(1000, 300, 3_600_000);
}

#[test]
fn queued_calls_scale_up_when_the_scale_type_is_queue() {
    let mut nodes = four_with_function(1000);
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": {
        "com.openfaas.scale.type": "queue",
        "com.openfaas.scale.target": "10",
        "com.openfaas.scale.target-proportion": "1",
    }});
    nodes.change(0, "PUT", "/system/functions", &function);
    for number in 0..60 {
        nodes.change(0, "POST", "/async-function/env", &json!(number));
    }
    nodes.wait("four replicas", |nodes| {
        (replicas(nodes).iter().sum::<usize>() >= 4).then_some(())
    });
}

#[test]
fn infrequent_calls_need_only_one_replica() {
    let mut nodes = four_with_function(300);
    let clients = nodes.clients(2, "env", 1, Duration::from_millis(300));
    nodes.advance(Duration::from_secs(30));
    assert_eq!(replicas(&nodes).iter().sum::<usize>(), 1);
    assert_eq!(clients.end().1, 0);
}
