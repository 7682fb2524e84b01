//! Tests the exact requests that external OpenFaaS connectors send.

use serde_json::{Value, json};

use crate::{deploy_and_wait, env, running, wait_for_calls};

#[test]
fn connectors_find_functions_by_their_topics_and_call_them() {
    let mut nodes = running(2);
    let mut function = env(1);
    function["annotations"] = json!({"topic": "x,y"});
    deploy_and_wait(&mut nodes, &function);
    // A connector lists the functions every second, with credentials.
    let namespaces = nodes.list(1, "/system/namespaces");
    let functions = namespaces.iter().flat_map(|namespace| {
        let namespace = namespace.as_str().expect("a name");
        nodes.list(1, &format!("/system/functions?namespace={namespace}"))
    });
    let subscribers = functions.filter(|function: &Value| {
        let topics = function["annotations"]["topic"].as_str().unwrap_or_default();
        topics.split(',').any(|topic| topic == "y")
    });
    let subscribers: Vec<_> = subscribers
        .map(|function| {
            let part = |name: &str| function[name].as_str().unwrap_or_default().to_owned();
            format!("{}.{}", part("name"), part("namespace"))
        })
        .collect();
    assert_eq!(subscribers, ["env.openfaas-fn"]);

    // A connector calls the function for each message, without credentials.
    let connector = nodes
        .visitor(1)
        .with("content-type", "application/json")
        .with("x-connector", "connector-sdk")
        .with("x-connector", "mqtt-connector")
        .with("x-topic", "y");
    for (kind, status) in [("function", 200), ("async-function", 202)] {
        let path = format!("/{kind}/{}", subscribers[0]);
        assert_eq!(
            nodes
                .request_as(&connector, "POST", &path, &json!({"moist": 12}))
                .status,
            status
        );
    }
    wait_for_calls(&mut nodes, 1, "env", 2);
    assert!(nodes.received().iter().all(|call| call.headers["x-topic"] == "y"));
    let function = nodes
        .request(1, "GET", "/api/v1/functions/openfaas-fn/env", &Value::Null)
        .json();
    assert!(function["trigger"]["problem"].is_null());
}

#[test]
fn cron_connector_calls_are_ignored_to_avoid_duplicate_runs() {
    let mut nodes = running(1);
    let annotations = json!({"topic": "cron-function", "schedule": "@yearly"});
    deploy_and_wait(
        &mut nodes,
        &json!({"service": "bell", "image": "bramble/env:latest", "annotations": annotations}),
    );
    let connector = nodes
        .visitor(0)
        .with("x-connector", "cron-connector")
        .with("x-topic", "cron-function");
    for (path, status) in [
        ("/function/bell.openfaas-fn", 200),
        ("/async-function/bell.openfaas-fn", 202),
    ] {
        let response = nodes.request_as(&connector, "POST", path, &Value::Null);
        assert_eq!(response.status, status);
        assert!(response.text().starts_with("not invoked"), "{}", response.text());
    }
    assert!(nodes.invoke(0, "bell"));
    wait_for_calls(&mut nodes, 0, "bell", 1);
    assert_eq!(nodes.received().len(), 1);
    assert_eq!(nodes.get(&nodes.admin(0), "/api/v1/calls").json(), json!([]));
}
