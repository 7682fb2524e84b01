//! Tests the LED of a real node process, which writes to fake `/sys` files.

use std::{fs, path::Path, thread::sleep, time::Duration};

use serde_json::json;
use tests::{demo::wait_for, table::Table};

fn write(root: &Path, file: &str, text: &str) {
    let path = root.join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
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
