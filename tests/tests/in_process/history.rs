//! Tests of the last hour's metrics history, which the portal shows as graphs.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use super::{env, find_node, name, running};

fn samples(nodes: &mut Nodes, node: usize, resource: &str) -> Vec<Value> {
    let response = nodes.request(node, "GET", &format!("/api/v1/{resource}/history"), &json!(null));
    let history = response.json();
    assert_eq!(history["every_seconds"], 10, "{history}");
    history["samples"].as_array().cloned().unwrap_or_default()
}

#[test]
fn metrics_history_is_recorded_for_functions_and_nodes() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let up = nodes.wait_for_up(0, 2);
    let leader = nodes.number(&find_node(&up, "leader", true));
    nodes.change(0, "POST", "/system/functions", &env(1));
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });
    let clients = nodes.clients(leader, "env", 1, Duration::from_millis(500));
    nodes.advance(Duration::from_secs(30));
    assert_eq!(clients.end().1, 0);
    let function = samples(&mut nodes, 1 - leader, "functions/openfaas-fn/env");
    let last = function.last().unwrap();
    let rate = last["rate"].as_f64().unwrap();
    assert!((1.5..=2.5).contains(&rate), "{last}");
    assert_eq!(
        (&last["ready"], &last["wanted"], &last["error_rate"]),
        (&json!(1), &json!(1), &json!(0.0))
    );
    assert!(last["median_ms"].is_u64() && last["p95_ms"].is_u64(), "{last}");

    let other = format!("nodes/{}", name(&find_node(&up, "leader", false)));
    let node_samples = samples(&mut nodes, leader, &other);
    assert!(node_samples.last().unwrap()["load"].is_f64(), "{node_samples:?}");
    nodes.unplug(1 - leader);
    nodes.advance(Duration::from_secs(30));
    assert_eq!(samples(&mut nodes, leader, &other).last(), Some(&Value::Null));
    for unknown in ["functions/openfaas-fn/none", "nodes/none"] {
        let path = format!("/api/v1/{unknown}/history");
        assert_eq!(nodes.request(leader, "GET", &path, &json!(null)).status, 404);
    }
}

#[test]
fn graphs_survive_two_changes_of_leader() {
    let mut nodes = running(3);
    nodes.change(0, "POST", "/system/functions", &env(3));
    for _ in 0..2 {
        nodes.wait("a call", |nodes| nodes.invoke(0, "env").then_some(()));
        nodes.advance(Duration::from_secs(60));
        let entry = find_node(&nodes.wait_for_up(0, 3), "leader", true);
        let leader = nodes.number(&entry);
        let graphs = [
            "functions/openfaas-fn/env".to_owned(),
            format!("nodes/{}", name(&entry)),
        ];
        let before = graphs
            .each_ref()
            .map(|resource| samples(&mut nodes, leader, resource));
        nodes.advance(Duration::from_secs(6));
        nodes.unplug(leader);
        nodes.advance(Duration::from_secs(12));
        nodes.power_on(leader);
        nodes.advance(Duration::from_secs(30));
        for (resource, before) in graphs.iter().zip(before) {
            let after = samples(&mut nodes, (leader + 1) % 3, resource);
            assert!(
                before.len() >= 5 && after.starts_with(&before),
                "{before:?} {after:?}"
            );
            assert!(
                after.len() > before.len() && after.last().unwrap().is_object(),
                "{after:?}"
            );
        }
    }
}
