//! Sensors, warnings and status lights. Each node reads fake `/proc` and `/sys` files, and the API and the status light
//! must reflect the values in those files.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{assert_status, find_node, name};

const ALARM: &str = "sys/class/hwmon/hwmon0/in0_lcrit_alarm";
const TEMPERATURE: &str = "sys/class/thermal/thermal_zone0/temp";

fn write(root: &Path, file: &str, text: &str) {
    let path = root.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Waits until the API's entry for node `number` satisfies `is_wanted`.
fn wait_for_node(nodes: &mut Nodes, number: usize, what: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
    nodes.wait(what, |nodes| {
        nodes
            .up(0)
            .into_iter()
            .find(|node| nodes.number(node) == number && is_wanted(node))
    })
}

fn wait_for_light(nodes: &mut Nodes, number: usize, status: &str) -> Value {
    let what = format!("the light of node {number} to show {status}");
    wait_for_node(nodes, number, &what, |node| node["light"]["says"] == status)
}

/// Waits until both lights are set to this brightness.
fn wait_for_brightness(nodes: &mut Nodes, percent: u8) {
    for number in 0..2 {
        let what = format!("the light of node {number} to shine at {percent} %");
        wait_for_node(nodes, number, &what, |node| {
            node["light"]["brightness"] == percent
        });
    }
}

/// Returns a minute of the day that no time zone will reach in the next few minutes. This relies on zone offsets being
/// multiples of 15 minutes.
fn distant_minute() -> u64 {
    static CHOSEN: std::sync::OnceLock<u64> = std::sync::OnceLock::new();
    *CHOSEN.get_or_init(|| {
        let since = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        (since.as_secs() / 60 + 10) % (24 * 60)
    })
}

/// Formats two minutes of the day as `HH:MM-HH:MM`.
fn time_range(from: u64, until: u64) -> String {
    let [from, until] = [from, until].map(|minute| minute % (24 * 60));
    let format_time = |minute| format!("{:02}:{:02}", minute / 60, minute % 60);
    format!("{}-{}", format_time(from), format_time(until))
}

fn one_minute() -> String {
    time_range(distant_minute(), distant_minute() + 1)
}

fn all_but_one_minute() -> String {
    time_range(distant_minute() + 1, distant_minute())
}

#[test]
fn weak_power_supply_triggers_a_warning_and_the_status_light() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.set_available_memory(1, 900);
    let machine = nodes.machine(1);
    // Imitate a Pi, because other machines have different temperature limits.
    write(&machine, "proc/cpuinfo", "Revision : b03114\n");
    write(&machine, "sys/class/hwmon/hwmon0/name", "rpi_volt\n");
    write(&machine, ALARM, "0\n");
    nodes.power_on_all();
    nodes.first_visit(0);
    wait_for_node(&mut nodes, 1, "sensors to be reported", |node| {
        node["sensors"]["under_voltage"] == false
    });

    write(&machine, ALARM, "1\n");
    let report = wait_for_light(&mut nodes, 1, "warning-power");
    assert_eq!(report["problems"][0]["code"], "power-low");
    let warning = report["warnings"][0].as_str().unwrap();
    assert!(
        warning.contains("power supply") && warning.contains("cable"),
        "{warning}"
    );

    write(&machine, ALARM, "0\n");
    wait_for_node(&mut nodes, 1, "the dip to be reported afterwards", |node| {
        node["problems"][0]["code"] == "power-dipped"
    });
    write(&machine, "sys/class/thermal/thermal_zone0/type", "cpu-thermal\n");
    write(&machine, TEMPERATURE, "86000\n");
    wait_for_node(&mut nodes, 1, "heat to be reported", |node| {
        node["problems"].to_string().contains("too-hot")
    });
}

#[test]
fn status_lights_respond_to_identify_requests_and_settings() {
    let mut nodes = Nodes::new(2, KEY);
    // The lights would otherwise show the warnings of the machine that runs the test.
    (0..2).for_each(|node| nodes.set_available_memory(node, 900));
    nodes.power_on_all();
    nodes.first_visit(0);
    let follower = find_node(&nodes.wait_for_up(0, 2), "leader", false);
    let (other, admin) = (nodes.number(&follower), nodes.admin(0));
    let leader = 1 - other;
    wait_for_light(&mut nodes, leader, "master");
    wait_for_light(&mut nodes, other, "joined");

    let path = format!("/api/v1/nodes/{}/identify", name(&follower));
    assert_status(&mut nodes, "POST", &path, &Value::Null, 204);
    wait_for_light(&mut nodes, other, "identify");
    wait_for_light(&mut nodes, leader, "master");
    assert_status(&mut nodes, "POST", &path, &json!({"seconds": 0}), 204);
    wait_for_light(&mut nodes, other, "joined");
    for (client, path, body, status) in [
        (&admin, path.as_str(), json!({"seconds": 90_000}), 400),
        (&admin, "/api/v1/nodes/pi-9/identify", Value::Null, 404),
        (&admin, &path, json!([]), 400),
        (&nodes.visitor(0), &path, Value::Null, 401),
    ] {
        assert_eq!(
            nodes.request_as(client, "POST", path, &body).status,
            status,
            "{path} {body}"
        );
    }

    let settings = json!({"brightness": 20, "quiet": "22:00-07:00"});
    assert_status(&mut nodes, "PUT", "/api/v1/lights", &settings, 204);
    assert_eq!(nodes.get(&admin, "/api/v1/lights").json(), settings);
    for quiet in [all_but_one_minute(), one_minute(), all_but_one_minute()] {
        assert_status(
            &mut nodes,
            "PUT",
            "/api/v1/lights",
            &json!({"brightness": 20, "quiet": quiet}),
            204,
        );
        wait_for_brightness(&mut nodes, if quiet == one_minute() { 20 } else { 0 });
    }
    assert_status(
        &mut nodes,
        "PUT",
        "/api/v1/lights",
        &json!({"brightness": 20}),
        204,
    );
    wait_for_brightness(&mut nodes, 20);
    let wrong = nodes.request(
        0,
        "PUT",
        "/api/v1/lights",
        &json!({"brightness": 20, "quiet": "at night"}),
    );
    assert_eq!(wrong.status, 400);
    assert!(wrong.text().contains("22:00-07:00"), "{}", wrong.text());
}

#[test]
fn slow_card_warning_and_leader_selection_use_the_same_limits() {
    use cluster::nodes::autopilot::{SLOW_CARD, STALLING_CARD};
    let root = tempfile::tempdir().unwrap();
    let warns = |p50, p99| {
        let readings = hardware::Readings::read(root.path(), Path::new("/nonexistent"), SystemTime::now());
        let known = hardware::WarningContext {
            board: &hardware::board::read(root.path()),
            system: &hardware::System::read(root.path()),
            history: &hardware::History::default(),
            card_speed: Some(&hardware::CardSpeed {
                writes: 200,
                p50,
                p99,
            }),
            now: Duration::ZERO,
        };
        let warnings = hardware::warnings(&readings, &known);
        warnings
            .iter()
            .any(|warning| warning.code == hardware::Code::CardSlow)
    };
    let margin = Duration::from_micros(1);
    assert!(!warns(SLOW_CARD, STALLING_CARD));
    assert!(warns(SLOW_CARD + margin, STALLING_CARD));
    assert!(warns(SLOW_CARD, STALLING_CARD + margin));
}
