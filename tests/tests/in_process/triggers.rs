//! Tests the status that schedules report, and what happens to triggered calls during a graceful shutdown.

use std::{fs, time::Duration};

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use super::env;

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
