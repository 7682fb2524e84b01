//! Rolling updates of all Pis.

use std::{collections::BTreeSet, fs, time::Duration};

use fixtures::update::UpdateFile;
use serde_json::Value;
use tests::{
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use crate::{
    backup::{plug_in, run_stick_service},
    env, find_node, name, running,
};

const UPDATES: &str = "/api/v1/updates";

/// Returns an update file whose binary is a shell script, so it runs on any architecture.
fn new_version() -> Vec<u8> {
    UpdateFile::new("99.0.0", "#!/bin/sh\n").pack()
}

/// Returns the versions that the Pis run, or an empty set if node 0 does not respond.
fn versions(nodes: &mut Nodes) -> BTreeSet<String> {
    let list = nodes.list(0, "/api/v1/nodes");
    let versions = list
        .iter()
        .map(|node| node["version"].as_str().unwrap().to_owned());
    versions.collect()
}

#[test]
fn rolling_update_keeps_functions_running_and_updates_the_leader_last() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let up = nodes.wait("all to vote", |nodes| {
        let up = nodes.up(0);
        let votes = up.iter().filter(|node| node["votes"] == true).count();
        (votes == 3).then_some(up)
    });
    let leader = name(&find_node(&up, "leader", true));
    nodes.change(0, "POST", "/system/functions", &env(2));
    nodes.wait("the function", |nodes| nodes.invoke(0, "env").then_some(()));

    let response = nodes.upload(1, UPDATES, new_version());
    assert_eq!(response.status, 202, "{}", response.text());
    nodes.wait("all Pis to run the new version", |nodes| {
        assert!(
            (0..3).any(|node| nodes.invoke(node, "env")),
            "the function stays available"
        );
        (versions(nodes) == BTreeSet::from(["99.0.0".to_owned()])).then_some(())
    });
    let events = nodes.list(0, "/api/v1/activity");
    let turns = events.iter().filter_map(|event| {
        let text = event["text"].as_str().unwrap();
        Some(text.strip_suffix(" is updating to Bramble 99.0.0.")?.to_owned())
    });
    // The newest event comes first.
    let turns: Vec<_> = turns.collect();
    assert_eq!((turns.len(), &turns[0]), (3, &leader), "{turns:?}");

    let response = nodes.upload(0, UPDATES, new_version());
    assert_eq!(response.status, 409);
    assert!(
        response.text().contains("choose a newer file"),
        "{}",
        response.text()
    );
}

#[test]
fn an_update_stops_at_the_first_rollback_and_reports_the_reason() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let up = nodes.wait_for_up(0, 2);
    let first = find_node(&up, "leader", false);
    let number = nodes.number(&first);
    nodes.break_version(number, "99.0.0");

    let response = nodes.upload(0, UPDATES, new_version());
    assert_eq!(response.status, 202, "{}", response.text());
    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    let status = nodes.wait("the update to stop", |nodes| {
        let sent = nodes.send(&admin, "GET", UPDATES, &Value::Null);
        let status = nodes.wait_for_response(sent)?.json();
        (status["phase"] == "stopped").then_some(status)
    });
    let sentences = status["sentences"].to_string();
    assert!(
        sentences.contains(&format!("{} rolled back to ", name(&first)))
            && sentences.contains("exited 3 times"),
        "{sentences}"
    );
    assert!(!versions(&mut nodes).contains("99.0.0"));
}

#[test]
fn update_from_a_usb_stick_starts_after_confirmation() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.set_available_memory(0, 900);
    let machine = nodes.machine(0);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.wait_for_up(0, 1);
    let stick = format!("{UPDATES}/stick");
    let refused = nodes.request(0, "POST", &stick, &Value::Null);
    assert!(
        refused.status == 409 && refused.text().contains("plug in a stick"),
        "{}",
        refused.text()
    );

    plug_in(&machine);
    fs::write(machine.join("stick/bramble-99.0.0.update"), new_version()).unwrap();
    let status = nodes.wait("the offer", |nodes| {
        run_stick_service(&machine);
        let status = nodes.request(0, "GET", UPDATES, &Value::Null).json();
        (status["on_stick"] == "99.0.0").then_some(status)
    });
    let offer = "bramble-99.0.0.update is on the USB stick in ";
    assert!(status["sentences"].to_string().contains(offer), "{status}");
    nodes.wait("the offer in the activity list", |nodes| {
        let activity = nodes.request(0, "GET", "/api/v1/activity", &Value::Null).text();
        activity.contains(offer).then_some(())
    });
    assert_eq!(status["phase"], "none", "the update does not start automatically");

    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    let sent = nodes.send(&admin, "POST", &stick, &Value::Null);
    nodes.wait("the new version", |nodes| {
        run_stick_service(&machine);
        versions(nodes).contains("99.0.0").then_some(())
    });
    let response = nodes.wait_for_response(sent).expect("the bramble responds");
    assert_eq!(response.status, 202, "{}", response.text());
}

#[test]
fn update_rolls_back_after_five_minutes_without_a_container_engine() {
    let mut nodes = running(1);
    assert_eq!(nodes.upload(0, UPDATES, new_version()).status, 202);
    nodes.break_engine(0);
    nodes.advance(Duration::from_secs(330));
    let status = nodes.request(0, "GET", UPDATES, &Value::Null).json();
    assert_eq!(status["phase"], "stopped", "{status}");
    assert!(
        status["sentences"]
            .to_string()
            .contains("did not become healthy within 5 minutes"),
        "{status}"
    );
    assert!(!versions(&mut nodes).contains("99.0.0"));
}

#[test]
fn update_with_a_broken_controller_does_not_pass_its_trial_period() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.wait("the second controller", |nodes| {
        nodes.log(1).contains("started the controller").then_some(())
    });
    nodes.break_controller(1);
    assert_eq!(nodes.upload(0, UPDATES, new_version()).status, 202);
    nodes.advance(Duration::from_secs(60));
    let log = nodes.log(1);
    assert!(
        log.contains("version=99.0.0") && !log.contains("passed its trial period"),
        "{log}"
    );
}
