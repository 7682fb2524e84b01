//! Tests recovery after a majority of controllers is lost, including the case where those controllers return later.

use std::time::Duration;

use api::{settings::file::DEFAULT_NAME, v1::RecoveryCheck};
use serde_json::{Value, json};
use tests::{http_client::TestResponse, in_process::Nodes, table::KEY};

use crate::{env, name};

/// Starts `count` nodes, and waits until they have the given `roles`: (number of voters, number of controllers).
fn start_with_roles(count: usize, roles: (usize, usize)) -> Nodes {
    let mut nodes = Nodes::new(count, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("all controllers", |nodes| {
        let up = nodes.up(0);
        let count_with = |field: &str| up.iter().filter(|node| node[field] == true).count();
        (up.len() == count && (count_with("votes"), count_with("controller")) == roles).then_some(())
    });
    // Give non-voting controllers time to receive the encryption key for secrets.
    nodes.advance(Duration::from_secs(2));
    nodes
}

/// Returns the nodes in this order: the leader, other voters, non-voting controllers and workers.
fn by_role(nodes: &mut Nodes) -> Vec<usize> {
    let mut up = nodes.up(0);
    up.sort_by_key(|node| {
        let is_not = |field: &str| node[field] != true;
        (is_not("leader"), is_not("votes"), is_not("controller"))
    });
    up.iter().map(|node| nodes.number(node)).collect()
}

fn recover(nodes: &mut Nodes, node: usize, bramble: &str) -> TestResponse {
    nodes.request(node, "POST", "/api/v1/recover", &json!({"bramble": bramble}))
}

fn check(nodes: &mut Nodes, node: usize) -> RecoveryCheck {
    let response = nodes.request(node, "GET", "/api/v1/recover", &Value::Null);
    assert_eq!(response.status, 200, "{}", response.text());
    serde_json::from_value(response.json()).unwrap()
}

fn deploy(nodes: &mut Nodes, node: usize, service: &str) {
    let function = json!({"service": service, "image": "bramble/env:latest"});
    nodes.wait("a change to be accepted", |nodes| {
        let response = nodes.request(node, "POST", "/system/functions", &function);
        response.status.is_success().then_some(())
    });
}

fn wait_for_function(nodes: &mut Nodes, node: usize, service: &str) {
    nodes.wait(&format!("{service} to be listed"), |nodes| {
        let known = nodes.list(node, "/system/functions");
        known.iter().any(|known| known["name"] == service).then_some(())
    });
}

#[test]
fn returning_controllers_follow_the_leader_chosen_by_recovery() {
    let mut nodes = start_with_roles(4, (3, 3));
    nodes.change(0, "POST", "/system/functions", &env(4));
    nodes.wait("a replica on each", |nodes| {
        (0..4).all(|node| nodes.replicas(node) == 1).then_some(())
    });
    let [leader, other, survivor, worker] = by_role(&mut nodes)[..] else {
        panic!("four nodes")
    };
    let refused = recover(&mut nodes, worker, DEFAULT_NAME);
    assert_eq!(refused.status, 409, "{}", refused.text());
    assert!(
        refused.text().contains("no recovery is needed"),
        "{}",
        refused.text()
    );
    let healthy = check(&mut nodes, survivor);
    assert!(
        healthy.refusal.is_some() && healthy.newest.is_none(),
        "{healthy:?}"
    );

    nodes.unplug(leader);
    nodes.unplug(other);
    nodes.advance(Duration::from_secs(10));
    let change = nodes.request(worker, "POST", "/system/functions", &env(1));
    assert!(!change.status.is_success(), "{}", change.text());
    let visitor = nodes.visitor(survivor);
    let body = json!({"bramble": DEFAULT_NAME});
    let stranger = nodes.request_as(&visitor, "POST", "/api/v1/recover", &body);
    assert_eq!(stranger.status, 401);
    let possible = check(&mut nodes, worker);
    assert_eq!((possible.missing.len(), possible.refusal), (2, None));
    let mistyped = recover(&mut nodes, survivor, "garden");
    assert_eq!(mistyped.status, 400, "{}", mistyped.text());

    // Any running node can take the recovery request, and forwards it to a node that has a copy of the cluster state.
    let accepted = recover(&mut nodes, worker, DEFAULT_NAME);
    assert_eq!(accepted.status, 202, "{}", accepted.text());
    deploy(&mut nodes, worker, "after");
    assert!(nodes.replicas(worker) >= 1 && nodes.replicas(survivor) >= 1);
    let activity = nodes
        .request(worker, "GET", "/api/v1/activity", &Value::Null)
        .text();
    assert!(activity.contains("was recovered from the copy on"), "{activity}");

    // The two returning controllers form a majority of the old membership.
    nodes.power_on(leader);
    nodes.power_on(other);
    nodes.wait("four nodes and three voters", |nodes| {
        let up = nodes.up(survivor);
        let voters = up.iter().filter(|node| node["votes"] == true).count();
        ((up.len(), voters) == (4, 3)).then_some(())
    });
    for node in [leader, other] {
        wait_for_function(&mut nodes, node, "after");
        deploy(&mut nodes, node, &format!("from-{node}"));
    }
}

#[test]
fn an_old_leader_steps_down_when_it_detects_a_recovery() {
    // One node votes, and the other holds a non-voting copy of the state.
    let mut nodes = start_with_roles(2, (1, 2));
    let [lost, survivor] = by_role(&mut nodes)[..] else {
        panic!("two nodes")
    };
    deploy(&mut nodes, lost, "before");
    nodes.advance(Duration::from_secs(1));
    nodes.unplug(lost);
    nodes.advance(Duration::from_secs(10));
    let accepted = recover(&mut nodes, survivor, DEFAULT_NAME);
    assert_eq!(accepted.status, 202, "{}", accepted.text());
    deploy(&mut nodes, survivor, "after");
    wait_for_function(&mut nodes, survivor, "before");
    nodes.advance(Duration::from_secs(1));

    nodes.unplug(survivor);
    nodes.power_on(lost);
    wait_for_function(&mut nodes, lost, "before");
    let functions = nodes.list(lost, "/system/functions");
    assert_eq!(
        functions.len(),
        1,
        "the old leader still has the old state: {functions:?}"
    );
    nodes.power_on(survivor);
    for node in [lost, survivor] {
        wait_for_function(&mut nodes, node, "after");
    }
    let up = nodes.wait_for_up(lost, 2);
    let leader = up.iter().find(|node| node["leader"] == true).unwrap();
    assert_eq!(nodes.number(leader), survivor, "{}", name(leader));
}

#[test]
fn recovery_fails_if_no_running_node_has_the_state() {
    let mut nodes = start_with_roles(4, (3, 3));
    let roles = by_role(&mut nodes);
    let (worker, controllers) = roles.split_last().unwrap();
    controllers.iter().for_each(|node| nodes.unplug(*node));
    nodes.advance(Duration::from_secs(5));
    let refused = recover(&mut nodes, *worker, DEFAULT_NAME);
    assert_eq!(refused.status, 503);
    assert!(
        refused.text().contains("no running Pi has a copy"),
        "{}",
        refused.text()
    );
}

#[test]
fn recovery_from_an_outdated_copy_points_to_the_newest_one() {
    let mut nodes = start_with_roles(5, (3, 3));
    nodes.change(0, "PUT", "/api/v1/controllers", &json!({"count": 5}));
    nodes.wait("five voters", |nodes| {
        let up = nodes.up(0);
        (up.iter().filter(|node| node["votes"] == true).count() == 5).then_some(())
    });
    nodes.advance(Duration::from_secs(2));
    let [leader, second, third, newest, outdated] = by_role(&mut nodes)[..] else {
        panic!("five nodes")
    };
    nodes.unplug(outdated);
    deploy(&mut nodes, leader, "late");
    nodes.advance(Duration::from_secs(1));
    for node in [leader, second, third] {
        nodes.unplug(node);
    }
    nodes.power_on(outdated);
    nodes.advance(Duration::from_secs(15));

    let source = nodes.wait("the newer copy to be found", |nodes| {
        check(nodes, outdated).newest
    });
    assert_eq!(source.name, check(&mut nodes, newest).node);
    assert_eq!(recover(&mut nodes, outdated, DEFAULT_NAME).status, 409);
    assert_eq!(recover(&mut nodes, newest, DEFAULT_NAME).status, 202);
    wait_for_function(&mut nodes, outdated, "late");
}

#[test]
fn an_old_leader_that_was_removed_after_a_recovery_stops_leading() {
    let mut nodes = start_with_roles(2, (1, 2));
    let [lost, survivor] = by_role(&mut nodes)[..] else {
        panic!("two nodes")
    };
    let up = nodes.up(survivor);
    let leader = up.iter().find(|node| node["leader"] == true).unwrap();
    let path = format!("/api/v1/nodes/{}", name(leader));
    nodes.unplug(lost);
    nodes.advance(Duration::from_secs(10));
    assert_eq!(recover(&mut nodes, survivor, DEFAULT_NAME).status, 202);
    deploy(&mut nodes, survivor, "after");
    nodes.wait_for_up(survivor, 1);
    nodes.change(survivor, "DELETE", &path, &Value::Null);

    nodes.power_on(lost);
    nodes.wait("the old leader to ask for admission", |nodes| {
        (!nodes.list(survivor, "/api/v1/waiting").is_empty()).then_some(())
    });
}
