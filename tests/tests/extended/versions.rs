//! Tests that run the previous release and the current version in the same bramble, as happens during an update. The
//! nodes are real processes.
//!
//! `BRAMBLE_RELEASED` names the previous release's binary, and `BRAMBLE_TOO_OLD` that of an older one.
//! `scripts/test-all versions` builds both.

mod apps;
mod features;
mod names;
mod protection;
mod source;
mod too_old;

use std::{collections::BTreeSet, fs, path::PathBuf};

use serde_json::{Value, json};
use tests::{
    demo::{program, wait_for},
    table::{KEY, Pi, Table},
};

/// Returns the binary of the previous release.
fn released() -> PathBuf {
    binary("BRAMBLE_RELEASED")
}

/// Returns the binary of a release that is too old to share a bramble with this one.
fn too_old() -> PathBuf {
    binary("BRAMBLE_TOO_OLD")
}

fn binary(variable: &str) -> PathBuf {
    let program = std::env::var_os(variable);
    program
        .unwrap_or_else(|| panic!("`scripts/test-all versions` sets {variable}"))
        .into()
}

/// Waits until every Pi runs a voting controller and reports the same leader. Returns the leader's index.
fn leader(table: &Table) -> usize {
    let leader_of = |pi: &Pi| {
        let nodes = pi.nodes();
        let voters = nodes
            .iter()
            .filter(|node| node["votes"] == true && node["phase"] == "up");
        let leader = nodes.iter().find(|node| node["leader"] == true)?;
        let address = leader["address"].as_str()?.parse().ok()?;
        let index = table.pis.iter().position(|pi| pi.node_port == address)?;
        (voters.count() == table.pis.len()).then_some(index)
    };
    wait_for("one leader that all follow", || {
        let leaders: Option<BTreeSet<usize>> = table.pis.iter().map(leader_of).collect();
        leaders.filter(|leaders| leaders.len() == 1)?.pop_first()
    })
}

/// Waits until a function has a ready replica on every Pi and can be called through every Pi.
fn wait_until_served_everywhere(table: &Table, name: &str) {
    // A Pi that restarts slowly is marked as down, and its replicas then move back one at a time.
    wait::Wait::up_to(5 * wait::LIMIT).until(&format!("{name} to be ready on every Pi"), || {
        let path = format!("/api/v1/functions/openfaas-fn/{name}");
        let response = table.pis[0].admin().try_send("GET", &path, "")?;
        let function: Value = (response.status == 200).then(|| response.json())?;
        let placements = function["placements"].as_array()?;
        let ready = placements
            .iter()
            .filter(|placement| placement["phase"] == "ready");
        let nodes: BTreeSet<&str> = ready.filter_map(|placement| placement["node"].as_str()).collect();
        (nodes.len() == table.pis.len()).then_some(())
    });
    table.pis.iter().for_each(|pi| wait_until_served(pi, name));
}

fn wait_until_served(pi: &Pi, name: &str) {
    wait_for(&format!("{name} to respond"), || {
        let response = pi.client().try_send("GET", &format!("/function/{name}"), "")?;
        (response.status == 200).then_some(())
    });
}

/// Deploys one function through each Pi, and checks that all Pis run it.
fn deploy_through_each_pi(table: &Table, round: &str) {
    for (index, pi) in table.pis.iter().enumerate() {
        let name = format!("{round}-{index}");
        let function = json!({
            "service": name,
            "image": "bramble/env:latest",
            "labels": {"com.openfaas.scale.min": table.pis.len().to_string()},
        });
        let response = pi.admin().post_json("/system/functions", &function);
        assert_eq!(response.status, 202, "{}", response.text());
        wait_until_served_everywhere(table, &name);
    }
}

/// Starts a bramble of three voting controllers. The first Pi runs `founder` and leads, and the others run `other`.
fn mixed_bramble(founder: PathBuf, other: PathBuf) -> Table {
    let mut table = Table::new(3, KEY);
    for (index, pi) in table.pis.iter_mut().enumerate() {
        pi.program = if index == 0 {
            founder.clone()
        } else {
            other.clone()
        };
    }
    table.pis[0].power_on();
    table.pis[0].first_visit();
    table.pis[1..].iter_mut().for_each(Pi::power_on);
    assert_eq!(leader(&table), 0);
    table
}

/// Stops the first Pi, and waits until another one leads.
fn stop_founder(table: &mut Table) {
    table.pis[0].shut_down();
    wait_for("another Pi to lead", || {
        let nodes = table.pis[1].nodes();
        let leader = nodes.iter().find(|node| node["leader"] == true)?;
        (leader["address"] != table.pis[0].node_port.to_string()).then_some(())
    });
}

