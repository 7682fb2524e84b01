//! What users see and what still works during a loss of quorum.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use tests::{
    http_client::{Client, TestResponse},
    in_process::Nodes,
    table::PASSWORD,
};

use crate::{
    env, find_node,
    leading::{four_with_three_controllers, wait_for_three_votes},
    name,
};

const NO_QUORUM_MESSAGE: &str =
    "Too many Pis are offline to make changes. Functions keep running. Plug one of the Pis back in.";

/// Time within which every node detects a loss of quorum.
const DETECTION_TIME: Duration = Duration::from_millis(4500);

const STALE: &str = "x-bramble-stale";

fn get(nodes: &mut Nodes, node: usize, path: &str) -> TestResponse {
    nodes.request(node, "GET", path, &Value::Null)
}

/// Returns the leader, the two other controllers and the node without a controller.
pub(super) fn roles(nodes: &mut Nodes) -> (usize, [usize; 2], usize) {
    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let worker = nodes.number(&find_node(&up, "controller", false));
    let mut others = (0..4).filter(|node| *node != leader && *node != worker);
    let others = [(); 2].map(|()| others.next().unwrap());
    (leader, others, worker)
}

/// Starts four nodes with a replica on each.
pub(super) fn four_with_replicas() -> Nodes {
    let mut nodes = four_with_three_controllers();
    nodes.change(0, "POST", "/system/functions", &env(4));
    nodes.wait("a replica on each", |nodes| {
        (0..4)
            .all(|node| nodes.replicas(node) == 1 && nodes.invoke(node, "env"))
            .then_some(())
    });
    nodes
}

/// Unplugs the nodes in `off`, and asserts that every remaining node reports the outage correctly.
fn assert_outage_reported(nodes: &mut Nodes, off: &[usize]) {
    let placements = nodes.wait("four ready replicas", |nodes| {
        let function = get(nodes, 0, "/api/v1/functions/openfaas-fn/env").json();
        let placements = function["placements"].as_array()?.clone();
        let ready = placements
            .iter()
            .filter(|placement| placement["phase"] == "ready")
            .count();
        ((ready, placements.len()) == (4, 4)).then_some(placements)
    });
    let all = get(nodes, 0, "/api/v1/nodes").json();
    let (missing, remaining): (Vec<Value>, Vec<Value>) = all
        .as_array()
        .unwrap()
        .iter()
        .cloned()
        .partition(|node| off.contains(&nodes.number(node)));
    let missing = missing.iter().filter(|node| node["controller"] == true);
    let missing: Vec<String> = missing.map(name).collect();
    let serves = |placement: &&Value| remaining.iter().any(|node| node["name"] == placement["node"]);
    let ready = placements.iter().filter(serves).count();
    off.iter().for_each(|node| nodes.unplug(*node));
    nodes.advance(DETECTION_TIME);

    let on: BTreeSet<usize> = (0..4).filter(|node| !off.contains(node)).collect();
    for node in &on {
        let response = get(nodes, *node, "/api/v1/nodes");
        let age: u64 = response.header(STALE).parse().unwrap();
        assert!((3..10).contains(&age), "{age}");
        let shown = response.json();
        let shown = shown.as_array().unwrap();
        let up = shown.iter().filter(|node| node["phase"] == "up");
        let up: BTreeSet<usize> = up.map(|node| nodes.number(node)).collect();
        assert_eq!(up, on, "at node {node} with {off:?} off");
        assert!(shown.iter().all(|node| node["leader"] == false), "{shown:#?}");

        let function = get(nodes, *node, "/system/function/env").json();
        assert_eq!(function["availableReplicas"], ready, "{function}");
        let leader = get(nodes, *node, "/api/v1/leader");
        let refused = nodes.request(*node, "POST", "/system/functions", &env(2));
        for response in [leader, refused] {
            let text = response.text();
            assert!(
                response.status == 503 && text.contains(NO_QUORUM_MESSAGE),
                "{text}"
            );
            assert!(missing.iter().all(|name| text.contains(name)), "{text}");
        }
        assert!(nodes.invoke(*node, "env"), "functions keep running");
    }
}

#[test]
fn every_node_reports_quorum_loss_and_which_nodes_are_down() {
    let mut nodes = four_with_replicas();
    for case in ["the leader and another controller", "both others", "all but one"] {
        let (leader, others, worker) = roles(&mut nodes);
        let off = match case {
            "the leader and another controller" => vec![leader, others[0]],
            "both others" => others.to_vec(),
            _ => vec![leader, others[0], worker],
        };
        println!("{case}: {off:?}");
        assert_outage_reported(&mut nodes, &off);
        off.iter().for_each(|node| nodes.power_on(*node));
        nodes.wait("a leader", |nodes| {
            let response = get(nodes, others[1], "/api/v1/nodes");
            response.header(STALE).is_empty().then_some(())
        });
        wait_for_three_votes(&mut nodes);
        let change = json!({"name": case.replace(' ', "-"), "value": "x"});
        nodes.change(others[1], "POST", "/system/secrets", &change);
        let response = get(&mut nodes, others[1], "/api/v1/nodes");
        assert_eq!(response.header(STALE), "", "responses are no longer stale");
    }
}

#[test]
fn a_new_leader_that_loses_quorum_shows_the_remaining_nodes_as_up() {
    let mut nodes = four_with_replicas();
    let (lost, others, worker) = roles(&mut nodes);
    let elections = |nodes: &Nodes| others.map(|node| nodes.log(node).matches("became the leader").count());
    let before = elections(&nodes);
    nodes.freeze(lost, true);
    let winner = nodes.wait("a new leader", |nodes| {
        (0..2).find(|other| elections(nodes)[*other] > before[*other])
    });
    let (leader, follower) = (others[winner], others[1 - winner]);
    nodes.freeze(follower, true);
    nodes.advance(DETECTION_TIME);

    let up = nodes.up(leader);
    let up: BTreeSet<usize> = up.iter().map(|node| nodes.number(node)).collect();
    assert_eq!(up, [leader, worker].into());
}

