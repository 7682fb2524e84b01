//! The metrics that Prometheus scrapes.

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

use super::{env, name, that};

#[test]
fn call_metrics_are_per_node_and_cluster_metrics_come_from_the_leader() {
    let mut nodes = Nodes::set(2, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 2);
    nodes.change(0, "POST", "/system/functions", &env(2));
    nodes.wait("two replicas", |nodes| {
        (nodes.replicas(0) + nodes.replicas(1) == 2 && nodes.invoke(0, "env")).then_some(())
    });
    for _ in 0..3 {
        assert!(nodes.invoke(1, "env"));
    }
    let up = nodes.up(0);
    let leader = nodes.number(&that(&up, "leader", true));
    let (own, of_leader, of_other) = (nodes.metrics(1), nodes.metrics(leader), nodes.metrics(1 - leader));
    for line in [
        r#"gateway_function_invocation_started{function_name="env.openfaas-fn"} 3"#,
        r#"gateway_function_invocation_total{function_name="env.openfaas-fn",code="200"} 3"#,
        r#"gateway_functions_seconds_bucket{function_name="env.openfaas-fn",code="200",le="+Inf"} 3"#,
        r#"gateway_functions_seconds_count{function_name="env.openfaas-fn",code="200"} 3"#,
    ] {
        assert!(own.lines().any(|written| written == line), "{line}\n{own}");
    }
    let desired = r#"gateway_service_count{function_name="env.openfaas-fn"} 2"#;
    assert!(of_leader.contains(desired), "{of_leader}");
    assert!(!of_other.contains("gateway_service_count"), "{of_other}");

    for node in &up {
        let path = format!("/api/v1/nodes/{}/metrics", name(node));
        let through_api = nodes.ask(0, "GET", &path, &json!(null)).text();
        assert_eq!(
            through_api.contains(desired),
            node["leader"] == true,
            "{through_api}"
        );
        assert!(through_api.contains("gateway_function_invocation_started"));
    }

    let targets = nodes
        .ask(0, "GET", "/api/v1/metrics/targets", &json!(null))
        .json();
    let mut named: Vec<_> = targets
        .as_array()
        .unwrap()
        .iter()
        .map(|group| group["labels"]["instance"].clone())
        .collect();
    let mut all: Vec<_> = up.iter().map(|node| json!(name(node))).collect();
    named.sort_by_key(ToString::to_string);
    all.sort_by_key(ToString::to_string);
    assert_eq!(named, all);
    assert!(
        targets[0]["targets"][0].as_str().unwrap().ends_with(":8082"),
        "{targets}"
    );
}
