//! Tests scheduled runs, the status that schedules report, and what happens to triggered calls during a graceful shutdown.

use std::{fs, time::Duration};

use api::release::OLDEST_PEER;
use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use super::{deploy_and_wait, env, find_node, running, wait_for_voters};

const BELL: &str = "/api/v1/functions/openfaas-fn/bell";

fn start(nodes: &mut Nodes) {
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.wait_for_up(0, 1);
}

#[test]
fn a_schedule_shows_a_warning_until_the_clock_is_synchronised() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.set_available_memory(0, 800);
    let timesync = nodes.machine(0).join("run/systemd/timesync");
    fs::create_dir_all(&timesync).unwrap();
    start(&mut nodes);
    let annotations = json!({"schedule": "0 20 * * *"});
    let bell = json!({"service": "bell", "image": "bramble/env:latest", "annotations": annotations});
    nodes.change(0, "POST", "/system/functions", &bell);
    let function = |nodes: &mut Nodes| {
        let path = "/api/v1/functions/openfaas-fn/bell";
        nodes.request(0, "GET", path, &Value::Null).json()
    };
    let status = nodes
        .request(0, "GET", "/system/function/bell", &Value::Null)
        .json();
    assert_eq!(status["annotations"], annotations);
    nodes.wait("the warning", |nodes| {
        let problem = function(nodes)["trigger"]["problem"].clone();
        problem
            .as_str()?
            .contains("clock has continued from its last shutdown")
            .then_some(())
    });
    fs::write(timesync.join("synchronized"), "").unwrap();
    nodes.wait("the end of the warning", |nodes| {
        let trigger = function(nodes)["trigger"].clone();
        (trigger["problem"].is_null() && trigger["next"].is_string()).then_some(())
    });
}

#[test]
fn running_queued_call_is_not_repeated_after_graceful_shutdown() {
    let mut nodes = Nodes::new(1, KEY);
    start(&mut nodes);
    nodes.change(0, "POST", "/system/functions", &env(1));
    nodes.set_invocation_time(Duration::from_secs(1));
    let calls = |nodes: &Nodes| {
        nodes
            .received()
            .iter()
            .filter(|call| call.path == "/once")
            .count()
    };
    nodes.change(0, "POST", "/async-function/env/once", &Value::Null);
    nodes.wait("the call", |nodes| (calls(nodes) == 1).then_some(()));
    nodes.shut_down(0);
    nodes.power_on(0);
    nodes.wait_for_up(0, 1);
    nodes.wait("an empty queue", |nodes| {
        (nodes.request(0, "GET", "/api/v1/calls", &Value::Null).text() == "[]").then_some(())
    });
    assert_eq!(calls(&nodes), 1);
}

/// Deploys `bell` with these further fields and the schedule `@every 1s`, and waits until it is ready.
fn ring_every_second(nodes: &mut Nodes, mut bell: Value) {
    bell["service"] = json!("bell");
    bell["image"] = json!("bramble/env:latest");
    bell["annotations"] = json!({"schedule": "@every 1s"});
    deploy_and_wait(nodes, &bell);
}

/// Returns the runs of `bell` that have this result, newest first.
fn runs(nodes: &mut Nodes, node: usize, result: &str) -> Vec<Value> {
    let mut runs = nodes.list(node, &format!("{BELL}/scheduled-runs"));
    runs.retain(|run| run["result"] == result);
    runs
}

/// Returns the call ids of the scheduled runs that have reached a replica.
fn rings(nodes: &Nodes) -> Vec<String> {
    let mut calls = nodes.received();
    calls.retain(|call| call.headers.contains_key("x-connector"));
    let ids = calls
        .iter()
        .map(|call| call.headers["x-call-id"].to_str().unwrap().to_owned());
    ids.collect()
}

/// Counts the commands with this name in the Raft log on the first node's card.
fn commits(nodes: &Nodes, action: &str) -> usize {
    let files = fs::read_dir(nodes.folder(0).join("raft"))
        .unwrap()
        .map(Result::unwrap);
    let segments = files.filter(|file| file.file_name().to_string_lossy().starts_with("log-"));
    let count = |log: Vec<u8>| {
        String::from_utf8_lossy(&log)
            .matches(&format!("\"{action}\""))
            .count()
    };
    segments.map(|file| count(fs::read(file.path()).unwrap())).sum()
}

