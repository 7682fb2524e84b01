//! Tests of the problem list and problem notifications, across leader changes, power cuts and restores.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use serde_json::{Value, json};
use tests::{
    in_process::Nodes,
    inbox::{Inbox, SECRET},
};

use crate::{
    backup::{PASSPHRASE, back_up, restore},
    leading::{four_with_three_controllers, wait_for_three_votes},
    name, running,
    standstill::roles,
};

const RECEIVER: &str = "/api/v1/notifications/receiver";
const HEARTBEAT: &str = "/api/v1/notifications/heartbeat";
const OUTAGE: [&str; 2] = ["problem no-leader", "resolved no-leader"];

fn subscribe(nodes: &mut Nodes) -> Inbox {
    let inbox = nodes.inbox();
    nodes.change(
        0,
        "PUT",
        RECEIVER,
        &json!({"format": "webhook", "url": inbox.url}),
    );
    nodes.advance(Duration::from_secs(2));
    inbox
}

fn problem_ids(nodes: &mut Nodes, node: usize) -> Vec<String> {
    let list = nodes
        .request(node, "GET", "/api/v1/problems", &Value::Null)
        .json();
    let problems = list["problems"].as_array().unwrap().iter();
    problems
        .map(|problem| problem["id"].as_str().unwrap().to_owned())
        .collect()
}

/// Returns the "problem" and "resolved" notifications that are expected when `node` goes down and comes back.
fn expected_messages(nodes: &mut Nodes, node: usize) -> [String; 2] {
    let entry = nodes
        .up(0)
        .into_iter()
        .find(|entry| nodes.number(entry) == node)
        .unwrap();
    ["problem", "resolved"].map(|status| format!("{status} node-lost:{}", name(&entry)))
}

/// Waits for `count` messages, and then long enough for a duplicate to arrive.
fn receive(nodes: &mut Nodes, inbox: &Inbox, count: usize) -> Vec<String> {
    nodes.wait("the messages", |_| {
        (inbox.messages().len() >= count).then_some(())
    });
    nodes.advance(Duration::from_secs(25));
    inbox.messages()
}

#[test]
fn leader_loss_notifications_are_not_repeated_after_a_power_cut() {
    let mut nodes = four_with_three_controllers();
    let inbox = subscribe(&mut nodes);
    let (leader, [second, third], worker) = roles(&mut nodes);
    let expected = expected_messages(&mut nodes, leader);
    nodes.unplug(leader);
    nodes.advance(Duration::from_secs(30));
    assert_eq!(inbox.messages(), expected[..1]);

    let others = [second, third, worker];
    others.iter().for_each(|node| nodes.unplug(*node));
    others.iter().for_each(|node| nodes.power_on(*node));
    assert_eq!(receive(&mut nodes, &inbox, 1), expected[..1]);
    assert!(expected[0].ends_with(&problem_ids(&mut nodes, worker)[0]));

    nodes.power_on(leader);
    assert_eq!(receive(&mut nodes, &inbox, 2), expected);
    assert!(problem_ids(&mut nodes, worker).is_empty());
}

#[test]
fn quorum_loss_notifications_are_not_repeated_after_restarts() {
    lose_three_of_five_controllers(false);
}

#[test]
fn a_leader_with_too_few_followers_reports_the_loss_of_quorum() {
    lose_three_of_five_controllers(true);
}

fn lose_three_of_five_controllers(leader_survives: bool) {
    let mut nodes = running(5);
    nodes.change(0, "PUT", "/api/v1/controllers", &json!({"count": 5}));
    nodes.wait("five voters", |nodes| {
        (nodes.up(0).iter().filter(|node| node["votes"] == true).count() == 5).then_some(())
    });
    let inbox = subscribe(&mut nodes);
    let mut up = nodes.up(0);
    up.sort_by_key(|node| node["leader"] != leader_survives);
    let order: Vec<_> = up.iter().map(|node| nodes.number(node)).collect();
    let (survivors, lost) = order.split_at(2);
    lost.iter().for_each(|node| nodes.unplug(*node));
    assert_eq!(receive(&mut nodes, &inbox, 1), OUTAGE[..1]);
    assert!(inbox.links_to("/ui/recover"));
    let problems = problem_ids(&mut nodes, survivors[0]);
    assert!(
        problems.len() == 4 && problems.contains(&"no-leader".to_owned()),
        "{problems:?}"
    );

    survivors.iter().for_each(|node| nodes.unplug(*node));
    nodes.power_on_all();
    assert_eq!(receive(&mut nodes, &inbox, 2), OUTAGE);
}

