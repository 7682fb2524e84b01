//! Nodes that are unplugged one after another, and brief network outages.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{env, find_node, name};

/// Time between unplugging one node and the next.
const UNPLUG_INTERVAL: Duration = Duration::from_secs(30);

/// Starts `count` nodes, three of which are voting controllers.
fn with_three_voters(count: usize) -> Nodes {
    let mut nodes = Nodes::new(count, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    wait_for_voters(&mut nodes, count);
    nodes
}

/// Waits until `count` nodes are up and three of them vote.
fn wait_for_voters(nodes: &mut Nodes, count: usize) {
    nodes.wait("three voters", |nodes| {
        (nodes.up(0).len() == count && voters(nodes, 0).len() == 3).then_some(())
    });
}

/// Returns the names of the voting controllers, as reported by `node`.
fn voters(nodes: &mut Nodes, node: usize) -> BTreeSet<String> {
    let up = nodes.up(node);
    up.iter().filter(|node| node["votes"] == true).map(name).collect()
}

#[test]
fn cluster_accepts_changes_while_shrinking_from_five_nodes_to_one() {
    let mut nodes = with_three_voters(5);
    nodes.change(0, "POST", "/system/functions", &env(1));
    let mut powered: Vec<usize> = (0..5).collect();
    let is_leader = |node: &Value| node["leader"] == true;
    let is_follower = |node: &Value| node["votes"] == true && node["leader"] == false;
    // Only one of the last two nodes votes, so the other can be unplugged.
    let is_not_needed = |node: &Value| node["keep_on"] != true;
    let pulled: [fn(&Value) -> bool; 4] = [is_leader, is_follower, is_leader, is_not_needed];
    for (round, is_pulled) in pulled.into_iter().enumerate() {
        let up = nodes.up(powered[0]);
        assert_eq!(up.len(), powered.len(), "{up:?}");
        let node = up.iter().find(|node| is_pulled(node)).expect("a matching node");
        let node = nodes.number(node);
        nodes.unplug(node);
        powered.retain(|other| *other != node);
        let started = nodes.now();
        let change = json!({"serviceName": "env", "replicas": 2 + round % 2});
        nodes.wait("a change to be accepted", |nodes| {
            let response = nodes.request(powered[0], "POST", "/system/scale-function/env", &change);
            response.status.is_success().then_some(())
        });
        let elapsed = nodes.now() - started;
        println!(
            "{} remaining nodes accepted a change after {elapsed:?}",
            powered.len()
        );
        assert!(elapsed < Duration::from_secs(5), "{elapsed:?}");
        nodes.advance(UNPLUG_INTERVAL - elapsed);
    }
    let last = find_node(&nodes.up(powered[0]), "leader", true);
    assert_eq!(voters(&mut nodes, powered[0]), [name(&last)].into());

    (0..5)
        .filter(|node| *node != powered[0])
        .for_each(|node| nodes.power_on(node));
    wait_for_voters(&mut nodes, 5);
    let function = nodes
        .request(0, "GET", "/system/function/env", &Value::Null)
        .json();
    assert_eq!(function["replicas"], 3, "{function}");
}

#[test]
fn controller_is_not_replaced_after_a_ten_second_outage() {
    let mut nodes = with_three_voters(4);
    let changes = |nodes: &Nodes| {
        let logs = (0..4).map(|node| nodes.log(node));
        logs.map(|log| log.matches("changed the controller membership").count())
            .sum::<usize>()
    };
    nodes.advance(Duration::from_secs(5));
    let before = (changes(&nodes), voters(&mut nodes, 0));
    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let other = up
        .iter()
        .find(|node| node["votes"] == true && node["leader"] == false);
    let other = nodes.number(other.unwrap());
    for away in [other, leader] {
        nodes.cut_off(&[away]);
        nodes.advance(Duration::from_secs(10));
        nodes.cut_off(&[]);
        nodes.advance(Duration::from_secs(20));
        nodes.unplug(away);
        nodes.advance(Duration::from_secs(10));
        nodes.power_on(away);
        nodes.advance(Duration::from_secs(20));
    }
    nodes.wait_for_up(0, 4);
    assert_eq!((changes(&nodes), voters(&mut nodes, 0)), before);
}

#[test]
fn three_voters_are_restored_soon_after_a_partition_heals() {
    let mut nodes = with_three_voters(4);
    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let voter = up
        .iter()
        .find(|node| node["votes"] == true && node["leader"] == false);
    let voter = nodes.number(voter.unwrap());
    let isolated: Vec<_> = (0..4).filter(|node| ![leader, voter].contains(node)).collect();
    nodes.cut_off(&isolated);
    nodes.wait("a single voter", |nodes| {
        (voters(nodes, leader).len() == 1).then_some(())
    });
    nodes.cut_off(&[]);
    nodes.wait_for_up(leader, 4);
    let healed_at = nodes.now();
    wait_for_voters(&mut nodes, 4);
    // The elapsed time is simulated, so this limit does not depend on the machine's speed.
    let elapsed = nodes.now() - healed_at;
    assert!(elapsed < Duration::from_secs(6), "{elapsed:?}");
}

#[test]
fn lagging_controller_is_reported_until_it_catches_up() {
    let mut nodes = with_three_voters(3);
    let follower = find_node(&nodes.up(0), "leader", false);
    let number = nodes.number(&follower);
    // Put a directory at the path for incoming snapshots. The follower cannot remove it, and therefore cannot receive
    // data that is sent in chunks.
    let obstacle = nodes
        .machine(number)
        .with_extension("")
        .join("raft/snapshot.incoming");
    std::fs::create_dir(&obstacle).unwrap();
    let secret = json!({"name": "large", "value": "x".repeat(100_000)});
    nodes.change(0, "POST", "/system/secrets", &secret);
    let reported = |nodes: &mut Nodes| {
        let mut up = nodes.up(0);
        up.retain(|node| node["problems"][0]["code"] == "controller-behind");
        up
    };
    let stuck = nodes.wait("the lagging controller to be reported", |nodes| {
        reported(nodes).pop()
    });
    assert_eq!(name(&stuck), name(&follower));
    assert!(
        stuck["warnings"].to_string().contains("not catching up"),
        "{stuck}"
    );
    std::fs::remove_dir(obstacle).unwrap();
    nodes.wait("the controller to catch up", |nodes| {
        reported(nodes).is_empty().then_some(())
    });
}
