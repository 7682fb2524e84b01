//! Scaling by Alertmanager's webhook.

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use super::env;

#[test]
fn unauthorised_scaling_alert_does_not_block_other_alerts() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    let lesson = nodes.request(0, "POST", "/api/v1/lessons", &json!({"title": "Class 7b"}));
    let visitor = nodes.visitor(0);
    let join = json!({"code": lesson.json()["code"], "name": "Ada"});
    let joined = nodes.request_as(&visitor, "POST", "/api/v1/join", &join);
    let ada = nodes.with_session(0, &joined);
    for namespace in ["openfaas-fn", "ada"] {
        let mut function = env(1);
        function["namespace"] = json!(namespace);
        function["labels"] = json!({"com.openfaas.scale.max": "2"});
        nodes.change(0, "POST", "/system/functions", &function);
    }

    // An alert for another user's function is rejected even with the status `resolved`, which would change nothing.
    for status in ["resolved", "firing"] {
        let alert = |name| json!({"status": status, "labels": {"function_name": name}});
        let alerts = json!({"alerts": [alert("env.openfaas-fn"), alert("env.ada")]});
        let response = nodes.request_as(&ada, "POST", "/system/alert", &alerts);
        let text = response.text();
        assert_eq!(response.status, 403, "{status}: {text}");
        assert!(text.starts_with("[0] ") && !text.contains("[1]"), "{text}");
    }
    for (namespace, replicas) in [("openfaas-fn", 1), ("ada", 2)] {
        let path = format!("/system/function/env?namespace={namespace}");
        let function = nodes.request(0, "GET", &path, &Value::Null).json();
        assert_eq!(function["replicas"], replicas, "{namespace}");
    }
}
