//! Tests the event stream that updates open portal pages. Any node can serve it. It sends the full state first, and
//! then each change until the session ends.

use std::time::Instant;

use serde_json::{Value, json};
use tests::{
    demo::{Client, Demo, STEP_TIMEOUT},
    following::StreamingResponse,
};

const EVENTS: &str = "/api/v1/events";

/// The maximum number of concurrent event streams per bramble.
const MAX_STREAMS: usize = 128;

fn names(list: &Value) -> Vec<&str> {
    let list = list.as_array().unwrap().iter();
    list.map(|item| item["name"].as_str().unwrap()).collect()
}

/// Returns the next event of this kind that satisfies `is_wanted`.
fn wait_for(page: &StreamingResponse, kind: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    let deadline = Instant::now() + STEP_TIMEOUT;
    std::iter::from_fn(|| page.event())
        .inspect(|(_, data)| {
            assert!(
                Instant::now() < deadline,
                "timed out waiting for the {kind}: {data}"
            )
        })
        .find(|(k, data)| k == kind && is_wanted(data))
        .unwrap_or_else(|| panic!("the stream ended before the expected {kind} event"))
        .1
}

#[test]
fn event_stream_sends_the_full_state_and_then_every_change() {
    let demo = Demo::builder().nodes(3).engine("process").start();
    let nodes = demo.node_names();
    let pages: Vec<StreamingResponse> = nodes
        .iter()
        .map(|name| demo.node_client(name).follow(EVENTS))
        .collect();
    for (page, name) in pages.iter().zip(&nodes) {
        assert_eq!(page.status, 200, "{name}");
        assert_eq!(page.headers["content-type"], "text/event-stream", "{name}");
        assert_eq!(page.headers["cache-control"], "no-store", "{name}");
        let first = page.first_events(&["standstill", "nodes", "functions", "activity"]);
        assert_eq!(first["standstill"], Value::Null);
        assert_eq!(names(&first["nodes"]).len(), 3);
        assert_eq!(first["functions"], json!([]));
        assert!(!first["activity"].as_array().unwrap().is_empty());
    }

    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    for page in &pages {
        let functions = wait_for(page, "functions", |functions| functions[0]["status"] == "ready");
        let env = &functions[0];
        assert_eq!((&env["name"], &env["ready"]), (&json!("env"), &json!(1)));
        assert_eq!(env["replicas"], 1, "the OpenFaaS fields are included");
        assert_eq!(env["sentence"], "1 of 1 replica is ready.");
        assert_eq!(env["placements"][0]["phase"], "ready");
        assert_eq!(env["nodes"][0], env["placements"][0]["node"]);
    }
    // A plain GET request returns the same data as the stream.
    let listed = demo.client().get("/api/v1/functions").json();
    assert_eq!(
        (&listed[0]["status"], &listed[0]["ready"]),
        (&json!("ready"), &json!(1))
    );

    // Two batches of calls are needed, because the call rate is calculated from the difference between two totals.
    for total in [20.0, 40.0] {
        for _ in 0..20 {
            assert_eq!(demo.client().get("/function/env").status, 200);
        }
        wait_for(&pages[0], "functions", |functions| {
            functions[0]["invocationCount"] == total
        });
    }
    // The rate only covers the last few seconds, so check a stream that was open during the calls.
    wait_for(&pages[1], "functions", |functions| {
        functions[0]["rate"].as_f64().unwrap() > 0.0
    });

    let activity = demo.client().get("/api/v1/activity?limit=2").json();
    assert_eq!(activity.as_array().unwrap().len(), 2, "{activity}");
    let all = demo.client().get("/api/v1/activity").json();
    let deployed =
        |event: &Value| event["actor"] == "admin" && event["text"].as_str().unwrap().contains("env");
    assert!(all.as_array().unwrap().iter().any(deployed), "{all}");
}

#[test]
fn function_list_events_are_sent_at_most_twice_a_second() {
    let demo = Demo::builder().nodes(2).engine("process").start();
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    let page = demo.client().follow(EVENTS);
    wait_for(&page, "functions", |functions| functions[0]["status"] == "ready");
    let started = Instant::now();
    for replicas in [2, 1, 3, 1, 2, 1, 3, 2] {
        demo.scale("env", replicas);
    }
    let mut seen = 0;
    loop {
        let (kind, data) = page.event().unwrap();
        if kind != "functions" {
            continue;
        }
        seen += 1;
        assert_eq!(names(&data), ["env"], "each event contains the full list");
        if data[0]["replicas"] == 2 && data[0]["ready"] == 2 {
            break;
        }
    }
    let max_events = 2 + started.elapsed().as_millis() / 500;
    assert!(seen <= max_events, "{seen} in {:?}", started.elapsed());
}

#[test]
fn number_of_concurrent_event_streams_is_limited() {
    let demo = Demo::builder().nodes(1).engine("process").start();
    let client = demo.client();
    let mut pages: Vec<StreamingResponse> = (0..MAX_STREAMS).map(|_| client.follow(EVENTS)).collect();
    for page in &pages {
        assert!(page.event().is_some());
    }
    let refused = client.get(EVENTS);
    assert_eq!(refused.status, 503);
    assert!(
        refused.json()["error"].as_str().unwrap().contains("close some"),
        "{}",
        refused.text()
    );
    pages.pop();
    demo.wait("the closed stream to free its slot", || {
        let page = client.follow(EVENTS);
        (page.status == 200).then_some(())
    });
}

#[test]
fn event_stream_closes_when_the_session_ends_or_the_bramble_stops() {
    let demo = Demo::builder().nodes(2).engine("process").start();
    let anonymous = Client::new(&demo.portal).with("user-agent", "Mozilla/5.0");
    assert_eq!(anonymous.get(EVENTS).status, 401);
    let unknown = anonymous.get("/api/v1/session");
    assert_eq!(unknown.status, 401);

    let browser = Client::new(&demo.portal).with_session("admin", &demo.password);
    let session = browser.get("/api/v1/session").json();
    assert_eq!(
        (&session["user"], &session["role"]),
        (&json!("admin"), &json!("admin"))
    );
    let permissions = session["permissions"].as_array().unwrap();
    assert!(
        permissions.contains(&json!("view_nodes")) && permissions.contains(&json!("change_functions")),
        "{session}"
    );

    let page = browser.follow(EVENTS);
    let other_page = demo.client().follow(EVENTS);
    assert!(page.event().is_some() && other_page.event().is_some());
    let host = demo.portal.strip_prefix("http://").unwrap();
    let signed_out = browser
        .clone()
        .with("origin", &demo.portal)
        .with("host", host)
        .post("/ui/sign-out", "");
    assert_eq!(signed_out.status, 303, "{}", signed_out.text());
    let signed_out_at = Instant::now();
    while page.line().is_some() {
        assert!(
            signed_out_at.elapsed() < STEP_TIMEOUT,
            "the stream outlives its session"
        );
    }
    assert_eq!(browser.get("/api/v1/session").status, 401);
    wait_for(&other_page, "nodes", |_| true);

    // An open page must not keep the nodes from stopping.
    assert_eq!(demo.end(), Some(0));
    other_page.rest();
}
