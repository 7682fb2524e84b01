//! Replacing a leader that dies, freezes or is cut off, and choosing the controllers.

use std::{collections::BTreeSet, time::Duration};

use serde_json::json;
use tests::{in_process::Nodes, table::KEY};

use crate::{env, name, that};

/// Starts a bramble of four nodes, three of which vote.
pub(crate) fn four_with_three_controllers() -> Nodes {
    let mut nodes = Nodes::set(4, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    wait_for_three_votes(&mut nodes);
    nodes
}

/// Waits until four nodes are up, and three of them vote.
pub(crate) fn wait_for_three_votes(nodes: &mut Nodes) {
    nodes.wait("four nodes, three of which vote", |nodes| {
        let up = nodes.up(0);
        let vote = up.iter().filter(|node| node["votes"] == true).count();
        ((vote, up.len()) == (3, 4)).then_some(())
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
    let leader = nodes.number(&that(&up, "leader", true));
    let simple = nodes.number(&that(&up, "controller", false));
    nodes.wait("the function to answer", |nodes| {
        nodes.invoke(simple, "env").then_some(())
    });

    nodes.unplug(leader);
    let died = nodes.now();
    assert!(nodes.invoke(simple, "env"));
    let change = json!({"serviceName": "env", "replicas": 3});
    nodes.change(simple, "POST", "/system/scale-function/env", &change);
    let took = nodes.now() - died;
    println!("a change is taken {took:?} after the leader died");
    assert!(took < Duration::from_secs(3), "{took:?}");
    nodes.wait("the dead one to be missed", |nodes| {
        (nodes.up(simple).len() == 3).then_some(())
    });

    nodes.power_on(leader);
    nodes.wait_for_up(simple, 4);
}

#[test]
fn a_frozen_leader_is_replaced_without_marking_other_nodes_down() {
    let mut nodes = four_with_three_controllers();
    let up = nodes.up(0);
    let frozen = that(&up, "leader", true);
    let number = nodes.number(&frozen);
    let other = (number + 1) % 4;

    nodes.freeze(number, true);
    nodes.wait_for_up(other, 3);
    nodes.pass(Duration::from_secs(5));
    let activity = nodes.ask(other, "GET", "/api/v1/activity", &json!(null)).text();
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
fn a_leader_that_is_cut_off_accepts_no_changes_and_the_others_continue() {
    let mut nodes = four_with_three_controllers();
    let leader = that(&nodes.up(0), "leader", true);
    let alone = nodes.number(&leader);
    let other = (alone + 1) % 4;

    nodes.cut_off(&[alone]);
    nodes.wait("another leader", |nodes| {
        let up = nodes.up(other);
        (up.len() == 3 && up.iter().any(|node| node["leader"] == true)).then_some(())
    });
    nodes.change(other, "POST", "/system/functions", &env(2));
    let refused = nodes.ask(alone, "POST", "/system/functions", &env(4));
    assert_eq!(refused.status, 503, "{}", refused.text());

    nodes.cut_off(&[]);
    nodes.wait_for_up(alone, 4);
    nodes.wait("the function there, too", |nodes| {
        let function = nodes
            .ask(alone, "GET", "/system/function/env", &json!(null))
            .json();
        (function["replicas"] == 2).then_some(())
    });
}

#[test]
fn damaged_controllers_report_that_no_leader_can_send_them_a_copy() {
    let mut nodes = four_with_three_controllers();
    let mut controllers = nodes.up(0);
    controllers.retain(|node| node["controller"] == true);
    let damaged = [0, 1].map(|controller| nodes.number(&controllers[controller]));
    (0..4).for_each(|node| nodes.unplug(node));
    damaged.iter().for_each(|node| nodes.damage_log(*node));
    for start in ["after the damage", "after another power cut"] {
        nodes.power_on_all();
        // The controllers wait this long for a leader before reporting the problem.
        nodes.pass(Duration::from_secs(60));
        for node in damaged {
            nodes.wait(start, |nodes| {
                let visitor = nodes.visitor(node);
                let answer = nodes.answer(&visitor, "GET", "/ui/", &json!(null));
                let told = "there is no leader with a complete copy";
                (answer.status == 503 && answer.text().contains(told)).then_some(())
            });
        }
        (0..4).for_each(|node| nodes.unplug(node));
    }
}

#[test]
fn a_pinned_node_becomes_a_controller_and_an_excluded_one_hands_over() {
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
    let (leader, none) = (
        name(&that(&up, "leader", true)),
        name(&that(&up, "controller", false)),
    );
    let other = controllers(&mut nodes)
        .into_iter()
        .find(|one| *one != leader)
        .unwrap();

    want(&mut nodes, &none, "pinned");
    want(&mut nodes, &other, "excluded");
    nodes.wait("the pinned node to be a controller", |nodes| {
        let now = controllers(nodes);
        (now.contains(&none) && !now.contains(&other) && now.len() == 3).then_some(())
    });

    want(&mut nodes, &leader, "excluded");
    nodes.wait("another leader", |nodes| {
        let up = nodes.up(0);
        let leads = up.iter().find(|node| node["leader"] == true)?;
        (name(leads) != leader).then_some(())
    });
    nodes.wait("the old one to be no controller any more", |nodes| {
        (!controllers(nodes).contains(&leader)).then_some(())
    });
    nodes.change(
        0,
        "POST",
        "/system/secrets",
        &json!({"name": "after", "value": "x"}),
    );
}
