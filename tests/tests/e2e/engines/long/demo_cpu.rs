//! Tests the demo's per-node CPU limits, using real cgroups.

use std::{fs, io::Write as _, path::Path};

use agent::engine::cpu_group::CpuGroup;
use api::Cpu;
use serde_json::json;
use tests::{
    classroom::{change, python},
    demo::{Demo, engine},
};

/// A handler that only succeeds if the node can identify the calling replica.
const COUNTER: &str =
    "import bramble\ndef handle(event, context):\n    return str(bramble.kv.add('calls'))\n";

fn group_of(demo: &Demo) -> CpuGroup {
    CpuGroup::of(serde_json::from_value(demo.nodes()[0]["id"].clone()).unwrap())
}

fn node_has_capped_flag(demo: &Demo) -> bool {
    let environment = fs::read(format!("/proc/{}/environ", demo.pid(&demo.leader()))).unwrap();
    String::from_utf8_lossy(&environment).contains("BRAMBLE_DEMO_CPU=capped")
}

/// Starts a node with a CPU limit, runs `check`, and then verifies that the node's cgroup is removed.
fn with_capped_node(engine: &'static str, check: impl FnOnce(&Demo, &CpuGroup)) {
    let demo = Demo::builder().nodes(1).engine(engine).cpu("0.8").start();
    let group = group_of(&demo);
    assert!(
        demo.diagnostics().contains("CPU: capped at 80% of a core per Pi") && node_has_capped_flag(&demo)
    );
    assert_eq!(group.cap(), Some(Cpu::from_millis(800)));
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest", "limits": {"cpu": "1"}}));
    check(&demo, &group);
    assert_eq!(demo.end(), Some(0));
    assert!(!group.folder().exists());
    assert!(!Path::new("/sys/fs/cgroup/memory").join(group.name()).exists());
}

#[test]
fn cpu_limit_applies_to_function_processes_but_not_to_the_node() {
    with_capped_node("process", |demo, group| {
        let members = fs::read_to_string(group.folder().join("cgroup.procs")).unwrap();
        let node = demo.pid(&demo.leader()).to_string();
        assert!(!members.is_empty() && members.lines().all(|pid| pid != node));
    });
}

#[test]
fn containers_work_normally_under_a_node_cpu_limit() {
    if engine() != "docker" {
        _ = std::io::stderr().write_all(b"\nnot run: CPU caps of containers (no Docker)\n");
        return;
    }
    with_capped_node("docker", |demo, group| {
        let client = demo.client();
        demo.open_lesson(1);
        let pool = demo.wait_for_sandboxes(12);
        change(
            &client,
            "POST",
            "/system/functions",
            &python("count", "pupil-1", COUNTER),
        );
        assert_eq!(client.get("/function/count.pupil-1").text(), "1");
        let id = demo.wait("the container", || demo.containers("count-").concat().pop());
        assert!(pool.contains(&id));
        let names = [format!("docker-{id}.scope"), id];
        let name = names
            .iter()
            .find(|name| group.folder().join(name).exists())
            .unwrap();
        demo.wait("its usage", || {
            let status = client
                .get("/system/function/count?namespace=pupil-1&usage=true")
                .json();
            status["usage"]["totalMemoryBytes"]
                .as_f64()
                .filter(|bytes| *bytes > 0.0)
        });
        demo.wait("the container to be frozen", || {
            let v1 = format!("/sys/fs/cgroup/freezer/{}/{name}/freezer.state", group.name());
            let state = fs::read_to_string(v1)
                .or_else(|_| fs::read_to_string(group.folder().join(name).join("cgroup.freeze")));
            matches!(state.ok()?.trim(), "FROZEN" | "1").then_some(())
        });
        assert_eq!(client.get("/function/count.pupil-1").text(), "2");
    });
}

#[test]
fn demo_without_a_cpu_limit_removes_limits_from_earlier_runs() {
    let data = tempfile::tempdir().unwrap();
    let start = || {
        Demo::builder()
            .nodes(1)
            .engine("process")
            .data(data.path())
            .start()
    };
    let group = group_of(&start());
    group.create(Cpu::from_millis(100)).unwrap();
    let demo = start();
    assert!(demo.diagnostics().contains("CPU: not capped") && !node_has_capped_flag(&demo));
    assert_eq!(group.cap(), None);
}
