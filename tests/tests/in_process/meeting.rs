//! Brambles that were founded separately and discover each other later.

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::env;

#[test]
fn an_unused_bramble_dissolves_into_one_that_is_in_use() {
    let mut nodes = Nodes::set_apart(&[1, 2], KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("the other bramble to be founded", |nodes| {
        (1..3)
            .all(|node| nodes.log(node).contains("with the code "))
            .then_some(())
    });
    assert_eq!(nodes.up(0).len(), 1, "they do not know each other");

    nodes.connect();
    for node in [1, 2] {
        nodes.unplug(node);
        nodes.power_on(node);
    }
    // The first bramble's password now works on every node.
    for node in 0..3 {
        nodes.wait_for_up(node, 3);
    }
    assert!(
        nodes.log(1).contains("the bramble was dissolved"),
        "{}",
        nodes.log(1)
    );
}

#[test]
fn two_brambles_in_use_stay_apart_until_an_admin_dissolves_one() {
    let mut nodes = Nodes::set_apart(&[1, 1], KEY);
    nodes.power_on_all();
    for node in [0, 1] {
        nodes.first_visit(node);
        nodes.change(node, "POST", "/system/functions", &env(1));
        nodes.wait("the function to answer", |nodes| {
            nodes.invoke(node, "env").then_some(())
        });
    }
    nodes.connect();
    for node in [0, 1] {
        nodes.unplug(node);
        nodes.power_on(node);
    }
    let (stays, goes) = (0, 1);
    let meeting = nodes.wait("people to be asked", |nodes| {
        nodes.list(goes, "/api/v1/meetings").first().cloned()
    });
    assert_eq!(nodes.up(goes).len(), 1, "nothing happens by itself");
    assert_eq!(meeting["boards"], json!(["Raspberry Pi 4 Model B"]));

    let into = json!({"into": meeting["bramble"]});
    let visitor = nodes.visitor(goes);
    assert_eq!(
        nodes.answer(&visitor, "POST", "/api/v1/dissolve", &into).status,
        401
    );
    let unknown = json!({"into": "00112233445566778899aabbccddeeff"});
    let nowhere = nodes.ask(goes, "POST", "/api/v1/dissolve", &unknown);
    assert_eq!(nowhere.status, 409, "{}", nowhere.text());
    nodes.change(goes, "POST", "/api/v1/dissolve", &into);

    nodes.wait_for_up(stays, 2);
    let functions = nodes.ask(stays, "GET", "/system/functions", &Value::Null).json();
    assert_eq!(
        functions.as_array().unwrap().len(),
        1,
        "the other bramble's functions are as they were"
    );
    nodes.wait("the function to answer on both", |nodes| {
        nodes.invoke(goes, "env").then_some(())
    });
}
