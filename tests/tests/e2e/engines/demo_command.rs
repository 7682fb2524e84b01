//! `bramble demo`: its output, its stored data, restarting nodes and cleaning up.

use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tests::demo::{Demo, engine, program};

fn is_alive(pid: i32) -> bool {
    rustix::process::test_kill_process(rustix::process::Pid::from_raw(pid).unwrap()).is_ok()
}

/// Returns the ids of other processes whose command line or environment mentions `folder`.
fn processes_of(folder: &std::path::Path) -> Vec<String> {
    let wanted = folder.to_string_lossy().into_owned();
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let read = |file: &str| std::fs::read(entry.path().join(file)).unwrap_or_default();
        let text = String::from_utf8_lossy(&[read("cmdline"), read("environ")].concat()).into_owned();
        let pid = entry.file_name().to_string_lossy().into_owned();
        if text.contains(&wanted) && pid != std::process::id().to_string() {
            found.push(pid);
        }
    }
    found
}

/// Lists the containers of these nodes only, because other tests share the Docker Engine.
fn containers_of(nodes: &[Value]) -> String {
    let mut containers = String::new();
    for node in nodes {
        let filter = format!("--filter=label=bramble.node={}", node["id"].as_str().unwrap());
        let list = Command::new("docker")
            .args(["ps", "--all", "--format={{.Names}}", &filter])
            .output()
            .unwrap();
        assert!(list.status.success(), "{list:?}");
        containers.push_str(&String::from_utf8_lossy(&list.stdout));
    }
    containers
}

#[test]
fn demo_stops_cleanly_and_restores_its_state_on_restart() {
    let folder = tempfile::tempdir().unwrap();
    let demo = Demo::builder().data(folder.path()).nodes(2).start();
    demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
    let (names, password) = (demo.node_names(), demo.password.clone());
    assert!(demo.engine.starts_with(engine()), "{}", demo.engine);
    let nodes = demo.nodes();
    let is_docker = engine() == "docker";
    assert!(!is_docker || !containers_of(&nodes).is_empty());
    let _open_page = demo.client().follow("/api/v1/events");
    assert_eq!(demo.end(), Some(0));
    assert_eq!(
        processes_of(folder.path()),
        Vec::<String>::new(),
        "Ctrl-C leaves no process"
    );
    if is_docker {
        assert_eq!(containers_of(&nodes), "", "Ctrl-C leaves no container");
    }

    let demo = Demo::builder().data(folder.path()).nodes(2).start();
    assert_eq!((demo.node_names(), &demo.password), (names, &password));
    demo.wait_for_ready("env", 1);
    assert_eq!(demo.client().get("/function/env").status, 200);
}

fn only_the_chosen_admin_password_is_accepted(demo: &Demo) {
    assert_eq!(demo.password, "correct horse battery");
    assert_eq!(demo.client().get("/system/functions").status, 200);
    let wrong = tests::demo::Client::new(&demo.portal).signed_in("admin", "guess");
    assert_eq!(wrong.get("/system/functions").status, 401);
}

fn every_node_serves_the_api_the_portal_and_function_calls(demo: &Demo) {
    for name in demo.node_names() {
        let node = demo.node_client(&name);
        assert_eq!(
            node.get("/system/functions").status,
            200,
            "{name} serves the management API"
        );
        assert_eq!(node.get("/function/env").status, 200, "{name} serves invocations");
        assert_eq!(node.get("/ui/").status, 200, "{name} shows the portal");
        assert_eq!(node.get("/healthz").status, 200, "{name} is healthy");
    }
}

fn demo_restarts_a_killed_node(demo: &Demo) {
    let leader = demo.leader();
    let other = demo
        .node_names()
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    let pid = demo.pid(&other);
    rustix::process::kill_process(
        rustix::process::Pid::from_raw(pid).unwrap(),
        rustix::process::Signal::KILL,
    )
    .unwrap();
    demo.wait("another process", || {
        let new_pid: i32 = std::fs::read_to_string(demo.node_file(&other, "pid"))
            .ok()?
            .trim()
            .parse()
            .ok()?;
        (new_pid != pid && is_alive(new_pid)).then_some(())
    });
    demo.wait("the node to be up", || {
        demo.nodes()
            .iter()
            .all(|node| node["phase"] == "up")
            .then_some(())
    });
}