#[test]
fn undelivered_outage_alerts_are_sent_later() {
    let mut nodes = four_with_three_controllers();
    let inbox = subscribe(&mut nodes);
    let (leader, others, _) = roles(&mut nodes);
    inbox.set_failing(true);
    others.iter().for_each(|node| nodes.unplug(*node));
    nodes.advance(Duration::from_secs(35));
    others.iter().for_each(|node| nodes.power_on(*node));
    wait_for_three_votes(&mut nodes);
    nodes.wait("the failure to be listed", |nodes| {
        (problem_ids(nodes, leader) == ["notifications-failing"]).then_some(())
    });
    inbox.set_failing(false);
    assert_eq!(receive(&mut nodes, &inbox, 2), OUTAGE);
}

#[test]
fn alert_from_an_isolated_controller_is_resolved_when_it_reconnects() {
    let mut nodes = four_with_three_controllers();
    let inbox = subscribe(&mut nodes);
    let (_, [isolated, _], _) = roles(&mut nodes);
    let [lost, resolved] = expected_messages(&mut nodes, isolated);
    nodes.cut_off(&[isolated]);
    receive(&mut nodes, &inbox, 2);
    nodes.cut_off(&[]);
    let mut messages = receive(&mut nodes, &inbox, 4);
    messages.sort();
    assert_eq!(messages, [OUTAGE[0], &lost, OUTAGE[1], &resolved]);
}

/// Returns the time of the latest write below `path`, and asserts that no file there contains the webhook's secret.
fn last_write(path: &Path) -> Option<SystemTime> {
    if let Ok(entries) = fs::read_dir(path) {
        return entries
            .filter_map(|entry| last_write(&entry.unwrap().path()))
            .max();
    }
    assert!(
        !String::from_utf8_lossy(&fs::read(path).ok()?).contains(SECRET),
        "{path:?}"
    );
    path.metadata().ok()?.modified().ok()
}

#[test]
fn heartbeats_do_not_write_to_disk() {
    let mut nodes = running(1);
    let inbox = subscribe(&mut nodes);
    nodes.change(0, "PUT", HEARTBEAT, &json!({"url": inbox.url}));
    nodes.advance(Duration::from_secs(20));
    let before = last_write(&nodes.folder(0));
    nodes.wait("more heartbeats", |_| (inbox.heartbeats() == 3).then_some(()));
    assert_eq!(last_write(&nodes.folder(0)), before);
    assert!(inbox.messages().is_empty());
}

#[test]
fn notification_urls_are_restored_from_backup_but_never_shown() {
    let mut restored = running(1);
    let inbox = restored.inbox();
    let mut original = running(1);
    original.change(
        0,
        "PUT",
        RECEIVER,
        &json!({"format": "webhook", "url": inbox.url}),
    );
    original.change(0, "PUT", HEARTBEAT, &json!({"url": inbox.url}));
    let nodes = &mut restored;
    assert_eq!(restore(nodes, back_up(&mut original), PASSPHRASE, true).0, 200);
    let tests = [RECEIVER, HEARTBEAT].map(|path| format!("{path}/test"));
    tests
        .iter()
        .for_each(|path| nodes.change(0, "POST", path, &Value::Null));
    assert_eq!(inbox.messages(), ["test"]);

    inbox.set_failing(true);
    nodes.advance(Duration::from_secs(55));
    assert_eq!(problem_ids(nodes, 0), ["heartbeat-failing"]);
    for (method, path, body, status) in [
        ("POST", tests[0].as_str(), Value::Null, 424),
        ("PUT", RECEIVER, json!({"format": inbox.url}), 400),
        ("PUT", HEARTBEAT, json!({"url": SECRET}), 400),
        ("GET", "/api/v1/notifications", Value::Null, 200),
        ("GET", "/api/v1/problems", Value::Null, 200),
        ("GET", "/api/v1/activity", Value::Null, 200),
    ] {
        let response = nodes.request(0, method, path, &body);
        assert!(
            response.status == status && !response.text().contains(SECRET),
            "{path}: {}",
            response.text()
        );
    }
    assert!(!nodes.log(0).contains(SECRET) && !original.log(0).contains(SECRET));
    assert!(last_write(&nodes.folder(0)).is_some());
}
