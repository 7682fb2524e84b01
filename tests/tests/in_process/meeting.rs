//! Brambles that were founded separately and discover each other later.

use serde_json::{Value, json};
use tests::{in_process::Nodes, table::KEY};

use crate::env;

#[test]
fn unused_bramble_merges_into_a_bramble_that_is_in_use() {
    let mut nodes = Nodes::in_groups(&[1, 2], KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("the other bramble to be founded", |nodes| {
        (1..3)
            .all(|node| nodes.log(node).contains("with the code "))
            .then_some(())
    });
    assert_eq!(nodes.up(0).len(), 1, "the brambles are still separate");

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
fn brambles_in_use_merge_only_when_an_admin_asks() {
    let mut nodes = Nodes::in_groups(&[1, 1], KEY);
    nodes.power_on_all();
    for node in [0, 1] {
        nodes.first_visit(node);
        nodes.change(node, "POST", "/system/functions", &env(1));
        nodes.wait("the function to respond", |nodes| {
            nodes.invoke(node, "env").then_some(())
        });
    }
    nodes.connect();
    for node in [0, 1] {
        nodes.unplug(node);
        nodes.power_on(node);
    }
    let (target, source) = (0, 1);
    let meeting = nodes.wait("the other bramble to be listed", |nodes| {
        nodes.list(source, "/api/v1/meetings").first().cloned()
    });
    assert_eq!(
        nodes.up(source).len(),
        1,
        "the brambles do not merge automatically"
    );
    assert_eq!(meeting["boards"], json!(["Raspberry Pi 4 Model B"]));

    let into = json!({"into": meeting["bramble"]});
    let visitor = nodes.visitor(source);
    assert_eq!(
        nodes
            .request_as(&visitor, "POST", "/api/v1/dissolve", &into)
            .status,
        401
    );
    let unknown = json!({"into": "00112233445566778899aabbccddeeff"});
    let rejected = nodes.request(source, "POST", "/api/v1/dissolve", &unknown);
    assert_eq!(rejected.status, 409, "{}", rejected.text());
    nodes.change(source, "POST", "/api/v1/dissolve", &into);

    nodes.wait_for_up(target, 2);
    let functions = nodes
        .request(target, "GET", "/system/functions", &Value::Null)
        .json();
    assert_eq!(
        functions.as_array().unwrap().len(),
        1,
        "the other bramble's functions are unchanged"
    );
    nodes.wait("the function to respond on the merged node", |nodes| {
        nodes.invoke(source, "env").then_some(())
    });
}