#[test]
fn nodes_are_not_marked_down_immediately_after_quorum_returns() {
    let mut nodes = four_with_replicas();
    let (leader, [returning, lost], worker) = roles(&mut nodes);
    nodes.unplug(returning);
    nodes.unplug(lost);
    // Freezing the worker simulates an agent that is still trying to reach the lost controllers.
    nodes.freeze(worker, true);
    nodes.advance(2 * DETECTION_TIME);
    nodes.power_on(returning);
    nodes.wait("quorum", |nodes| {
        let response = get(nodes, leader, "/api/v1/nodes");
        response.header(STALE).is_empty().then_some(())
    });
    nodes.advance(Duration::from_secs(1));
    nodes.freeze(worker, false);

    let up = nodes.wait_for_up(leader, 3);
    assert!(up.iter().all(|node| nodes.number(node) != lost), "{up:#?}");
    let logs = [leader, returning].map(|node| nodes.log(node)).concat();
    assert_eq!(logs.matches(" as down").count(), 1, "{logs}");
}

#[test]
fn worker_reports_the_outage_when_no_controller_is_reachable() {
    let mut nodes = four_with_replicas();
    let (leader, others, worker) = roles(&mut nodes);
    let off = [leader, others[0], others[1]];
    off.iter().for_each(|node| nodes.unplug(*node));
    nodes.advance(DETECTION_TIME);
    let browser = nodes.visitor(worker).with("accept", "text/html");
    let page = nodes.request_as(&browser, "GET", "/ui/", &Value::Null);
    assert_eq!(page.status, 503);
    let page = page.text();
    assert!(
        page.contains(NO_QUORUM_MESSAGE) && page.contains("Missing: "),
        "{page}"
    );
    assert!(
        page.contains("href=\"/function/env\"") && page.matches("class=\"silent\"").count() == 3,
        "{page}"
    );
    let refused = nodes.request(worker, "POST", "/system/functions", &env(2));
    assert!(
        refused.status == 503 && refused.text().contains(NO_QUORUM_MESSAGE),
        "{}",
        refused.text()
    );
    assert!(nodes.invoke(worker, "env"), "functions keep running");

    others.iter().for_each(|node| nodes.power_on(*node));
    nodes.wait_for_up(worker, 3);
}

#[test]
fn a_leader_change_does_not_mark_responses_as_stale() {
    let mut nodes = four_with_replicas();
    let (leader, others, worker) = roles(&mut nodes);
    nodes.unplug(leader);
    let until = nodes.now() + Duration::from_secs(8);
    while nodes.now() < until {
        for node in [others[0], others[1], worker] {
            let response = get(&mut nodes, node, "/api/v1/functions");
            assert_eq!(response.header(STALE), "", "{}", response.text());
        }
        nodes.advance(Duration::from_millis(100));
    }
}

#[test]
fn signing_in_without_a_leader_grants_temporary_read_access() {
    let mut nodes = four_with_replicas();
    let (leader, others, _) = roles(&mut nodes);
    let existing = nodes.signed_in(others[1], "admin", PASSWORD);
    nodes.unplug(leader);
    nodes.unplug(others[0]);
    nodes.advance(DETECTION_TIME);

    let status = |nodes: &mut Nodes, client: &Client| {
        let response = nodes.request_as(client, "GET", "/api/v1/session", &Value::Null);
        response.status.as_u16()
    };
    assert_eq!(status(&mut nodes, &existing), 200, "existing sessions stay valid");
    let temporary = nodes.signed_in(others[1], "admin", PASSWORD);
    assert_eq!(status(&mut nodes, &temporary), 200);
    let page = nodes.request_as(&temporary, "GET", "/ui/", &Value::Null).text();
    assert!(page.contains(NO_QUORUM_MESSAGE), "{page}");
    let wrong = nodes.visitor(others[1]).signed_in("admin", "not the password");
    assert_eq!(status(&mut nodes, &wrong), 401);

    nodes.power_on(leader);
    nodes.wait("the temporary session to end", |nodes| {
        (status(nodes, &temporary) == 401).then_some(())
    });
    assert_eq!(status(&mut nodes, &existing), 200);
}

#[test]
fn election_does_not_delay_showing_a_frozen_leader_as_down() {
    let mut nodes = four_with_three_controllers();
    let (leader, others, _) = roles(&mut nodes);
    // Check both controllers, because one becomes the leader and the other stays a follower.
    let sessions = others.map(|other| nodes.signed_in(other, "admin", PASSWORD));
    nodes.freeze(leader, true);
    // Wait slightly over 3 s, because the leader's last heartbeat is still in flight.
    nodes.advance(Duration::from_millis(3200));
    let open = |session| nodes.send(session, "GET", "/api/v1/events", &Value::Null);
    let streams = sessions.each_ref().map(open);
    nodes.advance(Duration::from_millis(500));
    for (session, stream) in sessions.iter().zip(streams) {
        // Signing out ends the event stream.
        nodes.request_as(session, "POST", "/ui/sign-out", &Value::Null);
        let events = nodes.wait_for_response(stream).unwrap().text();
        let (_, first) = events.split_once("event: nodes\ndata: ").unwrap();
        let mut shown: Vec<Value> = serde_json::from_str(first.lines().next().unwrap()).unwrap();
        shown.retain(|node| node["phase"] != "up");
        let silent: Vec<usize> = shown.iter().map(|node| nodes.number(node)).collect();
        assert_eq!(silent, [leader], "{shown:#?}");
    }
}
