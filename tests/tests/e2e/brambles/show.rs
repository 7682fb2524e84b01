//! Tests unplugging the demo's nodes through the API.

use serde_json::json;
use tests::{
    demo::{Client, Demo},
    table::{KEY, Table},
};

fn plug(client: &Client, node: &str, pulled: bool) -> u16 {
    let body = json!({"node": node, "pulled": pulled}).to_string();
    client.send("PUT", "/api/v1/plugs", body).status.as_u16()
}

#[test]
fn nodes_can_be_plugged_in_again_while_there_is_no_leader() {
    let demo = Demo::builder().nodes(3).controllers(3).engine("process").start();
    // The demo only reports that it is ready once it can survive the loss of any node.
    let nodes = demo.nodes();
    assert!(nodes.iter().all(|node| node["votes"] == true), "{nodes:#?}");
    let leader = demo.leader();
    let mut others = demo.node_names();
    others.retain(|name| *name != leader);
    let admin = demo.node_client(&leader);
    let has_leader = || admin.get("/api/v1/nodes").header(api::v1::STALE).is_empty();
    assert_eq!(plug(&admin, "../nobody", true), 404);
    others
        .iter()
        .for_each(|node| assert_eq!(plug(&admin, node, true), 204));
    assert_eq!(
        plug(&admin, &leader, true),
        409,
        "the last node cannot be unplugged"
    );
    demo.wait("the loss of quorum", || (!has_leader()).then_some(()));
    assert_eq!(plug(&admin, &others[0], false), 204);
    demo.wait("a leader", || has_leader().then_some(()));
}

#[test]
fn virtual_unplugging_is_unavailable_outside_the_demo() {
    let mut table = Table::new(1, KEY);
    table.power_on();
    let pi = &table.pis[0];
    pi.first_visit();
    let name = pi.nodes()[0]["name"].as_str().unwrap().to_owned();
    assert_eq!(plug(&pi.admin(), &name, true), 404);
    let page = pi.admin_in_portal().get("/ui/show").text();
    assert!(
        page.contains("id=\"pis\"") && !page.contains("data-plugs"),
        "{page}"
    );
}
