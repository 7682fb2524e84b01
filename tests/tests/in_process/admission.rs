//! Admitting, refusing and removing nodes.

use std::{fs, time::Duration};

use api::NodeId;
use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{env, find_node, name};

fn decide(nodes: &mut Nodes, waiting: &Value, action: &str) {
    let path = format!("/api/v1/waiting/{}/{action}", waiting["id"].as_str().unwrap());
    nodes.change(0, "POST", &path, &Value::Null);
}

fn wait_for_waiting(nodes: &mut Nodes) -> Value {
    nodes.wait("a node to wait for admission", |nodes| {
        nodes.list(0, "/api/v1/waiting").first().cloned()
    })
}

#[test]
fn node_without_the_join_key_waits_for_manual_admission() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.edit_settings(1, |card| card.replace(KEY, ""));
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let waiting = wait_for_waiting(&mut nodes);
    let fingerprint = waiting["fingerprint"].as_str().unwrap();
    assert!(nodes.log(1).contains(fingerprint), "both show {fingerprint}");
    let visitor = nodes.visitor(1);
    let shown = nodes.request_as(&visitor, "GET", "/ui/", &Value::Null);
    assert_eq!(shown.status, 503);
    assert!(shown.text().contains(fingerprint), "{}", shown.text());
    assert!(nodes.screen(1).contains(fingerprint), "{}", nodes.screen(1));
    assert_eq!(nodes.up(0).len(), 1, "it is not part of the bramble");

    let admit = format!("/api/v1/waiting/{}/admit", waiting["id"].as_str().unwrap());
    let visitor = nodes.visitor(0);
    assert_eq!(nodes.request_as(&visitor, "POST", &admit, &json!({})).status, 401);
    decide(&mut nodes, &waiting, "admit");
    nodes.wait_for_up(1, 2);
    assert_eq!(nodes.screen(1), "", "there is nothing left to do at this node");
    assert_eq!(nodes.list(0, "/api/v1/waiting"), [] as [Value; 0]);
}

#[test]
fn bulk_admission_admits_only_the_listed_nodes() {
    const PATH: &str = "/api/v1/waiting/admit-listed";
    let mut nodes = Nodes::new(4, KEY);
    for node in 1..4 {
        nodes.edit_settings(node, |card| card.replace(KEY, ""));
    }
    nodes.power_on(0);
    nodes.first_visit(0);
    let waiting_ids = |nodes: &mut Nodes, count: usize| -> Vec<Value> {
        nodes.wait("nodes to wait for admission", |nodes| {
            let waiting = nodes.list(0, "/api/v1/waiting");
            (waiting.len() == count).then(|| waiting.iter().map(|node| node["id"].clone()).collect())
        })
    };
    nodes.power_on(1);
    nodes.power_on(2);
    let listed = waiting_ids(&mut nodes, 2);
    nodes.power_on(3);
    waiting_ids(&mut nodes, 3);

    let unknown = json!(NodeId::from_number(7));
    let body = json!({"nodes": [listed[0], listed[1], listed[0], unknown]});
    let visitor = nodes.visitor(0);
    assert_eq!(nodes.request_as(&visitor, "POST", PATH, &body).status, 401);
    for invalid in [Value::Null, json!({}), json!({"nodes": ["all"]})] {
        assert_eq!(nodes.request(0, "POST", PATH, &invalid).status, 400, "{invalid}");
    }
    nodes.change(0, "POST", PATH, &json!({"nodes": []}));
    assert_eq!(nodes.list(0, "/api/v1/waiting").len(), 3);

    // A repeated request has the same result.
    for _ in 0..2 {
        let response = nodes.request(0, "POST", PATH, &body).text();
        let outcome: Value = serde_json::from_str(&response).unwrap();
        assert_eq!(outcome["skipped"], json!([unknown]), "{outcome}");
        let admitted = outcome["admitted"].as_array().unwrap();
        assert!(
            admitted.len() == 2 && listed.iter().all(|id| admitted.contains(id)),
            "{outcome}"
        );
    }
    nodes.wait_for_up(0, 3);
    assert!(!listed.contains(&waiting_ids(&mut nodes, 1)[0]));
}

