//! Pis with identical SD cards form a bramble, and wait for the first visit.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tests::{
    demo::Client,
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use crate::name;

fn visit(nodes: &mut Nodes, client: &Client, code: &str, password: &str) -> u16 {
    let visit = json!({"code": code, "password": password});
    nodes
        .request_as(client, "POST", "/api/v1/first-visit", &visit)
        .status
        .as_u16()
}

#[test]
fn identical_pis_form_one_bramble_with_one_first_visit_code() {
    let mut nodes = Nodes::new(4, &format!("bramble = \"garden\"\n{KEY}"));
    nodes.power_on_all();

    // Every Pi shows the same code, which is required to set the password.
    let code = nodes.code(0);
    assert!((0..4).all(|node| nodes.code(node) == code));
    nodes.wait("the code to appear on every screen", |nodes| {
        (0..4)
            .all(|node| nodes.screen(node).contains(&code))
            .then_some(())
    });
    let client = nodes.visitor(3);
    assert_eq!(visit(&mut nodes, &client, "k7q2-m9fd", PASSWORD), 403);
    assert_eq!(visit(&mut nodes, &client, &code, "short"), 400);
    assert_eq!(
        nodes.request(3, "GET", "/api/v1/nodes", &Value::Null).status,
        401,
        "signing in is not possible yet"
    );
    let typed = code.to_uppercase().replace('-', " ");
    assert_eq!(visit(&mut nodes, &client, &typed, PASSWORD), 204);
    assert_eq!(
        visit(&mut nodes, &client, &code, "another one"),
        409,
        "the code works only once"
    );
    nodes.wait("the code to disappear from every screen", |nodes| {
        (0..4).all(|node| nodes.screen(node).is_empty()).then_some(())
    });

    let up = nodes.wait_for_up(0, 4);
    assert_eq!(up.iter().filter(|node| node["leader"] == true).count(), 1);
    let names: BTreeSet<_> = up.iter().map(name).collect();
    assert_eq!(names.len(), 4, "names are unique: {names:?}");
    nodes.wait("three controllers", |nodes| {
        (nodes
            .up(0)
            .iter()
            .filter(|node| node["controller"] == true)
            .count()
            == 3)
            .then_some(())
    });
    assert!(
        (0..4).all(|node| !nodes.log(node).contains("otter")),
        "the key is never revealed"
    );
}

#[test]
fn preset_password_hash_makes_the_first_visit_code_unnecessary() {
    let hash = password::hash(PASSWORD).unwrap();
    let mut nodes = Nodes::new(2, &format!("{KEY}admin_password_hash = \"{hash}\"\n"));
    nodes.power_on_all();
    for node in 0..2 {
        nodes.wait_for_up(node, 2);
        assert_eq!(nodes.screen(node), "", "its screen has no message to show");
        let log = nodes.log(node);
        assert!(!log.contains("with the code") && !log.contains("argon2"), "{log}");
    }
}

#[test]
fn wrong_first_visit_codes_lock_out_only_the_guessing_client() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on_all();
    let [code, _] = [0, 1].map(|node| nodes.code(node));
    let mut visit = |node: usize, from: u8, code: &str| {
        let client = nodes.visitor(node).from_address([127, 0, 0, from].into());
        visit(&mut nodes, &client, code, PASSWORD)
    };
    for _ in 0..5 {
        assert_eq!(visit(0, 2, "k7q2-m9fd"), 403);
    }
    // The lockout applies at every node, because nodes forward the client's address.
    for node in 0..2 {
        assert_eq!(visit(node, 2, &code), 429, "even with the correct code");
    }
    assert_eq!(visit(1, 3, "k7q2-m9fd"), 403, "another client may try");
    assert_eq!(visit(0, 3, &code), 204);
}
