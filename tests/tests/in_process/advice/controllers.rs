//! Controllers that are missing, damaged or stuck.

use std::fs;

use api::{problems::ProblemKind, settings::file::DEFAULT_NAME};
use serde_json::{Value, json};
use tests::{
    advice::{Cleared, Owner, Pis as _, Row, subject},
    in_process::Nodes,
    table::KEY,
};

use super::{change_card, start, start_some};
use crate::{find_node, name, too_old};

/// Returns a follower among three Pis, other than the one that gets the requests.
fn follower(nodes: &mut Nodes) -> usize {
    let leader = find_node(&nodes.up(0), "leader", true);
    if nodes.number(&leader) == 2 { 1 } else { 2 }
}

/// Applies `fault` to the leader of two Pis, recovers the bramble on the other one, and replaces the leader's card.
fn lose_leader(row: Row, fault: impl FnOnce(&mut Owner<Nodes>, usize)) -> Cleared {
    let mut owner = start(row, 2);
    let entry = find_node(&owner.pis.up(0), "leader", true);
    let leader = owner.pis.number(&entry);
    owner.via = 1 - leader;
    fault(&mut owner, leader);
    owner.sees_problem();
    // The new leader reports the old one until it has been replaced.
    owner
        .unrelated
        .extend([ProblemKind::NodeLost, ProblemKind::ControllerLost]);
    owner.request("POST", "/api/v1/recover", &json!({"bramble": DEFAULT_NAME}));
    owner.replaces(&name(&entry), |nodes| change_card(nodes, leader));
    owner.wait("the Pi to have no problem", |owner| {
        let list = owner.request("GET", "/api/v1/problems", &Value::Null).to_string();
        (!list.contains("node-lost:") && !list.contains("controller-lost:")).then_some(())
    });
    owner.sees_it_clear()
}

pub(super) fn dead_leader_of_two(row: Row) -> Cleared {
    lose_leader(row, |owner, leader| owner.pis.unplug(leader))
}

pub(super) fn unwritable_leader(row: Row) -> Cleared {
    lose_leader(row, |owner, leader| {
        owner.unrelated.push(ProblemKind::ControllerStopped);
        owner.pis.unplug(leader);
        owner.pis.break_controller(leader);
        owner.pis.power_on(leader);
    })
}

/// There is no leader to report this fault to. The Pi's own page gives the advice, and the alert is about the quorum.
pub(super) fn damaged_only_voter(row: Row) -> Cleared {
    let alert = Row {
        kind: ProblemKind::NoLeader,
        advice: "recover the bramble",
        ..row
    };
    lose_leader(alert, |owner, leader| {
        owner.pis.unplug(leader);
        owner.pis.damage_log(leader);
        owner.pis.power_on(leader);
        owner.wait("the advice on the damaged Pi", |owner| {
            let page = owner.pis.exchange(leader, "GET", "/ui/", &Value::Null)?.text();
            (page.contains(row.advice) && page.contains("Replace this Pi")).then_some(())
        });
    })
}

/// The first time, the controller repairs itself before an alert is due.
pub(super) fn damaged_follower(row: Row) -> Cleared {
    let mut owner = start(row, 3);
    let node = follower(&mut owner.pis);
    owner.pis.unplug(node);
    owner.pis.damage_log(node);
    owner.pis.power_on(node);
    owner.sees_problem();
    owner.sees_it_clear()
}

pub(super) fn too_old_follower(row: Row) -> Cleared {
    let mut owner = start(row, 3);
    let node = follower(&mut owner.pis);
    too_old::return_too_old(&mut owner.pis, node);
    owner.sees_problem();
    too_old::upload_current_version(&mut owner.pis);
    owner.sees_it_clear()
}

pub(super) fn lagging_follower(row: Row) -> Cleared {
    let mut owner = start(row, 3);
    let node = follower(&mut owner.pis);
    // With a folder in its place, the card cannot store the file in which a large entry arrives.
    let obstacle = owner.pis.folder(node).join("raft/snapshot.incoming");
    fs::create_dir(&obstacle).unwrap();
    owner.request(
        "POST",
        "/system/secrets",
        &json!({"name": "large", "value": "x".repeat(100_000)}),
    );
    owner.sees_problem();
    fs::remove_dir(obstacle).unwrap();
    owner.sees_it_clear()
}

pub(super) fn unwritable_log(row: Row) -> Cleared {
    let mut owner = start(row, 2);
    owner.pis.unplug(1);
    owner.pis.break_controller(1);
    owner.pis.power_on(1);
    let problem = owner.sees_problem();
    owner.replaces(subject(&problem), |nodes| change_card(nodes, 1));
    owner.sees_it_clear()
}

pub(super) fn only_two_pis(row: Row) -> Cleared {
    let mut owner = start_some(row, Nodes::new(3, KEY), 2);
    owner.pis.pass(9 * 60);
    owner.sees_problem();
    owner.pis.power_on(2);
    owner.sees_it_clear()
}