#[test]
fn nodes_do_not_join_if_refused_or_if_their_join_key_differs() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.edit_settings(1, |card| {
        card.replace(KEY, "join_key = \"another key of some length\"\n")
    });
    nodes.edit_settings(2, |card| card.replace(KEY, ""));
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    nodes.power_on(2);
    let waiting = wait_for_waiting(&mut nodes);
    decide(&mut nodes, &waiting, "refuse");
    // The node with a different join key does not ask to join, because it sees that this bramble uses another key. It
    // founds its own bramble instead.
    nodes.wait("the node with another key to found its own bramble", |nodes| {
        nodes.log(1).contains("founding a new one").then_some(())
    });
    nodes.advance(Duration::from_secs(10));
    assert_eq!(
        (nodes.up(0).len(), nodes.list(0, "/api/v1/waiting").len()),
        (1, 0)
    );
    let activity = nodes.request(0, "GET", "/api/v1/activity", &Value::Null).text();
    assert!(activity.contains("was refused"), "{activity}");
    assert!(!activity.contains("join key"), "{activity}");
    nodes.first_visit(1);
    assert_eq!(nodes.up(1).len(), 1);
}

#[test]
fn a_removed_node_is_reset_and_needs_manual_admission_to_rejoin() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let up = nodes.wait_for_up(0, 2);
    nodes.change(0, "POST", "/system/functions", &env(2));
    nodes.wait("a replica on each", |nodes| {
        (0..2).all(|node| nodes.replicas(node) == 1).then_some(())
    });

    let removed = find_node(&up, "leader", false);
    let id: NodeId = serde_json::from_value(removed["id"].clone()).unwrap();
    let secrets = agent::files::secrets::home(id);
    fs::create_dir_all(&secrets).unwrap();
    let started = nodes.now();
    nodes.change(
        0,
        "DELETE",
        &format!("/api/v1/nodes/{}", name(&removed)),
        &Value::Null,
    );
    nodes.wait("the node to detect its removal", |nodes| {
        nodes
            .log(1)
            .contains("was removed from the bramble")
            .then_some(())
    });
    let elapsed = nodes.now() - started;
    assert!(elapsed < Duration::from_secs(5), "{elapsed:?}");
    nodes.wait("the node to stop its replicas", |nodes| {
        (nodes.replicas(1) == 0).then_some(())
    });
    assert_eq!(nodes.up(0).len(), 1);

    // The join key no longer admits the removed node, even after a restart. The node also does not found a new bramble
    // when it is alone on the network.
    for alone in [false, true] {
        let waiting = wait_for_waiting(&mut nodes);
        assert_eq!(
            (&waiting["id"], &waiting["removed"]),
            (&removed["id"], &json!(true))
        );
        assert!(!secrets.exists());
        let visitor = nodes.visitor(1);
        let shown = nodes.request_as(&visitor, "GET", "/ui/", &Value::Null);
        assert!(shown.text().contains("was removed"), "{}", shown.text());
        nodes.unplug(1);
        if alone {
            nodes.unplug(0);
            nodes.power_on(1);
            nodes.advance(Duration::from_secs(60));
            assert!(!nodes.log(1).contains("founding a new one"));
            nodes.power_on(0);
        } else {
            nodes.power_on(1);
        }
        nodes.wait_for_up(0, 1);
    }

    let waiting = wait_for_waiting(&mut nodes);
    decide(&mut nodes, &waiting, "admit");
    let up = nodes.wait_for_up(0, 2);
    assert_eq!(
        find_node(&up, "leader", false)["id"],
        removed["id"],
        "the node keeps its id"
    );
    let more = json!({"serviceName": "env", "replicas": 3});
    nodes.change(0, "POST", "/system/scale-function/env", &more);
    nodes.wait("the node to run replicas again", |nodes| {
        (nodes.replicas(1) > 0).then_some(())
    });
}
