//! Queued calls and schedules.

use serde_json::json;
use tests::demo::{Client, Demo};

#[test]
fn queued_and_scheduled_calls_reach_their_functions() {
    let demo = Demo::builder().nodes(1).start();
    dead_letter_can_be_read_retried_and_deleted(&demo);
    scheduled_function_runs_automatically(&demo);
}

fn dead_letter_can_be_read_retried_and_deleted(demo: &Demo) {
    let client = demo.client();
    // With this policy, status 200 counts as a failure.
    let annotations = json!({"com.openfaas.retry.codes": "200", "com.openfaas.retry.attempts": "1"});
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest", "annotations": annotations}));
    let caller = client.clone().with("x-call-id", "mine");
    assert_eq!(caller.post("/async-function/env/path?q=1", "text").status, 202);
    let failed = || client.get("/api/v1/calls?function=env&state=failed").json();
    let wait_for = |times: f64| {
        demo.wait("the call to become a dead letter", || {
            let calls = failed();
            let invocations = client.get("/system/function/env").json()["invocationCount"].as_f64();
            (calls[0]["state"] == "failed" && invocations == Some(times)).then_some(calls)
        })
    };
    let call = wait_for(1.0)[0].clone();
    assert_eq!(call["id"], "mine");
    assert_eq!(call["reason"], "it failed with status 200");
    let path = format!("/api/v1/calls/{}", call["number"]);
    let request = client.get(&path).json();
    assert_eq!(
        (&request["path"], &request["body"]),
        (&json!("/function/env/path?q=1"), &json!("text"))
    );
    assert!(
        !request["headers"].to_string().contains("authorization"),
        "{request}"
    );

    assert_eq!(client.post(&format!("{path}/retry"), "").status, 204);
    wait_for(2.0);
    assert_eq!(client.send("DELETE", &path, "").status, 204);
    assert_eq!(failed(), json!([]));
    assert_eq!(client.get(&path).status, 404);
}

#[test]
fn invalid_async_call_is_rejected_with_a_reason() {
    let demo = Demo::builder().nodes(1).engine("process").start();
    let client = demo.client();
    let refused = |response: tests::http_client::TestResponse| (response.status.as_u16(), response.text());
    let (status, message) = refused(client.post("/async-function/env", vec![b'x'; (1 << 20) + 1]));
    assert!(
        status == 413 && message.contains("1048576 bytes"),
        "{status} {message}"
    );
    let relative_callback = client.clone().with("x-callback-url", "/function/env");
    let (status, message) = refused(relative_callback.post("/async-function/env", ""));
    assert!(
        status == 400 && message.contains("X-Callback-Url"),
        "{status} {message}"
    );
    let too_long = client
        .clone()
        .with("x-callback-url", &format!("http://{}/", "a".repeat(256)));
    assert_eq!(too_long.post("/async-function/env", "").status, 400);
    let long_id = client.clone().with("x-call-id", &"1".repeat(10_000));
    assert_eq!(long_id.post("/async-function/unknown", "").status, 202);
    assert_eq!(client.get("/api/v1/calls").json()[0]["id"], "1".repeat(256));
    assert_eq!(client.get("/async-function/env").status, 405);
    assert_eq!(client.post("/async-function/No!", "").status, 404);
    assert_eq!(client.send("DELETE", "/async-function/nobodys", "").status, 404);
    let stranger = Client::new(&demo.portal);
    assert_eq!(stranger.send("DELETE", "/async-function/x", "").status, 401);
    // As in OpenFaaS, a call can be queued before its function exists. Connectors rely on this behaviour.
    assert_eq!(stranger.post("/async-function/later", "").status, 202);
}

fn scheduled_function_runs_automatically(demo: &Demo) {
    let client = demo.client();
    let function = |schedule: &str| {
        json!({
            "service": "bell",
            "image": "bramble/env:latest",
            "annotations": {"topic": "cron-function", "schedule": schedule},
        })
    };
    demo.deploy(function("@every 1s"));
    demo.wait("three scheduled runs", || {
        let calls = client.get("/system/function/bell").json()["invocationCount"].as_f64();
        (calls >= Some(3.0)).then_some(())
    });
    let trigger = client.get("/api/v1/functions/openfaas-fn/bell").json()["trigger"].clone();
    assert_eq!(trigger["by"], "the schedule @every 1s");
    assert!(trigger["last"].as_str() < trigger["next"].as_str(), "{trigger}");
    let response = client.send("PUT", "/system/functions", function("at noon").to_string());
    assert_eq!(response.status, 400);
    assert!(
        response.text().contains("`at noon` is not a valid schedule"),
        "{}",
        response.text()
    );
}