fn new_node_name_takes_effect_without_a_restart(demo: &Demo) {
    let function = demo.wait_for_ready("env", 1);
    let node = function["placements"][0]["node"].as_str().unwrap();
    let path = format!("/api/v1/nodes/{node}/name");
    let renamed = demo
        .client()
        .send("PUT", &path, json!({"name": "window"}).to_string());
    assert!(renamed.status.is_success(), "{}", renamed.text());
    demo.wait("its new name", || {
        let response = demo.client().get("/function/env");
        (response.header("x-bramble-node") == "window").then_some(())
    });
    // `bramble demo unplug` accepts the new name too.
    demo.plug("unplug", "window");
}

#[test]
fn command_line_errors_suggest_a_fix() {
    let error_of = |args: &[&str]| {
        let output = Command::new(program()).args(args).output().unwrap();
        assert!(!output.status.success());
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let folder = tempfile::tempdir().unwrap();
    let text = error_of(&[
        "demo",
        "unplug",
        "pi-9",
        "--data",
        folder.path().to_str().unwrap(),
    ]);
    assert!(text.contains("is not a demo folder"), "{text}");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let text = error_of(&["demo", "--listen", &address, "--engine", "process"]);
    assert!(text.contains("--listen 127.0.0.1:0"), "{text}");
    assert!(error_of(&["demo", "--nodes", "0"]).contains("--nodes"));
}

#[test]
fn demo_without_built_in_functions_exits_with_build_instructions() {
    let folder = tempfile::tempdir().unwrap();
    let binary = folder.path().join("bramble");
    std::fs::copy(program(), &binary).unwrap();
    let output = Command::new(binary)
        .args(["demo", "--listen", "127.0.0.1:0", "--engine", "process"])
        .env_remove("BRAMBLE_BUILTIN_DIR")
        .output()
        .unwrap();
    assert!(!output.status.success());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("cargo build"), "{text}");
}

mod long {
    use super::*;

    #[test]
    fn demo_reports_missing_quorum_until_a_node_is_plugged_back_in() {
        let folder = tempfile::tempdir().unwrap();
        let start = || {
            let demo = Demo::builder().data(folder.path()).nodes(3).controllers(3);
            demo.engine("process").start()
        };
        let demo = start();
        let unplugged: Vec<_> = demo.node_names().into_iter().take(2).collect();
        for node in &unplugged {
            demo.plug("unplug", node);
        }
        assert_eq!(demo.end(), Some(0));

        let demo = start();
        let output = demo.diagnostics();
        assert!(output.contains("Too many nodes are unplugged"), "{output}");
        assert!(!output.contains("Ready after"), "{output}");
        assert_eq!(demo.client().get("/api/v1/leader").status, 503);
        demo.plug("plug", &unplugged[0]);
        demo.wait("a leader", || {
            let leader = demo.client().try_send("GET", "/api/v1/leader", "")?;
            (leader.status == 200).then_some(())
        });
    }

    #[test]
    fn unplug_requires_the_data_option_if_several_demos_are_running() {
        let demos = [(); 2].map(|()| Demo::builder().nodes(1).engine("process").start());
        let node = &demos[0].node_names()[0];
        let output = Command::new(program())
            .args(["demo", "unplug", node])
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success());
        for demo in &demos {
            let folder = demo.data.canonicalize().unwrap();
            let named = format!("--data {}  ({})", folder.display(), demo.node_names()[0]);
            assert!(text.contains(&named), "{text}");
            assert!(!demo.node_file(&demo.node_names()[0], "unplugged").exists());
        }
    }

    #[test]
    fn demo_serves_through_every_node_and_follows_crashes_and_renames() {
        let demo = Demo::builder().nodes(3).password("correct horse battery").start();
        demo.deploy(json!({"service": "env", "image": "bramble/env:latest"}));
        only_the_chosen_admin_password_is_accepted(&demo);
        every_node_serves_the_api_the_portal_and_function_calls(&demo);
        demo_restarts_a_killed_node(&demo);
        new_node_name_takes_effect_without_a_restart(&demo);
    }

    #[test]
    fn demo_restarts_with_a_cordoned_node() {
        let data = tempfile::tempdir().unwrap();
        let start = || {
            Demo::builder()
                .data(data.path())
                .nodes(1)
                .engine("process")
                .start()
        };
        let demo = start();
        let cordon = format!("/api/v1/nodes/{}/cordon", demo.leader());
        assert!(demo.client().post(&cordon, "").status.is_success());
        demo.end();
        assert_eq!(start().nodes()[0]["phase"], "cordoned");
    }
}