#[test]
fn runs_take_two_commits_each_and_their_history_survives_a_power_cut() {
    let mut nodes = running(1);
    nodes.set_invocation_time(Duration::from_millis(2500));
    ring_every_second(&mut nodes, json!({}));
    nodes.wait_for_schedule("two runs and a skipped one", |nodes| {
        runs(nodes, 0, "succeeded").len() >= 2 && !runs(nodes, 0, "skipped").is_empty()
    });
    nodes.change(0, "PATCH", BELL, &json!({"annotations": {"schedule": null}}));
    nodes.wait("the last run to end", |nodes| {
        runs(nodes, 0, "running").is_empty().then_some(())
    });
    nodes.advance(Duration::from_secs(10));
    let before = runs(&mut nodes, 0, "succeeded");
    assert_eq!(before.len(), rings(&nodes).len());
    assert_eq!(before[0]["response"], "hello");
    assert!((2..=2 * before.len()).contains(&commits(&nodes, "record_runs")));
    assert_eq!(commits(&nodes, "queue_calls"), 0);
    assert!(!nodes.folder(0).join("queue").exists());

    nodes.unplug(0);
    nodes.power_on(0);
    nodes.wait_for_up(0, 1);
    assert_eq!(runs(&mut nodes, 0, "succeeded"), before);
    assert_eq!(
        runs(&mut nodes, 0, "skipped")[0]["reason"],
        "the previous run was still going"
    );

    let viewer = json!({"name": "vic", "password": "purple rain", "role": "viewer"});
    nodes.change(0, "POST", "/api/v1/users", &viewer);
    let viewer = nodes.visitor(0).signed_in("vic", "purple rain");
    let shown = nodes.get(&viewer, &format!("{BELL}/scheduled-runs")).text();
    assert!(shown.contains("succeeded") && !shown.contains("hello"), "{shown}");
}

#[test]
fn run_is_neither_repeated_nor_overlapped_after_its_leader_fails() {
    let mut nodes = running(3);
    wait_for_voters(&mut nodes, 3);
    let up = nodes.up(0);
    let (leader, follower) = (find_node(&up, "leader", true), find_node(&up, "leader", false));
    let constraint = format!("node={}", follower["name"].as_str().unwrap());
    let (leader, follower) = (nodes.number(&leader), nodes.number(&follower));
    nodes.set_invocation_time(Duration::from_secs(3600));
    let settings = json!({"constraints": [constraint], "envVars": {"exec_timeout": "45s"}});
    ring_every_second(&mut nodes, settings);
    nodes.wait_for_schedule("the first run", |nodes| !rings(nodes).is_empty());

    nodes.unplug(leader);
    nodes.set_invocation_time(Duration::ZERO);
    nodes.wait_for_up(follower, 2);
    nodes.wait_for_schedule("a skipped run", |nodes| {
        !runs(nodes, follower, "skipped").is_empty()
    });
    nodes.wait("the run to be given up", |nodes| {
        let calls = rings(nodes).len();
        let is_over = !runs(nodes, follower, "unknown").is_empty();
        assert!(is_over || calls == 1, "{calls} runs at once");
        is_over.then_some(())
    });
    nodes.wait_for_schedule("the next run", |nodes| rings(nodes).len() > 1);
    let rings = rings(&nodes);
    assert!(!rings[1..].contains(&rings[0]), "{rings:?}");
}

#[test]
fn callers_cannot_crowd_a_scheduled_run_out() {
    const CALLS: usize = 20;
    let mut nodes = running(1);
    nodes.set_invocation_time(Duration::from_secs(2));
    let share = json!({"shares": {"queued_calls": CALLS}});
    nodes.change(0, "PUT", "/api/v1/namespaces/openfaas-fn", &share);
    let labels = json!({"bramble.max-inflight": "1", "com.openfaas.scale.max": "1"});
    ring_every_second(&mut nodes, json!({"labels": labels}));
    for _ in 0..CALLS {
        nodes.change(0, "POST", "/async-function/bell", &Value::Null);
    }
    assert_eq!(nodes.list(0, "/api/v1/calls")[0]["origin"], "request");
    let earlier = rings(&nodes).len();
    nodes.wait_for_schedule("two more runs", |nodes| rings(nodes).len() >= earlier + 2);
    assert!(nodes.list(0, "/api/v1/calls").len() > CALLS / 2);
}

#[test]
fn schedule_runs_beside_a_controller_of_the_previous_release() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.set_version(0, &OLDEST_PEER.to_string());
    start(&mut nodes);
    ring_every_second(&mut nodes, json!({}));
    nodes.wait_for_schedule("two runs", |nodes| runs(nodes, 0, "succeeded").len() >= 2);
    assert_eq!(commits(&nodes, "record_runs"), 0);
}
