//! Idle functions that all wake at once, on a node whose memory the kernel limits.

mod elsewhere;
mod hanging_starts;
mod small_pi;

use std::{thread, time::Duration};

use api::{Memory, memory::tuning::FREEZE_AFTER};
use serde_json::json;
use tests::{
    capped::CappedDemo,
    classroom::change,
    demo::{Demo, STEP_TIMEOUT},
};

use super::lab::{sized, source};

const APP: &str = "services:
  holder:
    image: bramble/python:latest
    command: [python3, -c, 'import time; data = bytes([1]) * (280 << 20); time.sleep(3600)']
    stop_signal: SIGKILL
    mem_reservation: 300m
";

/// Keeps as many MiB as the request says, and returns whether it was forked.
const GROWING: &str = r#"
import os, requests, time

def handle(event, context):
    global data
    data = b"x" * (int(event.body) << 20)
    time.sleep(2 if data else 0)
    return str(os.getcwd() not in open("/proc/self/cmdline").read())
"#;

#[test]
fn idle_functions_wake_and_grow_beside_an_app_without_a_kill() {
    let capped = CappedDemo::start(Demo::builder().nodes(1).engine("docker"), Memory::from_mib(1024));
    let (demo, client) = (&capped.demo, capped.demo.client().with_timeout(STEP_TIMEOUT));
    change(&client, "PUT", "/api/v1/apps/holder", &json!({"compose": APP}));
    let is_running = || client.get("/api/v1/apps/holder").json()["status"] == "running";
    demo.wait("the app to run", is_running);
    let call = |number: u32, mib: &'static str| {
        let response = client.post(&format!("/function/grower{number}"), mib);
        assert_eq!(response.status, 200, "{}", response.text());
        response.text() == "True"
    };
    let (node, mut has_forked) = (demo.pid(&demo.leader()), false);
    // Once they have grown, these functions and the app exceed the node's memory.
    for number in 0..8 {
        let mut function = sized(128, source(&format!("grower{number}"), GROWING));
        function["labels"]["com.openfaas.scale.min"] = "0".into();
        change(&client, "POST", "/system/functions", &function);
        has_forked |= call(number, "0");
    }
    assert!(has_forked);
    thread::sleep(FREEZE_AFTER + Duration::from_secs(2));

    thread::scope(|scope| {
        for number in 0..8 {
            let call = &call;
            scope.spawn(move || call(number, "96"));
        }
    });
    // The kernel prefers interpreters to apps, so a kill would have failed a call.
    assert!(is_running());
    assert_eq!(demo.pid(&demo.leader()), node);
}
