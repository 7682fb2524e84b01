//! Setting the nodes' clocks. The tests imitate `bramble-clock.service`, so no real clock changes.

use std::{
    fs,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use api::Timestamp;
use serde_json::{Value, json};
use tests::{
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

const PATH: &str = "/api/v1/clock";
const UPTIME_MS: u64 = 200_000;

pub(crate) fn now_ms() -> u64 {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    since_1970.as_millis().try_into().unwrap()
}

pub(crate) fn set_time_request(time_ms: u64) -> Value {
    json!({"time": Timestamp::from_millis(time_ms).to_rfc3339()})
}

/// Makes a node's simulated machine report that it has not reached a time server.
pub(crate) fn make_unsynchronised(nodes: &Nodes, node: usize, has_service: bool) {
    nodes.set_available_memory(node, 800);
    let machine = nodes.machine(node);
    fs::write(machine.join("proc/uptime"), "200.00 1.00\n").unwrap();
    fs::create_dir_all(machine.join("run/systemd/timesync")).unwrap();
    if has_service {
        fs::create_dir_all(machine.join("run/bramble-clock/asked")).unwrap();
    }
}

fn start(nodes: &mut Nodes, count: usize) {
    nodes.power_on(0);
    nodes.first_visit(0);
    (1..count).for_each(|node| nodes.power_on(node));
    nodes.wait_for_up(0, count);
}

/// Simulates `bramble-clock.service` handling a node's request, and returns the time that the service would have set.
pub(crate) fn serve(nodes: &Nodes, node: usize) -> Option<u64> {
    let folder = nodes.machine(node).join("run/bramble-clock");
    let request = fs::read_dir(folder.join("asked")).ok()?.next()?.unwrap();
    fs::write(folder.join("set"), "").unwrap();
    fs::write(folder.join("outcome"), "set\n").unwrap();
    fs::remove_file(request.path()).unwrap();
    let booted: u64 = request.file_name().to_str().unwrap().parse().unwrap();
    Some(booted + UPTIME_MS)
}

fn clock_warnings(nodes: &mut Nodes) -> usize {
    let up = nodes.up(0);
    let warned = up
        .iter()
        .filter(|node| node["problems"].to_string().contains("clock-not-set"));
    warned.count()
}

fn wait_for_event(nodes: &mut Nodes, text: &str) {
    nodes.wait(text, |nodes| {
        let activity = nodes.request(0, "GET", "/api/v1/activity", &Value::Null).text();
        activity.contains(text).then_some(())
    });
}

fn outcomes(results: &Value) -> Vec<&str> {
    let results = results.as_array().unwrap().iter();
    let mut outcomes: Vec<_> = results
        .map(|result| result["outcome"].as_str().unwrap())
        .collect();
    outcomes.sort_unstable();
    outcomes
}

#[test]
fn time_set_by_an_admin_also_reaches_a_node_that_was_down() {
    let mut nodes = Nodes::new(3, KEY);
    (0..3).for_each(|node| make_unsynchronised(&nodes, node, node != 1));
    start(&mut nodes, 3);
    nodes.wait("the warnings", |nodes| (clock_warnings(nodes) == 3).then_some(()));
    // Wait until the set of controllers is stable, so that unplugging one node does not cause a loss of quorum.
    nodes.advance(Duration::from_secs(60));
    nodes.unplug(2);
    nodes.wait_for_up(0, 2);

    let admin = nodes.signed_in(0, "admin", PASSWORD);
    let requested = 1_900_000_000_000;
    let sent = nodes.send(&admin, "PUT", PATH, &set_time_request(requested));
    let set_to = nodes.wait("the request", |nodes| serve(nodes, 0));
    assert!((requested..requested + 10_000).contains(&set_to), "{set_to}");
    let results = nodes.wait_for_response(sent).unwrap().json();
    assert_eq!(outcomes(&results), ["set", "unreachable", "unsupported"]);
    wait_for_event(&mut nodes, "was set to 2030-03-17 17:46:40 UTC");
    nodes.wait("one warning to end", |nodes| {
        (clock_warnings(nodes) == 1).then_some(())
    });
    assert_eq!(nodes.request_as(&admin, "GET", PATH, &Value::Null).status, 200);

    let before = now_ms();
    nodes.power_on(2);
    let set_to = nodes.wait("the late node's request", |nodes| serve(nodes, 2));
    // Expect roughly the real time, because the first node's clock was never really changed and the delays are only
    // simulated.
    assert!((before - 10_000..now_ms() + 10_000).contains(&set_to), "{set_to}");
    wait_for_event(&mut nodes, "was set to match");
    assert_eq!(serve(&nodes, 0), None, "a clock that is set is left alone");
}

#[test]
fn synchronised_and_virtual_clocks_are_not_changed() {
    let mut nodes = Nodes::new(2, KEY);
    make_unsynchronised(&nodes, 0, true);
    fs::write(nodes.machine(0).join("run/systemd/timesync/synchronized"), "").unwrap();
    start(&mut nodes, 2);

    let results = nodes.request(0, "PUT", PATH, &set_time_request(now_ms())).json();
    assert_eq!(outcomes(&results), ["synchronised", "virtual"]);
    for (time_ms, status, reason) in [
        (now_ms() + 3_600_000, 409, "has a time server"),
        (0, 400, "implausible"),
    ] {
        let refused = nodes.request(0, "PUT", PATH, &set_time_request(time_ms));
        assert_eq!(refused.status, status);
        assert!(refused.text().contains(reason), "{}", refused.text());
    }
    assert_eq!(serve(&nodes, 0), None);
}
