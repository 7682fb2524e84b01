//! Updates Pis from a release that is too old to share a bramble with this one. That release's program installs the
//! update and launches it.

use std::fs;

use api::{release::OLDEST_PEER, updates::Version};
use fixtures::update::{PUBLIC_KEY, UpdateFile};
use serde_json::json;
use tests::{
    demo::{program, wait_for},
    table::{KEY, Pi, Table},
};

use super::{get, too_old, wait_until_served, wait_until_served_everywhere};

/// Starts a bramble on the old release, with a replica of `env` on every Pi. The first Pi leads.
fn old_bramble(count: usize) -> Table {
    let mut table = Table::new(count, KEY);
    for (index, pi) in table.pis.iter_mut().enumerate() {
        let key = pi.folder.join("update.pub");
        fs::write(&key, PUBLIC_KEY).unwrap();
        pi.extra_args = vec!["--update-key".to_owned(), key.display().to_string()];
        pi.program = too_old();
        pi.power_on();
        if index == 0 {
            pi.first_visit();
        }
    }
    let leader = &table.pis[0];
    wait_for("all Pis to join", || {
        leader.nodes().iter().filter(|node| node["phase"] == "up").count() == count
    });
    let labels = json!({"com.openfaas.scale.min": count.to_string()});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    assert_eq!(
        leader.admin().post_json("/system/functions", &function).status,
        202
    );
    wait_until_served_everywhere(&table, "env");
    table
}

fn upload_current_version(pi: &Pi) {
    let script = format!("#!/bin/sh\nexec '{}' \"$@\"\n", program().display());
    let file = UpdateFile::new(&Version::current().to_string(), &script);
    let response = pi.admin().post("/api/v1/updates", file.pack());
    assert_eq!(response.status, 202, "{}", response.text());
}

/// Waits until the last Pi is up with the current version, and checks that its original program starts that version again.
fn assert_updated(table: &mut Table) {
    let (count, version) = (table.pis.len(), Version::current().to_string());
    let pi = table.pis.last_mut().unwrap();
    for _ in 0..2 {
        wait_for("all Pis to run the current version", || {
            let nodes = pi.nodes().into_iter();
            nodes
                .filter(|node| node["phase"] == "up" && node["version"] == version)
                .count()
                == count
        });
        wait_until_served(pi, "env");
        pi.shut_down();
        pi.power_on();
    }
    let log = pi.log();
    assert!(log.matches(&format!("version={version}")).count() >= 2, "{log}");
    assert_eq!(log.matches("passed its trial period").count(), 1);
}

#[test]
fn pi_that_was_off_for_two_releases_is_told_so_and_installs_the_update() {
    let mut table = old_bramble(2);
    table.pis.iter_mut().rev().for_each(Pi::shut_down);
    table.pis[0].program = program();
    table.power_on();

    let (leader, old) = (&table.pis[0], &table.pis[1]);
    wait_for("the message", || {
        old.screen().contains("which is too old for its bramble")
    });
    let problems = get(leader, "/api/v1/problems").to_string();
    assert!(
        problems.contains("node-too-old:")
            && !problems.contains("node-lost")
            && !problems.contains("controller-"),
        "{problems}"
    );
    wait_until_served(leader, "env");
    assert_eq!(old.replicas(), 0);
    for path in ["/function/env", "/async-function/env", "/map/env"] {
        assert!(!old.admin().post(path, "[1]").status.is_success(), "{path}");
    }

    upload_current_version(leader);

    assert_updated(&mut table);
}

#[test]
fn single_pi_is_updated_directly() {
    let mut table = old_bramble(1);

    upload_current_version(&table.pis[0]);

    assert_updated(&mut table);
}

#[test]
fn update_of_several_pis_rolls_back_and_names_the_release_to_install_first() {
    let table = old_bramble(2);

    upload_current_version(&table.pis[0]);

    let status = wait_for("the update to stop", || {
        Some(get(&table.pis[0], "/api/v1/updates")).filter(|status| status["phase"] == "stopped")
    });
    let advice = format!("install Bramble {OLDEST_PEER} on all Pis first");
    assert!(status["sentences"].to_string().contains(&advice), "{status}");
    wait_until_served(&table.pis[1], "env");
}
