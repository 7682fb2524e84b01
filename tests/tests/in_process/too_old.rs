//! Pis that are too old for their bramble, and the reverse. Their programs only claim an old version, so
//! `extended/versions` repeats these cases with a released one.

use std::time::Duration;

use api::{release::OLDEST_PEER, updates::Version};
use fixtures::update::UpdateFile;
use serde_json::Value;
use tests::{
    in_process::{Firmware, Nodes},
    table::KEY,
};

use crate::{deploy_and_wait, env};

const TOO_OLD: &str = "0.0.1";

/// Starts a bramble of two Pis. The first one leads.
fn start(mut nodes: Nodes) -> Nodes {
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.wait_for_up(0, 2);
    nodes
}

/// Restarts a Pi with a program that is too old.
pub(crate) fn return_too_old(nodes: &mut Nodes, node: usize) {
    nodes.unplug(node);
    nodes.set_version(node, TOO_OLD);
    nodes.power_on(node);
}

fn upload(nodes: &mut Nodes, file: &UpdateFile) {
    let response = nodes.upload(0, "/api/v1/updates", file.pack());
    assert_eq!(response.status, 202, "{}", response.text());
}

pub(crate) fn upload_current_version(nodes: &mut Nodes) {
    upload(
        nodes,
        &UpdateFile::new(&Version::current().to_string(), "#!/bin/sh\n"),
    );
}

#[test]
fn too_old_pi_serves_nothing_until_it_has_installed_the_update() {
    let mut nodes = start(Nodes::new(2, KEY));
    deploy_and_wait(&mut nodes, &env(2));

    return_too_old(&mut nodes, 1);

    nodes.wait("the message", |nodes| {
        let is_shown = nodes
            .screen(1)
            .starts_with("This Pi runs Bramble 0.0.1, which is too old");
        (is_shown && nodes.replicas(1) == 0 && nodes.invoke(0, "env")).then_some(())
    });
    assert!(!nodes.invoke(1, "env"));
    assert_eq!(nodes.up(0).len(), 1);
    let list = nodes.request(0, "GET", "/api/v1/problems", &Value::Null).json();
    let kinds = list["problems"]
        .as_array()
        .unwrap()
        .iter()
        .map(|problem| &problem["kind"]);
    // The test computer's disk may be nearly full.
    let kinds: Vec<_> = kinds.filter(|kind| *kind != "card-full").collect();
    assert_eq!(kinds, ["node-too-old"], "{list}");

    upload_current_version(&mut nodes);

    nodes.wait_for_up(0, 2);
    nodes.wait("the Pi to serve calls", |nodes| {
        nodes.invoke(1, "env").then_some(())
    });
    assert_eq!(nodes.screen(1), "");
}

#[test]
fn too_old_pi_reboots_into_a_system_update() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.give_slots(1, Firmware::ObeysTryboot);
    let mut nodes = start(nodes);
    return_too_old(&mut nodes, 1);
    nodes.wait_for_up(0, 1);

    upload(&mut nodes, &UpdateFile::system("99.0.0", "arm64", "the new root"));

    nodes.wait("the new system", |nodes| {
        nodes
            .log(1)
            .contains("system 99.0.0 passed its trial period")
            .then_some(())
    });
}

#[test]
fn single_pi_refuses_an_update_that_skips_a_release_without_running_its_controller() {
    for is_system in [false, true] {
        let mut nodes = Nodes::new(1, KEY);
        nodes.give_slots(0, Firmware::ObeysTryboot);
        nodes.set_version(0, TOO_OLD);
        nodes.power_on(0);
        nodes.first_visit(0);
        deploy_and_wait(&mut nodes, &env(1));

        if is_system {
            upload(&mut nodes, &UpdateFile::system("99.0.0", "arm64", "the new root"));
        } else {
            upload_current_version(&mut nodes);
        }

        let count = |nodes: &Nodes, text: &str| nodes.log(0).matches(text).count();
        nodes.wait("the rollback", |nodes| {
            (count(nodes, " starts name=") == 3 && nodes.invoke(0, "env")).then_some(())
        });
        assert_eq!(count(&nodes, "started the controller"), 2);
        let advice = format!("install Bramble {OLDEST_PEER} on all Pis first");
        nodes.wait("the advice", |nodes| {
            let status = nodes.request(0, "GET", "/api/v1/updates", &Value::Null).json();
            (status["phase"] == "stopped" && status["sentences"].to_string().contains(&advice)).then_some(())
        });
    }
}

#[test]
fn new_pi_joins_only_once_the_leader_is_no_longer_too_old() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.set_version(0, TOO_OLD);
    nodes.power_on(0);
    nodes.first_visit(0);
    deploy_and_wait(&mut nodes, &env(1));
    // Let the leader announce its role.
    nodes.advance(Duration::from_secs(2));

    nodes.power_on(1);

    nodes.wait("the message", |nodes| {
        nodes
            .screen(1)
            .contains("the bramble is too old for this node")
            .then_some(())
    });
    nodes.unplug(0);
    nodes.set_version(0, &OLDEST_PEER.to_string());
    nodes.power_on(0);
    nodes.wait_for_up(0, 2);
}
