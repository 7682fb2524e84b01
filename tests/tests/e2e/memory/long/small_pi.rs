//! Functions that use more memory than they request, on a 2 GB Pi and a 512 MB Pi whose kernel enforces its size.

use std::{
    path::Path,
    process::Command,
    sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed},
    thread,
    time::Duration,
};

use api::Memory;
use serde_json::{Value, json};
use tests::{classroom::python, demo::STEP_TIMEOUT, hosts::Host, process::Background, rack::Rack};

/// The index of the small Pi.
const SMALL: usize = 1;

/// Keeps as many MiB as the request says, in one of the replica's interpreters. Python's default request is 24 MiB, and its
/// limit 128 MiB.
const GREEDY: &str = r#"
import contextlib, fcntl, threading, time
data, one_thread, one_interpreter = b"", threading.Lock(), open("/tmp/lock", "w")

def handle(event, context):
    global data
    with one_thread, contextlib.suppress(BlockingIOError):
        fcntl.flock(one_interpreter, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if len(data) != int(event.body) << 20:
            data = b"x" * (int(event.body) << 20)
    time.sleep(0.3)
    return "done"
"#;

fn start() -> Option<Rack> {
    let mut rack = Rack::new(2)?;
    rack.bramble.lan.hosts[0].memory = Memory::from_mib(2048);
    rack.bramble.lan.hosts[SMALL].memory = Memory::from_mib(512);
    rack.pis[SMALL].memory = Some(Memory::from_mib(512 - 150 + 40));
    rack.lan.hosts.iter().for_each(Host::mount_control_groups);
    rack.start_all();
    Some(rack)
}

fn deploy(rack: &Rack, extra: &Value) {
    let mut function = python("greedy", "openfaas-fn", GREEDY);
    function
        .as_object_mut()
        .unwrap()
        .extend(extra.as_object().unwrap().clone());
    rack.change("POST", "/system/functions", &function);
    rack.wait("a response", || call(rack, "0"));
}

fn call(rack: &Rack, mib: &'static str) -> bool {
    let client = rack.lan.hosts[0].client().with_timeout(STEP_TIMEOUT);
    let response = client.post("/function/greedy", mib);
    if response.status != 200 {
        println!(
            "{} on {}: {}",
            response.status,
            response.header("x-bramble-node"),
            response.text().trim()
        );
    }
    response.status == 200
}

/// Runs `watch` while forty clients keep calling. It can read the number of failed calls.
fn under_load(rack: &Rack, watch: impl FnOnce(&AtomicU32) + Send) {
    let (is_over, failed) = (AtomicBool::new(false), AtomicU32::new(0));
    thread::scope(|scope| {
        for _ in 0..40 {
            scope.spawn(|| {
                while !is_over.load(Relaxed) {
                    failed.fetch_add((!call(rack, "70")).into(), Relaxed);
                }
            });
        }
        let result = scope.spawn(|| watch(&failed)).join();
        is_over.store(true, Relaxed);
        result.unwrap();
    });
}

fn function(rack: &Rack) -> Value {
    rack.send("GET", "/api/v1/functions/openfaas-fn/greedy", &Value::Null)
        .json()
}

/// Returns the number of ready replicas on each Pi.
fn spread(rack: &Rack) -> [usize; 2] {
    let function = function(rack);
    [0, SMALL].map(|pi| {
        let (placements, name) = (function["placements"].as_array().unwrap().iter(), rack.name(pi));
        placements
            .filter(|replica| replica["node"] == *name && replica["phase"] == "ready")
            .count()
    })
}

fn has_memory_problem(rack: &Rack) -> bool {
    rack.send("GET", "/api/v1/problems", &Value::Null)
        .text()
        .contains("ran out of memory")
}

fn scale_out_without_a_failure(extra: &Value) {
    let Some(rack) = start() else { return };
    deploy(&rack, extra);
    under_load(&rack, |failed| {
        rack.wait("more replicas than the small Pi could hold", || {
            spread(&rack)[0] >= 8
        });
        rack.wait("a replica on the small Pi", || spread(&rack)[SMALL] > 0);
        thread::sleep(Duration::from_secs(20));
        let spread = spread(&rack);
        assert!((1..=4).contains(&spread[SMALL]), "{spread:?}");
        assert_eq!(failed.load(Relaxed), 0, "{spread:?}");
    });
    assert!(!has_memory_problem(&rack));
}

#[test]
fn scaling_out_reservations_does_not_overfill_it() {
    scale_out_without_a_failure(&json!({"labels": {"com.openfaas.scale.zero": "false"}}));
}

#[test]
fn scaling_out_in_the_cache_does_not_overfill_it() {
    scale_out_without_a_failure(&json!({"labels": {"com.openfaas.scale.zero": "true"}}));
}

#[test]
fn pi_that_loses_memory_to_another_program_sheds_replicas_and_is_listed() {
    let Some(rack) = start() else { return };
    deploy(&rack, &json!({"labels": {"com.openfaas.scale.zero": "false"}}));
    under_load(&rack, |failed| {
        rack.wait("a full small Pi", || spread(&rack)[SMALL] >= 3);
        let group = Path::new("/sys/fs/cgroup/memory").join(rack.pis[SMALL].group());
        let program = "python3 -c 'import time; data = bytes([1]) * (170 << 20); time.sleep(600)'";
        let script = format!("echo $$ >{}/cgroup.procs; exec {program}", group.display());
        let _other_program = Background::start(Command::new("sh").args(["-c", &script]));
        rack.wait("the problem", || has_memory_problem(&rack));
        rack.wait("ten seconds without a failed call", || {
            let before = failed.load(Relaxed);
            thread::sleep(Duration::from_secs(10));
            failed.load(Relaxed) == before
        });
        assert!(spread(&rack)[SMALL] < 3);
    });
}

#[test]
fn container_at_its_own_limit_is_not_the_pi_s_problem() {
    let Some(rack) = start() else { return };
    deploy(
        &rack,
        &json!({"constraints": [format!("node={}", rack.name(SMALL))]}),
    );
    for _ in 0..8 {
        assert!(!call(&rack, "200"));
        thread::sleep(Duration::from_secs(1));
    }
    rack.wait("a response", || call(&rack, "0"));
    let node = rack.send("GET", "/api/v1/nodes", &Value::Null).text();
    assert!(!node.contains("memory-short"), "{node}");
}
