//! Tests operating system updates on SD cards with two (A/B) system slots.

use std::{fs, time::Duration};

use fixtures::update::UpdateFile;
use serde_json::Value;
use tests::{
    in_process::{Firmware, Nodes},
    table::{KEY, PASSWORD},
};

use crate::{
    backup::{plug_in, run_stick_service},
    env,
};

const UPDATES: &str = "/api/v1/updates";

fn new_system() -> Vec<u8> {
    UpdateFile::system("99.0.0", "arm64", "the new root").pack()
}

/// Starts a bramble of one Pi, whose SD card has two system slots.
fn one_pi(firmware: Firmware) -> Nodes {
    let mut nodes = Nodes::new(1, KEY);
    nodes.give_slots(0, firmware);
    nodes.power_on(0);
    nodes.first_visit(0);
    wait_for(&mut nodes, 0, "\"system_version\":\"0.7.0\"");
    nodes
}

/// Waits until the update status contains `text`, and returns that status. Tolerates `node` rebooting meanwhile.
fn wait_for(nodes: &mut Nodes, node: usize, text: &str) -> Value {
    let admin = nodes.visitor(node).signed_in("admin", PASSWORD);
    nodes.wait(text, |nodes| {
        let sent = nodes.send(&admin, "GET", UPDATES, &Value::Null);
        let response = nodes.wait_for_response(sent)?;
        (response.status == 200 && response.text().contains(text)).then(|| response.json())
    })
}

#[test]
fn system_update_reboots_pis_one_at_a_time_without_downtime() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.give_slots(0, Firmware::ObeysTryboot);
    nodes.give_slots(1, Firmware::ObeysTryboot);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait_for_up(0, 3);
    nodes.change(0, "POST", "/system/functions", &env(1));
    nodes.wait("the function", |nodes| nodes.invoke(2, "env").then_some(()));

    let response = nodes.upload(2, UPDATES, new_system());
    assert_eq!(response.status, 202, "{}", response.text());
    assert_eq!(response.json()["system"], "arm64");
    let passed = |nodes: &Nodes, node| nodes.log(node).contains("system 99.0.0 passed its trial period");
    for count in 1..=2 {
        nodes.wait("another Pi to pass its trial", |nodes| {
            assert!(nodes.invoke(2, "env"), "the function keeps running");
            assert!(!(nodes.is_on_trial(0) && nodes.is_on_trial(1)));
            ((0..2).filter(|node| passed(nodes, *node)).count() >= count).then_some(())
        });
    }

    let done = wait_for(&mut nodes, 2, "System 99.0.0 or later is running on 2 of 3 Pis.");
    assert_eq!(done["phase"], "done");
    assert!(
        done["sentences"]
            .to_string()
            .contains("Update it with bramble-99.0.0.update."),
        "{done}"
    );
    for node in 0..2 {
        let read = |path| fs::read_to_string(nodes.machine(node).join(path)).unwrap();
        assert!(read("dev/bramble/system-b").starts_with("the new root"));
        assert!(read("boot/firmware/config.txt").contains("\nos_prefix=b/"));
    }
}

#[test]
fn update_stops_if_the_firmware_does_not_support_trial_boots() {
    let mut nodes = one_pi(Firmware::IgnoresTryboot);
    assert_eq!(nodes.upload(0, UPDATES, new_system()).status, 202);

    let stopped = wait_for(&mut nodes, 0, "the firmware ignored the request");

    assert_eq!(stopped["nodes"][0]["system_version"], "0.7.0");
    wait_for(&mut nodes, 0, "\"phase\":\"stopped\"");
}

#[test]
fn power_cut_during_the_trial_boot_rolls_the_update_back() {
    let mut nodes = one_pi(Firmware::ObeysTryboot);
    assert_eq!(nodes.upload(0, UPDATES, new_system()).status, 202);
    nodes.wait("the trial", |nodes| nodes.is_on_trial(0).then_some(()));
    nodes.unplug(0);
    nodes.power_on(0);
    wait_for(&mut nodes, 0, "lost power or restarted during its trial");

    assert_eq!(nodes.upload(0, UPDATES, new_system()).status, 202);
    wait_for(&mut nodes, 0, "\"system_version\":\"99.0.0\"");
}

#[test]
fn system_update_is_not_committed_if_the_container_engine_fails() {
    let mut nodes = one_pi(Firmware::ObeysTryboot);
    assert_eq!(nodes.upload(0, UPDATES, new_system()).status, 202);
    nodes.break_engine(0);
    nodes.wait("the trial", |nodes| nodes.is_on_trial(0).then_some(()));
    nodes.advance(Duration::from_secs(60));

    assert!(nodes.is_on_trial(0));
    let testing = wait_for(&mut nodes, 0, "is testing system 99.0.0");
    assert_eq!(testing["nodes"][0]["system_version"], "0.7.0");
    let refused = nodes.upload(0, UPDATES, UpdateFile::new("99.0.0", "#!/bin/sh\n").pack());
    assert!(
        refused.text().contains("another update is in progress"),
        "{}",
        refused.text()
    );
}

#[test]
fn a_system_update_on_usb_is_preferred_over_a_program_update() {
    let mut nodes = one_pi(Firmware::ObeysTryboot);
    let machine = nodes.machine(0);
    plug_in(&machine);
    fs::write(
        machine.join("stick/program.update"),
        UpdateFile::new("99.0.0", "").pack(),
    )
    .unwrap();
    fs::write(machine.join("stick/system.update"), new_system()).unwrap();
    nodes.wait("the offer", |nodes| {
        run_stick_service(&machine);
        let offer = nodes.request(0, "GET", UPDATES, &Value::Null).text();
        offer
            .contains("bramble-99.0.0-arm64-system.update is on the USB stick")
            .then_some(())
    });

    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    let _sent = nodes.send(&admin, "POST", &format!("{UPDATES}/stick"), &Value::Null);

    nodes.wait("the trial", |nodes| {
        run_stick_service(&machine);
        nodes.is_on_trial(0).then_some(())
    });
}
