//! Tests the exact requests that external OpenFaaS connectors send.

use serde_json::{Value, json};
use tests::demo::{Client, Demo};

#[test]
fn openfaas_connectors_work_unchanged() {
    let demo = super::start_with_env();
    // This step comes first, because it expects an empty queue.
    cron_connector_calls_are_ignored_to_avoid_duplicate_runs(&demo);
    connectors_find_functions_by_their_topics_and_call_them(&demo);
}

fn connectors_find_functions_by_their_topics_and_call_them(demo: &Demo) {
    let client = demo.client();
    // A connector lists the functions every second, with credentials.
    let namespaces = client.get("/system/namespaces").json();
    let namespaces = namespaces.as_array().expect("a list");
    let functions = namespaces.iter().flat_map(|namespace| {
        let namespace = namespace.as_str().expect("a name");
        let functions = client.get(&format!("/system/functions?namespace={namespace}"));
        functions.json().as_array().cloned().expect("a list")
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
    let connector = Client::new(&demo.portal)
        .with("content-type", "application/json")
        .with("x-connector", "connector-sdk")
        .with("x-connector", "mqtt-connector")
        .with("x-topic", "y");
    let response = connector.post(&format!("/function/{}", subscribers[0]), r#"{"moist":12}"#);
    assert_eq!(response.status, 200);
    assert!(response.text().contains("Http_X_Topic=y"), "{}", response.text());
    let response = connector.post(&format!("/async-function/{}", subscribers[0]), "");
    assert_eq!(response.status, 202);
    demo.wait("both calls", || {
        let calls = client.get("/system/function/env").json()["invocationCount"].as_f64();
        (calls == Some(2.0)).then_some(())
    });
    assert!(demo.function("env")["trigger"]["problem"].is_null());
}

fn cron_connector_calls_are_ignored_to_avoid_duplicate_runs(demo: &Demo) {
    let client = demo.client();
    let annotations = json!({"topic": "cron-function", "schedule": "@yearly"});
    demo.deploy(json!({"service": "bell", "image": "bramble/env:latest", "annotations": annotations}));
    let connector = Client::new(&demo.portal)
        .with("x-connector", "cron-connector")
        .with("x-topic", "cron-function");
    for (path, status) in [
        ("/function/bell.openfaas-fn", 200),
        ("/async-function/bell.openfaas-fn", 202),
    ] {
        let response = connector.post(path, "");
        assert_eq!(response.status, status);
        assert!(response.text().starts_with("not invoked"), "{}", response.text());
    }
    assert_eq!(client.post("/function/bell", "").status, 200);
    demo.wait("the call to be counted", || {
        client.get("/system/function/bell").json()["invocationCount"]
            .as_f64()
            .filter(|calls| *calls > 0.0)
            .map(|calls| assert_eq!(calls, 1.0))
    });
    assert_eq!(client.get("/api/v1/calls").json(), json!([]));
}
