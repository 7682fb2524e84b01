//! A Pi with a reflashed SD card takes over its old identity.

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{name, that};

#[test]
fn a_reflashed_node_takes_over_its_old_identity_when_an_admin_confirms() {
    let mut nodes = Nodes::set(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let old = that(&nodes.wait_for_up(0, 2), "leader", false);
    let about = format!("/api/v1/nodes/{}", name(&old));
    nodes.change(
        0,
        "PUT",
        &format!("{about}/controller"),
        &json!({"wish": "excluded"}),
    );
    nodes.change(0, "PUT", &format!("{about}/name"), &json!({"name": "window"}));

    nodes.flash(1);
    nodes.power_on(1);
    // The join key admits the node, but a serial number alone does not prove its old identity.
    let offered = nodes.wait("the offer", |nodes| {
        let up = nodes.up(0);
        up.into_iter().find(|node| node["replaces"] == "window")
    });
    assert_ne!(offered["id"], old["id"]);
    let leader = that(&nodes.up(0), "leader", true);
    let replace = |node: &Value| format!("/api/v1/nodes/{}/replace", name(node));
    let answer = nodes.ask(0, "POST", &replace(&leader), &Value::Null);
    assert_eq!(answer.status, 409, "it replaces no other node");
    nodes.change(0, "POST", &replace(&offered), &Value::Null);

    let up = nodes.wait_for_up(0, 2);
    assert_eq!(
        nodes.list(0, "/api/v1/nodes").len(),
        2,
        "the old node is gone: {up:?}"
    );
    let now = that(&up, "leader", false);
    assert_eq!((&now["id"], name(&now).as_str()), (&offered["id"], "window"));
    assert_eq!(now["replaces"], Value::Null);
    let told = nodes.ask(0, "GET", "/api/v1/activity", &Value::Null).text();
    assert!(told.contains("window rejoined with a new SD card."), "{told}");
}

#[test]
fn a_reflashed_node_without_the_key_is_admitted_under_its_old_identity() {
    let mut nodes = Nodes::set(2, KEY);
    nodes.rewrite(1, |card| card.replace(KEY, ""));
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let decide = |nodes: &mut Nodes, node: &Value, how: &str| {
        let id = node["id"].as_str().unwrap();
        nodes.change(0, "POST", &format!("/api/v1/waiting/{id}/{how}"), &Value::Null);
    };
    let first = nodes.wait("it to wait", |nodes| {
        nodes.list(0, "/api/v1/waiting").first().cloned()
    });
    assert_eq!(first["replaces"], Value::Null);
    decide(&mut nodes, &first, "admit");
    let before = that(&nodes.wait_for_up(0, 2), "leader", false);

    nodes.flash(1);
    nodes.power_on(1);
    let again = nodes.wait("it to be known by its board", |nodes| {
        let waiting = nodes.list(0, "/api/v1/waiting");
        waiting
            .into_iter()
            .find(|node| node["replaces"] == before["name"])
    });
    assert_ne!(again["id"], before["id"]);
    decide(&mut nodes, &again, "replace");
    let now = nodes.wait("it to be the only other one", |nodes| {
        let up = nodes.up(0);
        let all = nodes.list(0, "/api/v1/nodes").len();
        (up.len() == 2 && all == 2).then(|| that(&up, "leader", false))
    });
    assert_eq!((&now["id"], &now["name"]), (&again["id"], &before["name"]));
}
