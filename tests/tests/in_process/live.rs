//! Tests the event stream that updates open portal pages. Any node can serve it. It sends the full state first, and
//! then each change until the session ends.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{following::StreamingResponse, in_process::Nodes, table::PASSWORD};

use crate::{deploy_and_wait, env, name, running};

const EVENTS: &str = "/api/v1/events";

/// The maximum number of concurrent event streams per bramble.
const MAX_STREAMS: usize = 128;

fn names(list: &Value) -> Vec<String> {
    list.as_array().unwrap().iter().map(name).collect()
}

fn open_page(nodes: &mut Nodes, node: usize) -> StreamingResponse {
    nodes.follow(&nodes.admin(node), EVENTS)
}

#[test]
fn event_stream_sends_the_full_state_and_then_every_change() {
    let mut nodes = running(3);
    for node in 0..3 {
        // The first events come in no fixed order, so each kind is read from a new stream.
        let [standstill, listed, functions, activity] =
            ["standstill", "nodes", "functions", "activity"].map(|kind| {
                let page = open_page(&mut nodes, node);
                nodes.event(&page, kind, |_| true)
            });
        assert_eq!(standstill, Value::Null);
        assert_eq!(names(&listed).len(), 3);
        assert_eq!(functions, json!([]));
        assert!(!activity.as_array().unwrap().is_empty());
    }

    let pages = [0, 1, 2].map(|node| open_page(&mut nodes, node));
    deploy_and_wait(&mut nodes, &env(1));
    for page in &pages {
        assert_eq!(page.status, 200);
        assert_eq!(page.headers["content-type"], "text/event-stream");
        assert_eq!(page.headers["cache-control"], "no-store");
        let functions = nodes.event(page, "functions", |functions| functions[0]["status"] == "ready");
        let env = &functions[0];
        assert_eq!((&env["name"], &env["ready"]), (&json!("env"), &json!(1)));
        assert_eq!(env["replicas"], 1, "the OpenFaaS fields are included");
        assert_eq!(env["sentence"], "1 of 1 replica is ready.");
        assert_eq!(env["placements"][0]["phase"], "ready");
        assert_eq!(env["nodes"][0], env["placements"][0]["node"]);
    }
    // A plain GET request returns the same data as the stream.
    let listed = nodes.list(0, "/api/v1/functions");
    assert_eq!(
        (&listed[0]["status"], &listed[0]["ready"]),
        (&json!("ready"), &json!(1))
    );

    // Two batches of calls are needed, because the call rate is calculated from the difference between two totals.
    for total in [20.0, 40.0] {
        for _ in 0..20 {
            assert!(nodes.invoke(0, "env"));
        }
        nodes.event(&pages[0], "functions", |functions| {
            functions[0]["invocationCount"] == total
        });
    }
    // The rate only covers the last few seconds, so check a stream that was open during the calls.
    nodes.event(&pages[1], "functions", |functions| {
        functions[0]["rate"].as_f64().unwrap() > 0.0
    });

    assert_eq!(nodes.list(0, "/api/v1/activity?limit=2").len(), 2);
    let all = nodes.list(0, "/api/v1/activity");
    let deployed =
        |event: &Value| event["actor"] == "admin" && event["text"].as_str().unwrap().contains("env");
    assert!(all.iter().any(deployed), "{all:?}");
}

#[test]
fn function_list_events_are_sent_at_most_twice_a_second() {
    let mut nodes = running(2);
    deploy_and_wait(&mut nodes, &env(1));
    let page = open_page(&mut nodes, 0);
    nodes.event(&page, "functions", |functions| functions[0]["status"] == "ready");
    let started = nodes.now();
    for replicas in [2, 1, 3, 1, 2, 1, 3, 4] {
        let scale = json!({"serviceName": "env", "replicas": replicas});
        nodes.change(0, "POST", "/system/scale-function/env", &scale);
        nodes.advance(Duration::from_millis(100));
    }
    let mut seen = 0;
    nodes.event(&page, "functions", |functions| {
        seen += 1;
        assert_eq!(names(functions), ["env"], "each event contains the full list");
        functions[0]["replicas"] == 4 && functions[0]["ready"] == 4
    });
    let elapsed = nodes.now() - started;
    assert!(seen <= 2 + elapsed.as_millis() / 500, "{seen} in {elapsed:?}");
}

#[test]
fn number_of_concurrent_event_streams_is_limited() {
    let mut nodes = running(1);
    let mut pages: Vec<_> = (0..MAX_STREAMS).map(|_| open_page(&mut nodes, 0)).collect();
    for page in &pages {
        nodes.event(page, "nodes", |_| true);
    }
    let refused = nodes.request(0, "GET", EVENTS, &Value::Null);
    assert_eq!(refused.status, 503);
    assert!(
        refused.json()["error"].as_str().unwrap().contains("close some"),
        "{}",
        refused.text()
    );
    pages.pop();
    nodes.wait("the closed stream to free its slot", |nodes| {
        (open_page(nodes, 0).status == 200).then_some(())
    });
}

#[test]
fn event_stream_closes_when_the_session_ends_or_the_bramble_stops() {
    let mut nodes = running(2);
    let anonymous = nodes.visitor(0).with("user-agent", "Mozilla/5.0");
    for path in [EVENTS, "/api/v1/session"] {
        assert_eq!(nodes.get(&anonymous, path).status, 401);
    }

    let browser = nodes.signed_in(0, "admin", PASSWORD);
    let session = nodes.get(&browser, "/api/v1/session").json();
    assert_eq!(
        (&session["user"], &session["role"]),
        (&json!("admin"), &json!("admin"))
    );
    let permissions = session["permissions"].as_array().unwrap();
    assert!(
        permissions.contains(&json!("view_nodes")) && permissions.contains(&json!("change_functions")),
        "{session}"
    );

    let (page, other_page) = (nodes.follow(&browser, EVENTS), open_page(&mut nodes, 0));
    nodes.event(&page, "nodes", |_| true);
    let signed_out = nodes.request_as(&browser, "POST", "/ui/sign-out", &Value::Null);
    assert_eq!(signed_out.status, 303, "{}", signed_out.text());
    nodes.rest(&page);
    assert_eq!(nodes.get(&browser, "/api/v1/session").status, 401);
    deploy_and_wait(&mut nodes, &env(1));
    nodes.event(&other_page, "functions", |functions| names(functions) == ["env"]);

    // An open page must not keep the node from stopping.
    nodes.shut_down(0);
    nodes.rest(&other_page);
}
