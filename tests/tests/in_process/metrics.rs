//! The metrics that Prometheus scrapes.

use serde_json::json;

use super::{env, find_node, name, running};

#[test]
fn nodes_export_call_metrics_and_the_leader_adds_cluster_metrics() {
    let mut nodes = running(2);
    nodes.change(0, "POST", "/system/functions", &env(2));
    nodes.wait("two replicas", |nodes| {
        (nodes.replicas(0) + nodes.replicas(1) == 2 && nodes.invoke(0, "env")).then_some(())
    });
    for _ in 0..3 {
        assert!(nodes.invoke(1, "env"));
    }
    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let (node_metrics, leader_metrics, follower_metrics) =
        (nodes.metrics(1), nodes.metrics(leader), nodes.metrics(1 - leader));
    for line in [
        r#"gateway_function_invocation_started{function_name="env.openfaas-fn"} 3"#,
        r#"gateway_function_invocation_total{function_name="env.openfaas-fn",code="200"} 3"#,
        r#"gateway_functions_seconds_bucket{function_name="env.openfaas-fn",code="200",le="+Inf"} 3"#,
        r#"gateway_functions_seconds_count{function_name="env.openfaas-fn",code="200"} 3"#,
    ] {
        assert!(
            node_metrics.lines().any(|written| written == line),
            "{line}\n{node_metrics}"
        );
    }
    let desired = r#"gateway_service_count{function_name="env.openfaas-fn"} 2"#;
    assert!(leader_metrics.contains(desired), "{leader_metrics}");
    assert!(
        !follower_metrics.contains("gateway_service_count"),
        "{follower_metrics}"
    );

    for node in &up {
        let path = format!("/api/v1/nodes/{}/metrics", name(node));
        let through_api = nodes.request(0, "GET", &path, &json!(null)).text();
        assert_eq!(
            through_api.contains(desired),
            node["leader"] == true,
            "{through_api}"
        );
        assert!(through_api.contains("gateway_function_invocation_started"));
    }

    let targets = nodes
        .request(0, "GET", "/api/v1/metrics/targets", &json!(null))
        .json();
    let mut instances: Vec<_> = targets
        .as_array()
        .unwrap()
        .iter()
        .map(|group| group["labels"]["instance"].clone())
        .collect();
    let mut expected: Vec<_> = up.iter().map(|node| json!(name(node))).collect();
    instances.sort_by_key(ToString::to_string);
    expected.sort_by_key(ToString::to_string);
    assert_eq!(instances, expected);
    assert!(
        targets[0]["targets"][0].as_str().unwrap().ends_with(":8082"),
        "{targets}"
    );
}
