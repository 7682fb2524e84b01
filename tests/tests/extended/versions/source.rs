//! Tests that source code can be edited and broken, and that its schedule keeps running, while the Pis are updated one at
//! a time.

use serde_json::{Value, json};
use tests::{apps::Bramble, demo::program};

use super::{apps::start, released};

const BELL: &str = "/api/v1/functions/openfaas-fn/bell";

/// Returns a handler that responds with `label`, and counts its scheduled runs under that key.
fn handler(label: &str) -> Value {
    let code = format!(
        "from bramble import kv

def handle(event, context):
    if 'look' not in event.path:
        kv.add('{label}')
    return '{label}'
"
    );
    json!({"handler.py": code})
}

fn read(bramble: &Bramble, path: &str) -> Value {
    bramble.send("GET", &format!("{BELL}{path}"), &Value::Null).json()
}

fn save(bramble: &Bramble, files: &Value) {
    bramble.change("PUT", &format!("{BELL}/source"), &json!({"files": files}));
    bramble.wait("the editor to have the text", || {
        read(bramble, "/source")["files"] == *files
    });
}

fn save_broken_code(bramble: &Bramble) {
    save(
        bramble,
        &json!({"handler.py": "def handle(event, context)\n    return 'broken'\n"}),
    );
}

/// Waits until the code with this `label` responds from every Pi, and its schedule has run again.
fn wait_until_served(bramble: &Bramble, label: &str) {
    let hosts = &bramble.lan.hosts;
    let mut silent = Vec::from_iter((0..hosts.len()).map(|host| bramble.name(host)));
    bramble.wait(&format!("every Pi to respond with {label}"), || {
        let responses = hosts
            .iter()
            .filter_map(|host| host.client().try_send("GET", "/function/bell/look", ""));
        for response in responses.filter(|response| response.text() == label) {
            silent.retain(|node| node != response.header("x-bramble-node"));
        }
        silent.is_empty()
    });
    let runs = || {
        read(bramble, &format!("/kv/{label}"))["text"]
            .as_str()?
            .parse::<u64>()
            .ok()
    };
    let before = runs();
    bramble.wait(&format!("a scheduled run of {label}"), || runs() > before);
}

/// Updates a Pi's program, which finds the container that the previous release started.
fn update(bramble: &mut Bramble, host: usize) {
    bramble.lan.hosts[host].shut_down();
    let running = bramble
        .engine(host)
        .docker(&["ps", "-q", "--filter", "label=bramble.function"]);
    assert_ne!(running.unwrap(), "", "the replica outlives its node");
    bramble.lan.hosts[host].program = program();
    bramble.lan.hosts[host].power_on();
}

#[test]
fn source_code_is_edited_broken_and_scheduled_while_the_pis_are_updated() {
    let Some(mut bramble) = start(&[released(), released()]) else {
        return;
    };
    let bell = json!({
        "service": "bell",
        "source": {"runtime": "python", "files": handler("released")},
        "labels": {"com.openfaas.scale.min": "2"},
        "annotations": {"topic": "cron-function", "schedule": "@every 2s"},
    });
    bramble.change("POST", "/system/functions", &bell);
    wait_until_served(&bramble, "released");

    update(&mut bramble, 0);
    wait_until_served(&bramble, "released");
    save(&bramble, &handler("edited"));
    wait_until_served(&bramble, "edited");
    // A Pi of the previous release tries no code and keeps no fallback, so it only has to accept the fix.
    save_broken_code(&bramble);
    save(&bramble, &handler("fixed"));
    wait_until_served(&bramble, "fixed");

    // The first change that this Pi's old watchdog meets is a broken one, which it would let pass.
    update(&mut bramble, 1);
    wait_until_served(&bramble, "fixed");
    save_broken_code(&bramble);
    let trial = bramble.wait("the trial to fail", || {
        Some(read(&bramble, "")["trial"].take()).filter(|trial| trial["result"] == "failed")
    });
    assert!(trial.to_string().contains("handler.py, line 1"), "{trial}");
    wait_until_served(&bramble, "fixed");
    save(&bramble, &handler("updated"));
    wait_until_served(&bramble, "updated");
    bramble.wait("a successful run in the list", || {
        read(&bramble, "/scheduled-runs")[0]["result"] == "succeeded"
    });
}
