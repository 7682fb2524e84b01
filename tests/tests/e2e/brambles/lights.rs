//! Tests sensors, warnings and status lights. Each virtual Pi reads fake `/proc` and `/sys` files, and the API and the
//! status light must reflect the values in those files.

use std::{
    fs,
    path::Path,
    thread::sleep,
    time::{Duration, SystemTime},
};

use serde_json::{Value, json};
use tests::{
    demo::{Demo, wait_for},
    table::Table,
};

const ALARM: &str = "sys/class/hwmon/hwmon0/in0_lcrit_alarm";
const TEMPERATURE: &str = "sys/class/thermal/thermal_zone0/temp";

fn write(root: &Path, file: &str, text: &str) {
    let path = root.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn node(demo: &Demo, name: &str) -> Option<Value> {
    demo.nodes().into_iter().find(|node| node["name"] == name)
}

/// Waits until the light of node `name` shows `status`.
fn wait_for_light(demo: &Demo, name: &str, status: &str) -> Value {
    demo.wait(&format!("the light of {name} to show {status}"), || {
        node(demo, name).filter(|node| node["light"]["says"] == status)
    })
}

/// Waits until all lights are set to this brightness.
fn wait_for_brightness(demo: &Demo, percent: u8) {
    demo.wait(&format!("all lights to shine at {percent} %"), || {
        let has_brightness = |node: &Value| node["light"]["brightness"] == percent;
        demo.nodes().iter().all(has_brightness).then_some(())
    });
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
    let folder = tempfile::tempdir().unwrap();
    let demo = Demo::builder()
        .data(folder.path())
        .nodes(2)
        .engine("process")
        .start();
    let name = demo.node_names().pop().unwrap();
    let machine = demo.node_file(&name, "machine");
    demo.end();

    // Imitate a Pi, because other machines have different temperature limits.
    write(&machine, "proc/cpuinfo", "Revision : b03114\n");
    write(&machine, "sys/class/hwmon/hwmon0/name", "rpi_volt\n");
    write(&machine, ALARM, "0\n");
    let demo = Demo::builder()
        .data(folder.path())
        .nodes(2)
        .engine("process")
        .start();
    demo.wait("sensors to be reported", || {
        node(&demo, &name).filter(|node| node["sensors"]["under_voltage"] == json!(false))
    });

    write(&machine, ALARM, "1\n");
    let report = wait_for_light(&demo, &name, "warning-power");
    assert_eq!(report["problems"][0]["code"], "power-low");
    let warning = report["warnings"][0].as_str().unwrap().to_owned();
    assert!(
        warning.contains("power supply") && warning.contains("cable"),
        "{warning}"
    );

    write(&machine, ALARM, "0\n");
    demo.wait("the dip to be reported afterwards", || {
        node(&demo, &name).filter(|node| node["problems"][0]["code"] == "power-dipped")
    });
    write(&machine, "sys/class/thermal/thermal_zone0/type", "cpu-thermal\n");
    write(&machine, TEMPERATURE, "86000\n");
    demo.wait("heat to be reported", || {
        let node = node(&demo, &name)?;
        let problems = node["problems"].as_array()?.clone();
        problems
            .iter()
            .any(|problem| problem["code"] == "too-hot")
            .then_some(())
    });
}

#[test]
fn status_lights_respond_to_identify_requests_and_settings() {
    let demo = Demo::builder().nodes(2).engine("process").start();
    let (leader, client) = (demo.leader(), demo.client());
    let other = demo
        .node_names()
        .into_iter()
        .find(|name| *name != leader)
        .unwrap();
    wait_for_light(&demo, &leader, "master");
    wait_for_light(&demo, &other, "joined");

    let path = format!("/api/v1/nodes/{other}/identify");
    assert_eq!(client.post(&path, "").status, 204);
    wait_for_light(&demo, &other, "identify");
    wait_for_light(&demo, &leader, "master");
    assert_eq!(client.post_json(&path, &json!({"seconds": 0})).status, 204);
    wait_for_light(&demo, &other, "joined");
    assert_eq!(client.post_json(&path, &json!({"seconds": 90_000})).status, 400);
    assert_eq!(client.post("/api/v1/nodes/pi-9/identify", "").status, 404);
    assert_eq!(client.post(&path, "[]").status, 400);
    let stranger = tests::demo::Client::new(&demo.portal);
    assert_eq!(stranger.post(&path, "").status, 401);

    let settings = json!({"brightness": 20, "quiet": "22:00-07:00"});
    assert_eq!(
        client.send("PUT", "/api/v1/lights", settings.to_string()).status,
        204
    );
    assert_eq!(client.get("/api/v1/lights").json(), settings);
    for quiet in [all_but_one_minute(), one_minute(), all_but_one_minute()] {
        let settings = json!({"brightness": 20, "quiet": quiet});
        let set = client.send("PUT", "/api/v1/lights", settings.to_string());
        assert_eq!(set.status, 204, "{quiet}: {}", set.text());
        wait_for_brightness(&demo, if quiet == one_minute() { 20 } else { 0 });
    }
    let settings = json!({"brightness": 20});
    client.send("PUT", "/api/v1/lights", settings.to_string());
    wait_for_brightness(&demo, 20);
    let wrong = client.send(
        "PUT",
        "/api/v1/lights",
        r#"{"brightness": 20, "quiet": "at night"}"#,
    );
    assert_eq!(wrong.status, 400);
    assert!(wrong.text().contains("22:00-07:00"), "{}", wrong.text());
}

const LED: &str = "sys/class/leds/ACT";

#[test]
fn led_blinks_while_the_node_runs_and_is_restored_on_exit() {
    let machine = tempfile::tempdir().unwrap();
    let led = |file: &str| fs::read_to_string(machine.path().join(LED).join(file)).unwrap();
    let reset_led = |trigger: &str| {
        for (file, text) in [("brightness", "0"), ("max_brightness", "1"), ("trigger", trigger)] {
            write(machine.path(), &format!("{LED}/{file}"), text);
        }
    };
    // Unlike sysfs, these plain files keep the end of their old content after a shorter write.
    reset_led("none timer mmc0 [heartbeat]");
    let mut table = Table::new(1, tests::table::KEY);
    let pi = &mut table.pis[0];
    let root = machine.path().to_str().unwrap();
    pi.extra_args = ["--root", root, "--light", "led:ACT", "--light", "gpio:17"]
        .map(str::to_owned)
        .to_vec();
    pi.power_on();
    pi.first_visit();
    wait_for("the node to be up", || {
        pi.nodes().iter().any(|node| node["phase"] == "up").then_some(())
    });
    // The LED blinks, so both levels appear.
    for level in ["0", "1", "0", "1"] {
        wait_for("the LED to change", || (led("brightness") == level).then_some(()));
    }
    let failures = |log: &str| -> Vec<String> {
        let lines = log
            .lines()
            .filter(|line| line.contains("the status light is not working"));
        lines.map(str::to_owned).collect()
    };
    let logged = wait_for("the failure to be logged", || {
        Some(failures(&pi.log())).filter(|lines| !lines.is_empty())
    });
    assert!(
        logged.len() == 1 && logged[0].contains("no usable GPIO pins"),
        "{logged:?}"
    );

    pi.unplug();
    let level = led("brightness");
    for _ in 0..40 {
        sleep(Duration::from_millis(50));
        assert_eq!(
            led("brightness"),
            level,
            "the light of a dead node is still being driven"
        );
    }

    // On a real Pi, the kernel would still have the LED trigger that the killed node set.
    reset_led("[none] timer mmc0 heartbeat");
    pi.power_on();
    wait_for("the LED to blink", || (led("brightness") == "1").then_some(()));
    wait_for("the failure to be logged again", || failures(&pi.log()).len() > 1);
    assert!(led("trigger").starts_with("[none]") || led("trigger").starts_with("none"));
    pi.shut_down();
    assert!(led("trigger").starts_with("heartbeat"), "{}", led("trigger"));
    assert_eq!(led("brightness"), "0");
    assert_eq!(failures(&pi.log()).len(), 2, "once for each start");
}

#[test]
fn pi_awaiting_admission_blinks_its_light_on_request() {
    let machine = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("brightness", "0"),
        ("max_brightness", "1"),
        ("trigger", "[none]"),
    ] {
        write(machine.path(), &format!("{LED}/{file}"), text);
    }
    // Samples the LED for a second, and returns the percentage of time it is on. A Pi awaiting admission flashes
    // briefly, whereas a Pi asked to identify itself blinks evenly.
    let lit = || {
        let file = machine.path().join(LED).join("brightness");
        let lit = (0..100).filter(|_| {
            sleep(Duration::from_millis(10));
            fs::read_to_string(&file).unwrap().trim() == "1"
        });
        lit.count()
    };
    let mut table = Table::new(2, tests::table::KEY);
    table.pis[1].edit_settings(|card| card.replace(tests::table::KEY, ""));
    let root = machine.path().to_str().unwrap();
    table.pis[1].extra_args = ["--root", root, "--light", "led:ACT"].map(str::to_owned).to_vec();
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1].power_on();
    let waiting = || table.pis[0].waiting().first().cloned();
    let id = wait_for("the Pi to request admission", waiting)["id"]
        .as_str()
        .unwrap()
        .to_owned();
    wait_for("the waiting pattern", || (1..30).contains(&lit()).then_some(()));

    let (path, admin) = (format!("/api/v1/waiting/{id}/identify"), table.pis[0].admin());
    assert_eq!(table.pis[0].client().post(&path, "").status, 401);
    assert_eq!(admin.post_json(&path, &json!({"seconds": 90_000})).status, 400);
    assert_eq!(admin.post(&path, "").status, 204);
    assert_eq!(waiting().unwrap()["identifies"], true);
    wait_for("the identify pattern", || {
        (40..=60).contains(&lit()).then_some(())
    });
    assert_eq!(admin.post_json(&path, &json!({"seconds": 0})).status, 204);
    assert_eq!(waiting().unwrap()["identifies"], false);
    wait_for("the waiting pattern again", || {
        (1..30).contains(&lit()).then_some(())
    });

    assert_eq!(admin.post(&path, "").status, 204);
    let admit = admin.post(&format!("/api/v1/waiting/{id}/admit"), "");
    assert_eq!(admit.status, 204, "{}", admit.text());
    wait_for("the joined pattern", || (lit() > 75).then_some(()));
    assert_eq!(admin.post(&path, "").status, 404, "the Pi is no longer waiting");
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
