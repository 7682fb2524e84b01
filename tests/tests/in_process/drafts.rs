//! Drafts: code that pupils have typed but not saved.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{
    demo::Client,
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use super::{find_node, lessons::pupil_client};

/// Starts a class. Returns its API path and clients for the pupils Ada and Ben, both connected to `node`.
fn class(nodes: &mut Nodes, node: usize) -> (String, [Client; 2]) {
    let class = nodes.request(node, "POST", "/api/v1/lessons", &json!({})).json();
    let pupils = ["Ada", "Ben"].map(|name| {
        let join = json!({"code": class["code"], "name": name});
        let response = nodes.request_as(&nodes.visitor(node), "POST", "/api/v1/join", &join);
        pupil_client(nodes, node, &response)
    });
    (
        format!("/api/v1/lessons/{}", class["code"].as_str().unwrap()),
        pupils,
    )
}

fn draft(text: &str) -> Value {
    json!({"source": {"runtime": "python", "files": {"handler.py": text}}})
}

/// Sends Ada's draft, and returns whether it has been written to disk.
fn put(nodes: &mut Nodes, ada: &Client, editor: &str, text: &str) -> bool {
    let response = nodes.request_as(ada, "PUT", &format!("/api/v1/drafts/ada/{editor}"), &draft(text));
    response.status == 200 && response.json()["stored"] == true
}

/// Returns the code of Ada's drafts, as the teacher sees it.
fn texts(nodes: &mut Nodes, node: usize) -> Vec<Value> {
    let drafts = nodes.list(node, "/api/v1/drafts/ada");
    drafts
        .iter()
        .map(|draft| draft["source"]["files"]["handler.py"].clone())
        .collect()
}

#[test]
fn drafts_survive_a_power_cut_right_after_the_class_is_closed() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let (class, [ada, ben]) = class(&mut nodes, 0);
    assert!(!put(&mut nodes, &ada, "laptop", "one"));
    nodes.wait("the batch", |nodes| {
        put(nodes, &ada, "laptop", "one").then_some(())
    });

    for (method, path) in [("GET", "ada"), ("PUT", "ada/laptop"), ("DELETE", "ada/laptop")] {
        let response = nodes.request_as(&ben, method, &format!("/api/v1/drafts/{path}"), &draft("Ben's"));
        assert_eq!(response.status, 403, "{method}");
    }

    // The last keystrokes arrive after the teacher has asked to close the class.
    let teacher = nodes.signed_in(0, "admin", PASSWORD);
    let closing = nodes.send(&teacher, "PATCH", &class, &json!({"closed": true}));
    nodes.advance(Duration::from_secs(1));
    put(&mut nodes, &ada, "tablet", "two");
    assert_eq!(nodes.wait_for_response(closing).unwrap().status, 204);
    nodes.unplug(0);
    nodes.power_on(0);
    nodes.wait("both drafts", |nodes| {
        (texts(nodes, 0) == ["one", "two"]).then_some(())
    });
}

#[test]
fn graceful_shutdown_flushes_drafts() {
    let mut nodes = Nodes::new(1, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let (_, [ada, _]) = class(&mut nodes, 0);
    assert!(!put(&mut nodes, &ada, "laptop", "one"));
    nodes.shut_down(0);
    nodes.power_on(0);
    nodes.wait("the draft", |nodes| (texts(nodes, 0) == ["one"]).then_some(()));
}

#[test]
fn draft_sent_again_after_failover_is_stored_by_the_new_leader() {
    let mut nodes = Nodes::new(3, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let up = nodes.wait("three voters", |nodes| {
        let up = nodes.up(0);
        (up.iter().filter(|node| node["votes"] == true).count() == 3).then_some(up)
    });
    let leader = nodes.number(&find_node(&up, "leader", true));
    let other = (leader + 1) % 3;
    let (_, [ada, _]) = class(&mut nodes, other);
    assert!(!put(&mut nodes, &ada, "laptop", "one"));
    nodes.unplug(leader);
    nodes.wait("the batch", |nodes| {
        put(nodes, &ada, "laptop", "one").then_some(())
    });
    assert_eq!(texts(&mut nodes, other), ["one"]);
}
