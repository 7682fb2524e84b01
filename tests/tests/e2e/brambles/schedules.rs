//! Tests scheduled runs and the bramble's time zone with a real interpreter.

use serde_json::json;
use tests::{
    classroom::{change, python},
    demo::Demo,
};

#[test]
fn scheduled_run_outlasts_a_call_and_keeps_its_own_masked_output() {
    const HANDLER: &str = r#"
import time

def handle(body):
    if body:
        print("a caller")
        return "hello"
    print("key:", open("/var/openfaas/secrets/key").read())
    time.sleep(11)
    print("done")
    return "watered"
"#;
    let demo = Demo::builder().nodes(1).start();
    let client = demo.client();
    change(
        &client,
        "POST",
        "/system/secrets",
        &json!({"name": "key", "value": "hunter-two"}),
    );
    let mut garden = python("garden", "openfaas-fn", HANDLER);
    garden["secrets"] = json!(["key"]);
    garden["annotations"] = json!({"schedule": "@every 2s"});
    change(&client, "POST", "/system/functions", &garden);

    let runs = demo.wait("the end of the first run", || {
        _ = client.try_send("POST", "/function/garden", "call");
        let runs = client
            .get("/api/v1/functions/openfaas-fn/garden/scheduled-runs")
            .json();
        let runs = runs.as_array()?.clone();
        runs.iter().any(|run| run["duration_ms"].is_u64()).then_some(runs)
    });
    let run = runs.iter().rfind(|run| run["duration_ms"].is_u64()).unwrap();
    assert_eq!(run["result"], "succeeded", "{run}");
    assert_eq!(
        (&run["log"], &run["response"]),
        (&json!("key: ***\ndone"), &json!("watered"))
    );
    assert!(runs.iter().any(|run| run["result"] == "skipped"), "{runs:?}");
}

#[test]
fn source_function_follows_the_time_zone_of_the_bramble() {
    const HANDLER: &str =
        "import datetime\ndef handle(body): return f'{datetime.datetime.fromtimestamp(0):%H:%M}'";
    let demo = Demo::builder().nodes(1).start();
    let client = demo.client();
    let set_zone = |zone: &str| change(&client, "PUT", "/api/v1/time-zone", &json!({"zone": zone}));
    let time = || client.get("/function/clock").text().trim().to_owned();
    set_zone("Asia/Tokyo");
    change(
        &client,
        "POST",
        "/system/functions",
        &python("clock", "openfaas-fn", HANDLER),
    );
    demo.wait_for_ready("clock", 1);
    assert_eq!(time(), "09:00");

    set_zone("Asia/Kolkata");
    demo.wait("the new time zone", || (time() == "05:30").then_some(()));
}
