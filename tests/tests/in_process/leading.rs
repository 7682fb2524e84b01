//! Replacing a leader that dies, freezes or is cut off, and choosing the controllers.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

use crate::{env, find_node, name};

/// Starts a bramble of four nodes, three of which vote.
pub(crate) fn four_with_three_controllers() -> Nodes {
    let mut nodes = Nodes::new(4, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    wait_for_three_votes(&mut nodes);
    nodes
}

/// Waits until four nodes are up, and three of them vote.
pub(crate) fn wait_for_three_votes(nodes: &mut Nodes) {
    nodes.wait("four nodes, three of which vote", |nodes| {
        let up = nodes.up(0);
        let voters = up.iter().filter(|node| node["votes"] == true).count();
        ((voters, up.len()) == (3, 4)).then_some(())
    });
}

#[test]
fn a_dead_leader_is_replaced_within_seconds_without_failed_calls() {
    let mut nodes = four_with_three_controllers();
    nodes.change(0, "POST", "/system/functions", &env(4));
    nodes.wait("a replica on each", |nodes| {
        (0..4).all(|node| nodes.replicas(node) == 1).then_some(())
    });
    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let worker = nodes.number(&find_node(&up, "controller", false));
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(worker, "env").then_some(())
    });

    nodes.unplug(leader);
    let died = nodes.now();
    assert!(nodes.invoke(worker, "env"));
    let change = json!({"serviceName": "env", "replicas": 3});
    nodes.change(worker, "POST", "/system/scale-function/env", &change);
    let elapsed = nodes.now() - died;
    println!("a change was accepted {elapsed:?} after the leader died");
    assert!(elapsed < Duration::from_secs(3), "{elapsed:?}");
    nodes.wait("the old leader to be marked as down", |nodes| {
        (nodes.up(worker).len() == 3).then_some(())
    });

    nodes.power_on(leader);
    nodes.wait_for_up(worker, 4);
}

#[test]
fn a_frozen_leader_is_replaced_without_marking_other_nodes_down() {
    let mut nodes = four_with_three_controllers();
    let up = nodes.up(0);
    let frozen = find_node(&up, "leader", true);
    let number = nodes.number(&frozen);
    let other = (number + 1) % 4;

    nodes.freeze(number, true);
    nodes.wait_for_up(other, 3);
    nodes.advance(Duration::from_secs(5));
    let activity = nodes
        .request(other, "GET", "/api/v1/activity", &json!(null))
        .text();
    assert_eq!(
        activity.matches("unplugged or unreachable").count(),
        1,
        "{activity}"
    );
    assert!(
        activity.contains(&format!("{} is unplugged", name(&frozen))),
        "{activity}"
    );
    for node in (0..4).filter(|node| *node != number) {
        nodes.wait_for_up(node, 3);
    }

    nodes.freeze(number, false);
    nodes.wait_for_up(number, 4);
    assert_eq!(
        nodes
            .up(number)
            .iter()
            .filter(|node| node["leader"] == true)
            .count(),
        1
    );
}

#[test]
fn isolated_leader_rejects_changes_and_is_replaced() {
    let mut nodes = four_with_three_controllers();
    let leader = find_node(&nodes.up(0), "leader", true);
    let isolated = nodes.number(&leader);
    let other = (isolated + 1) % 4;

    nodes.cut_off(&[isolated]);
    nodes.wait("another leader", |nodes| {
        let up = nodes.up(other);
        (up.len() == 3 && up.iter().any(|node| node["leader"] == true)).then_some(())
    });
    nodes.change(other, "POST", "/system/functions", &env(2));
    let refused = nodes.request(isolated, "POST", "/system/functions", &env(4));
    assert_eq!(refused.status, 503, "{}", refused.text());

    nodes.cut_off(&[]);
    nodes.wait_for_up(isolated, 4);
    nodes.wait("the old leader to catch up", |nodes| {
        let function = nodes
            .request(isolated, "GET", "/system/function/env", &json!(null))
            .json();
        (function["replicas"] == 2).then_some(())
    });
}

#[test]
fn damaged_controllers_report_when_no_leader_can_restore_their_state() {
    let mut nodes = four_with_three_controllers();
    let mut controllers = nodes.up(0);
    controllers.retain(|node| node["controller"] == true);
    let damaged = [0, 1].map(|controller| nodes.number(&controllers[controller]));
    (0..4).for_each(|node| nodes.unplug(node));
    damaged.iter().for_each(|node| nodes.damage_log(*node));
    for start in ["after the damage", "after another power cut"] {
        nodes.power_on_all();
        // The controllers wait this long for a leader before reporting the problem.
        nodes.advance(Duration::from_secs(60));
        for node in damaged {
            nodes.wait(start, |nodes| {
                let visitor = nodes.visitor(node);
                let response = nodes.request_as(&visitor, "GET", "/ui/", &json!(null));
                let expected = "there is no leader with a complete copy";
                (response.status == 503 && response.text().contains(expected)).then_some(())
            });
        }
        (0..4).for_each(|node| nodes.unplug(node));
    }
}

#[test]
fn pinning_and_excluding_nodes_changes_the_set_of_controllers() {
    let mut nodes = four_with_three_controllers();
    let controllers = |nodes: &mut Nodes| -> BTreeSet<String> {
        let up = nodes.up(0);
        let controllers = up.iter().filter(|node| node["controller"] == true);
        controllers.map(name).collect()
    };
    let want = |nodes: &mut Nodes, node: &str, want: &str| {
        let path = format!("/api/v1/nodes/{node}/controller");
        nodes.change(0, "PUT", &path, &json!({"wish": want}));
    };
    let up = nodes.up(0);
    let (leader, worker) = (
        name(&find_node(&up, "leader", true)),
        name(&find_node(&up, "controller", false)),
    );
    let other = controllers(&mut nodes)
        .into_iter()
        .find(|controller| *controller != leader)
        .unwrap();

    want(&mut nodes, &worker, "pinned");
    want(&mut nodes, &other, "excluded");
    nodes.wait("the pinned node to be a controller", |nodes| {
        let current = controllers(nodes);
        (current.contains(&worker) && !current.contains(&other) && current.len() == 3).then_some(())
    });

    want(&mut nodes, &leader, "excluded");
    nodes.wait("another leader", |nodes| {
        let up = nodes.up(0);
        let current_leader = up.iter().find(|node| node["leader"] == true)?;
        (name(current_leader) != leader).then_some(())
    });
    nodes.wait("the old leader to become a worker", |nodes| {
        (!controllers(nodes).contains(&leader)).then_some(())
    });
    nodes.change(
        0,
        "POST",
        "/system/secrets",
        &json!({"name": "after", "value": "x"}),
    );
}
