//! Takes each server through its whole life, without one failed call.

use std::{fs, thread};

use serde_json::{Value, json};

use crate::servers::{
    Lab, NAME,
    images::{self, WATCHDOG, Watchdog},
};

/// A way to break an update, and a part of the output that this causes.
type Breakage = (Value, &'static str);

fn misspelt_variable(output: &'static str) -> Breakage {
    (json!({"VERSOIN": "broken"}), output)
}

fn live(build: impl FnOnce(&str) -> String, (broken, output): Breakage) {
    let Some(mut lab) = Lab::start(2) else { return };
    // At first it must stay on one node, or it would move away from its neighbour instead of being unloaded.
    let constraints = [format!("node={}", lab.demo.leader())];
    lab.deployment = json!({
        "constraints": constraints,
        "service": NAME,
        "image": build(&images::system()),
        "labels": {"com.openfaas.scale.zero": "true", "com.openfaas.scale.max": "3"},
        "requests": {"memory": "160Mi"},
    });
    let residence = || lab.replicas()[0]["residence"].clone();
    lab.deploy(&json!({"VERSION": "1"}));
    assert_eq!(lab.call("0"), "1", "the first call");

    lab.under_load(|| lab.wait_for_replicas(3..));
    lab.scale(1);

    lab.call("0");
    lab.wait("the replica to be frozen", || residence() == "frozen");
    assert_eq!(lab.call("0"), "1");

    lab.demo.deploy(json!({
        "service": "neighbour",
        "image": "bramble/env",
        "labels": {"com.openfaas.scale.zero": "true"},
        "requests": {"memory": "720Mi"},
        "constraints": constraints,
    }));
    lab.wait("the replica to be unloaded", || {
        lab.client().get("/function/neighbour");
        residence() == "unloaded"
    });
    let removal = json!({"functionName": "neighbour"}).to_string();
    lab.demo.client().send("DELETE", "/system/functions", removal);
    assert_eq!(lab.call("0"), "1");

    lab.scale(0);
    assert_eq!(lab.call("0"), "1", "the call that wakes it");

    lab.deployment["constraints"] = json!([]);
    lab.under_load(|| {
        lab.deploy(&json!({"VERSION": "2", "exec_timeout": "25s"}));
        lab.wait_for_replicas(1..);
        assert_eq!(lab.call("0"), "2");

        lab.deploy(&broken);
        lab.wait_for_fallback(output);

        let serving = || {
            lab.replicas()
                .into_iter()
                .find(|replica| replica["phase"] == "ready")
        };
        let node = serving().unwrap()["node"].clone();
        let (succeeded, text) = lab.command(&["nodes", "drain", node.as_str().unwrap()]);
        assert!(succeeded, "{text}");
        lab.wait("the drain", || {
            lab.replicas().iter().all(|replica| replica["node"] != node)
        });
    });

    lab.scale(1);
    // A second call arrives when the first has kept the server from several probes.
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(lab.call("18"), "2"));
        thread::sleep(std::time::Duration::from_secs(12));
        assert_eq!(lab.call("0"), "2");
    });

    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| (0..1000).for_each(|_| assert_eq!(lab.call("0"), "2")));
        }
    });
    let fallback = lab.function()["fallback"]["version"].clone();
    for replica in lab
        .replicas()
        .iter()
        .filter(|replica| replica["version"] == fallback)
    {
        assert_eq!(replica["restarts"], 0, "{replica}");
    }
    for node in lab.demo.node_names() {
        let log = fs::read_to_string(lab.demo.node_file(&node, "log")).unwrap();
        assert!(!log.contains("a step failed"), "{log}");
    }
}

#[test]
fn flask_and_waitress_behind_of_watchdog() {
    let build = |base: &str| images::behind_watchdog("flask", base, "python3 app.py", 5000, "");
    live(build, misspelt_variable("KeyError"));
}

#[test]
fn express_behind_of_watchdog() {
    let timeouts = "exec_timeout=10s read_timeout=15s write_timeout=15s prefix_logs=false";
    let build = |base: &str| images::behind_watchdog("express", base, "node index.js", 3000, timeouts);
    live(build, misspelt_variable("line 8: Error: VERSION is not set"));
}

#[test]
fn server_that_takes_20_seconds_to_listen() {
    let build = |base: &str| images::behind_watchdog("slow", base, "python3 app.py", 5000, "START_DELAY=20");
    live(build, misspelt_variable("KeyError"));
}

#[test]
fn script_behind_the_classic_watchdog() {
    let rest = format!("ENV fprocess=./script.sh\n{WATCHDOG}");
    let build = |base: &str| images::build("script", base, Watchdog::Classic, &rest);
    live(build, (json!({"fprocess": ""}), "Provide a valid process"));
}

#[test]
fn sinatra_without_a_watchdog() {
    let rest = "ENV APP_ENV=production\nCMD [\"ruby\", \"app.rb\"]";
    let build = |base: &str| images::build("sinatra", base, Watchdog::None, rest);
    live(build, misspelt_variable("KeyError"));
}

#[test]
fn gunicorn_without_a_watchdog() {
    let rest = "CMD [\"python3\", \"-m\", \"gunicorn\", \"--bind=0.0.0.0:8080\", \"app:app\"]";
    let build = |base: &str| images::build("gunicorn", base, Watchdog::None, rest);
    live(build, misspelt_variable("KeyError"));
}
