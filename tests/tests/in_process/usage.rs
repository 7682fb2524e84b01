//! The CPU and memory use of functions, measured on each node and summed by the leader.

use std::time::Duration;

use serde_json::{Value, json};

use super::{find_node, running};

#[test]
fn cpu_bound_function_scales_up_on_cpu_usage() {
    let mut nodes = running(2);
    let labels = json!({
        "com.openfaas.scale.type": "cpu",
        "com.openfaas.scale.target": "500",
        "com.openfaas.scale.max": "3",
    });
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    nodes.change(0, "POST", "/system/functions", &function);
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, "env").then_some(())
    });

    nodes.work(45, Duration::from_millis(800));
    assert_eq!(nodes.replicas(0) + nodes.replicas(1), 3);
    let activity = nodes.list(0, "/api/v1/activity");
    let has_reason = |event: &Value| {
        let text = event["text"].as_str().unwrap();
        text.ends_with(" millicores in use, with a target of 450 per replica.")
    };
    assert!(activity.iter().any(has_reason), "{activity:?}");

    let mut status = |query: &str| {
        let path = format!("/system/function/env{query}");
        nodes.request(1, "GET", &path, &Value::Null).json()
    };
    assert_eq!(status("").get("usage"), None);
    let usage = status("?usage=1")["usage"].clone();
    assert_eq!(usage["totalMemoryBytes"], json!(3.0 * f64::from(16 << 20)));
    let cpu = usage["cpu"].as_f64().unwrap();
    assert!((2000.0..2800.0).contains(&cpu), "three times 800: {cpu}");

    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let metrics = nodes.metrics(leader);
    let values = |metric: &str| -> Vec<f64> {
        let lines = metrics.lines().filter(|line| line.starts_with(metric));
        lines
            .map(|line| line.rsplit_once(' ').unwrap().1.parse().unwrap())
            .collect()
    };
    let replicas = values(r#"pod_cpu_usage_seconds_total{namespace="openfaas-fn",pod="env-r"#);
    let used = values(r#"bramble_function_cpu_seconds_total{function_name="env.openfaas-fn"}"#);
    assert_eq!((replicas.len(), used.len()), (3, 1), "{metrics}");
    assert!((replicas.iter().sum::<f64>() - used[0]).abs() < 0.01, "{metrics}");
    let gigabyte_seconds = values("bramble_function_memory_gigabyte_seconds_total{");
    assert!(gigabyte_seconds[0] > 0.0, "{metrics}");

    nodes.advance(Duration::from_secs(60));
    assert_eq!(nodes.replicas(0) + nodes.replicas(1), 1);
}
