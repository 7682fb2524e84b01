//! Updates Pis from a release that is too old to share a bramble with this one. That release's program installs the
//! update and launches it.

use std::{fs, thread::sleep, time::Duration};

use api::{release::OLDEST_PEER, updates::Version};
use fixtures::update::{PUBLIC_KEY, UpdateFile};
use serde_json::{Value, json};
use tests::{
    demo::{program, wait_for},
    table::{KEY, Pi, Table},
};

use super::{deploy_through_each_pi, get, leader, too_old, wait_until_served, wait_until_served_everywhere};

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
    let first = &table.pis[0];
    wait_for("all Pis to join", || {
        first.nodes().iter().filter(|node| node["phase"] == "up").count() == count
    });
    let labels = json!({"com.openfaas.scale.min": count.to_string()});
    let function = json!({"service": "env", "image": "bramble/env:latest", "labels": labels});
    assert_eq!(
        first.admin().post_json("/system/functions", &function).status,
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
    for path in ["/function/env", "/map/env"] {
        assert!(!old.admin().post(path, "[1]").status.is_success(), "{path}");
    }

    upload_current_version(leader);

    assert_updated(&mut table);
}

#[test]
fn update_that_skips_a_release_rolls_back_and_names_the_one_to_install_first() {
    for count in [1, 3] {
        let table = old_bramble(count);
        leader(&table);

        upload_current_version(&table.pis[0]);

        let status = wait_for("the update to stop", || {
            let response = table.pis[0].admin().try_send("GET", "/api/v1/updates", "")?;
            let status: Value = (response.status == 200).then(|| response.json())?;
            (status["phase"] == "stopped").then_some(status)
        });
        let advice = format!("install Bramble {OLDEST_PEER} on all Pis first");
        assert!(status["sentences"].to_string().contains(&advice), "{status}");
        leader(&table);
        deploy_through_each_pi(&table, "after");
    }
}

#[test]
fn new_package_is_elected_only_by_pis_that_have_it_too() {
    let mut table = old_bramble(3);
    let first = leader(&table);
    let (old, off) = ((first + 1) % 3, (first + 2) % 3);
    table.pis.iter_mut().for_each(Pi::shut_down);
    table.pis[first].program = program();
    table.pis[first].power_on();
    table.pis[old].power_on();
    sleep(Duration::from_secs(10));
    table.pis[off].power_on();
    assert_ne!(leader(&table), first);

    table.pis.iter_mut().for_each(Pi::shut_down);
    for pi in &mut table.pis {
        pi.program = program();
    }
    table.power_on();

    leader(&table);
    deploy_through_each_pi(&table, "after");
}
