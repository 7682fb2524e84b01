//! A Pi with a reflashed SD card takes over its old identity.

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::{find_node, name};

#[test]
fn reflashed_node_regains_its_identity_after_admin_confirmation() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let old = find_node(&nodes.wait_for_up(0, 2), "leader", false);
    let node_path = format!("/api/v1/nodes/{}", name(&old));
    nodes.change(
        0,
        "PUT",
        &format!("{node_path}/controller"),
        &json!({"wish": "excluded"}),
    );
    nodes.change(0, "PUT", &format!("{node_path}/name"), &json!({"name": "window"}));

    nodes.flash(1);
    nodes.power_on(1);
    // The join key admits the node as a new member. Taking over the old identity needs confirmation, because a matching
    // serial number is not proof.
    let offered = nodes.wait("the offer", |nodes| {
        let up = nodes.up(0);
        up.into_iter().find(|node| node["replaces"] == "window")
    });
    assert_ne!(offered["id"], old["id"]);
    let leader = find_node(&nodes.up(0), "leader", true);
    let replace = |node: &Value| format!("/api/v1/nodes/{}/replace", name(node));
    let response = nodes.request(0, "POST", &replace(&leader), &Value::Null);
    assert_eq!(response.status, 409, "it replaces no other node");
    nodes.change(0, "POST", &replace(&offered), &Value::Null);

    let up = nodes.wait_for_up(0, 2);
    assert_eq!(
        nodes.list(0, "/api/v1/nodes").len(),
        2,
        "the old node is gone: {up:?}"
    );
    let replacement = find_node(&up, "leader", false);
    assert_eq!(
        (&replacement["id"], name(&replacement).as_str()),
        (&offered["id"], "window")
    );
    assert_eq!(replacement["replaces"], Value::Null);
    let activity = nodes.request(0, "GET", "/api/v1/activity", &Value::Null).text();
    assert!(
        activity.contains("window rejoined with a new SD card."),
        "{activity}"
    );
}

/// Waits until node 1 shows the replacement at `path` in this step.
fn wait_for_step(nodes: &mut Nodes, path: &str, step: &str) -> Value {
    nodes.wait(step, |nodes| {
        let open = nodes.list(1, "/api/v1/replacements");
        open.into_iter().find(|shown| shown["step"] == step)
    });
    nodes.request(1, "GET", path, &Value::Null).json()
}

#[test]
fn guided_replacement_of_the_leader_survives_a_restart() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.edit_settings(2, |card| card.replace(KEY, ""));
    nodes.power_on(0);
    nodes.first_visit(0);
    let old = name(&nodes.wait_for_up(0, 1)[0]);
    let (path, node) = (
        format!("/api/v1/replacements/{old}"),
        format!("/api/v1/nodes/{old}"),
    );
    let adopt = format!("{path}/adopt");
    let refusal = nodes.request(0, "POST", &path, &Value::Null).text();
    assert!(refusal.contains("is the only Pi"), "{refusal}");

    nodes.power_on(1);
    let other = find_node(&nodes.wait_for_up(0, 2), "leader", false);
    nodes.change(0, "PUT", &format!("{node}/devices"), &json!({"allow": ["gpio"]}));
    nodes.change(0, "POST", &path, &Value::Null);
    wait_for_step(&mut nodes, &path, "switch_off");
    let too_early = json!({"id": other["id"], "confirmed": true});
    assert_eq!(nodes.request(0, "POST", &adopt, &too_early).status, 409);
    nodes.change(
        0,
        "POST",
        &format!("{node}/power"),
        &json!({"action": "shutdown"}),
    );
    wait_for_step(&mut nodes, &path, "adopt");
    nodes.wait("the shutdown", |nodes| (!nodes.is_on(0)).then_some(()));

    nodes.unplug(1);
    nodes.power_on(1);
    nodes.wait_for_up(1, 1);
    nodes.power_on(2);
    nodes.wait("the new Pi", |nodes| nodes.list(1, "/api/v1/waiting").pop());
    let new = wait_for_step(&mut nodes, &path, "adopt")["candidates"][0].clone();
    assert!(
        new["same_board"] == false && new["fingerprint"].is_string(),
        "{new}"
    );
    for _ in 0..2 {
        nodes.change(1, "POST", &adopt, &json!({"id": new["id"]}));
    }
    wait_for_step(&mut nodes, &path, "done");
    let adopted = nodes.request(1, "GET", &node, &Value::Null).json();
    assert_eq!(adopted["id"], new["id"]);
    assert_eq!(adopted["devices_allowed"], json!(["gpio"]));
    assert_eq!(adopted["cordoned"], false);
    nodes.change(1, "DELETE", &path, &Value::Null);
    assert!(nodes.list(1, "/api/v1/replacements").is_empty());
}

#[test]
fn reflashed_node_without_a_join_key_can_regain_its_identity() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.edit_settings(1, |card| card.replace(KEY, ""));
    nodes.power_on(0);
    nodes.first_visit(0);
    nodes.power_on(1);
    let decide = |nodes: &mut Nodes, node: &Value, action: &str| {
        let id = node["id"].as_str().unwrap();
        nodes.change(0, "POST", &format!("/api/v1/waiting/{id}/{action}"), &Value::Null);
    };
    let first = nodes.wait("the node to wait for admission", |nodes| {
        nodes.list(0, "/api/v1/waiting").first().cloned()
    });
    assert_eq!(first["replaces"], Value::Null);
    decide(&mut nodes, &first, "admit");
    let before = find_node(&nodes.wait_for_up(0, 2), "leader", false);

    nodes.flash(1);
    nodes.power_on(1);
    let reflashed = nodes.wait("the board to be recognised", |nodes| {
        let waiting = nodes.list(0, "/api/v1/waiting");
        waiting
            .into_iter()
            .find(|node| node["replaces"] == before["name"])
    });
    assert_ne!(reflashed["id"], before["id"]);
    decide(&mut nodes, &reflashed, "replace");
    let after = nodes.wait("the old node to be replaced", |nodes| {
        let up = nodes.up(0);
        let all = nodes.list(0, "/api/v1/nodes").len();
        (up.len() == 2 && all == 2).then(|| find_node(&up, "leader", false))
    });
    assert_eq!(
        (&after["id"], &after["name"]),
        (&reflashed["id"], &before["name"])
    );
}