/// Exercises the bramble three times: while the leader runs the `founder` binary, while it runs the `other` binary, and
/// after all Pis have been updated.
fn run_side_by_side(founder: PathBuf, other: PathBuf) {
    let mut table = mixed_bramble(founder, other);
    let mut features = features::Features::deploy(&table);
    let mut round = |table: &Table, name: &str| {
        deploy_through_each_pi(table, name);
        features.exercise(table, name);
    };
    round(&table, "first");

    stop_founder(&mut table);
    table.pis[0].power_on();
    assert_ne!(leader(&table), 0);
    round(&table, "second");

    for index in 0..table.pis.len() {
        if table.pis[index].program != program() {
            table.pis[index].shut_down();
            table.pis[index].program = program();
            table.pis[index].power_on();
            leader(&table);
        }
    }
    round(&table, "third");
    for name in [
        "first-0", "first-1", "first-2", "second-0", "second-1", "second-2",
    ] {
        wait_until_served_everywhere(&table, name);
    }
    for pi in &table.pis {
        let log = pi.log();
        let error = log
            .lines()
            .find(|line| line.contains("update this node") || line.contains("is damaged"));
        assert_eq!(error, None);
    }
}

#[test]
fn current_version_takes_over_from_a_leader_on_the_previous_release() {
    run_side_by_side(released(), program());
}

#[test]
fn previous_release_takes_over_from_a_leader_on_the_current_version() {
    run_side_by_side(program(), released());
}

/// Returns the time, actor and function of each event, newest first. The text is omitted because its wording differs
/// between versions.
fn events(pi: &Pi) -> Vec<Vec<Value>> {
    let fields = ["time", "actor", "function"];
    let events = get(pi, "/api/v1/activity?limit=400");
    let events = events.as_array().unwrap().iter();
    events
        .map(|event| fields.iter().map(|field| event[field].clone()).collect())
        .collect()
}

/// Repeats a request as the admin until it succeeds, and returns the response.
fn get(pi: &Pi, path: &str) -> Value {
    wait_for(path, || {
        let response = pi.admin().try_send("GET", path, "")?;
        (response.status == 200).then(|| response.json())
    })
}

fn has_snapshot(pi: &Pi) -> bool {
    let mut files = fs::read_dir(pi.folder.join("state/raft"))
        .into_iter()
        .flatten()
        .flatten();
    files.any(|file| file.file_name().to_string_lossy().starts_with("snapshot-"))
}

#[test]
fn previous_release_reads_the_log_and_the_snapshot_of_the_current_version() {
    let mut table = mixed_bramble(program(), released());
    features::Features::deploy(&table).exercise(&table, "before");

    // A controller writes a snapshot after 2,000 commands, and then deletes most of its log.
    let admin = table.pis[0].admin();
    let secret = |value: &str| json!({"name": "key", "value": value});
    assert_eq!(admin.post_json("/system/secrets", &secret("first")).status, 202);
    for number in 0..2100 {
        let changed = admin.send("PUT", "/system/secrets", secret(&number.to_string()).to_string());
        assert_eq!(changed.status, 202, "{}", changed.text());
    }
    wait_for("a snapshot", || has_snapshot(&table.pis[0]));

    // Damage a controller's log to make it fetch the leader's snapshot.
    let pi = &mut table.pis[2];
    pi.unplug();
    pi.damage_log();
    pi.power_on();
    wait_for("the leader's snapshot to replace the damaged log", || {
        pi.folder.join("state/raft-damaged").exists() && has_snapshot(pi)
    });
    let marker = json!({"service": "after-the-snapshot", "image": "bramble/env:latest"});
    assert_eq!(admin.post_json("/system/functions", &marker).status, 202);
    wait_until_served(&table.pis[2], "after-the-snapshot");
    wait_for("all controllers to be up to date", || {
        let is_repaired = !json!(table.pis[0].nodes())
            .to_string()
            .contains("controller-damaged");
        (is_repaired && table.pis.iter().all(|pi| pi.has_logged("after-the-snapshot"))).then_some(())
    });

    // Once the first Pi is stopped, a majority needs both controllers that run the previous release.
    let before = events(&table.pis[0]);
    stop_founder(&mut table);
    let after = events(&table.pis[1]);
    // Older events may have been dropped to make room for new ones.
    for event in &before[..20] {
        assert!(after.contains(event), "{event:?} is missing");
    }
    wait_for("the released leader to accept a change", || {
        let change = secret("last").to_string();
        let changed = table.pis[1].admin().try_send("PUT", "/system/secrets", change)?;
        (changed.status == 202).then_some(())
    });
}
