//! The effects of the names and the first-visit code in `bramble.toml`.

use serde_json::json;
use tests::{
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use crate::https::{admin, start, with_ports};

#[test]
fn certificate_covers_the_names_in_bramble_toml() {
    for (settings, host) in [
        ("bramble = 'class-4b'", "class-4b.local"),
        ("bramble = 'class-4b'\nportal = 'lab'", "lab.local"),
        ("node_name = 'window'", "window.local"),
    ] {
        let (mut nodes, ports) = with_ports(1);
        nodes.edit_settings(0, |card| format!("{settings}\n{card}"));
        start(&mut nodes, 1);

        // The client checks that the node's certificate is valid for this name.
        let client = admin(&mut nodes, &ports[0]).with_server_name(host);
        assert_eq!(
            client.status(&mut nodes, "GET", "/ui/sign-in", ""),
            200,
            "{settings}"
        );
    }
}

#[test]
fn changing_the_mdns_name_updates_the_certificate() {
    const PATH: &str = "/api/v1/local-name";
    let (mut nodes, ports) = with_ports(1);
    nodes.edit_settings(0, |card| format!("portal = 'lab'\n{card}"));
    start(&mut nodes, 1);
    for (typed, host) in [("Shed.local", "shed.local"), ("", "lab.local")] {
        nodes.change(0, "PUT", PATH, &json!({"name": typed}));
        let response = nodes.wait(host, |nodes| {
            let client = admin(nodes, &ports[0]).with_server_name(host);
            client.send(nodes, "GET", "/ui/sign-in", "").ok()
        });
        assert!(response.starts_with("HTTP/1.0 200"), "{response}");
    }
    let setting = nodes.request(0, "GET", PATH, &json!(null)).json();
    assert_eq!(setting, json!({"usual": "lab", "is_automatic": false}));
    assert_eq!(
        nodes.request(0, "PUT", PATH, &json!({"name": "my shed"})).status,
        400
    );
}

#[test]
fn first_visit_needs_the_code_from_bramble_toml() {
    let mut nodes = Nodes::new(1, &format!("{KEY}first_visit_code = 'tall-lamp-42'\n"));
    nodes.power_on_all();
    let visitor = nodes.visitor(0);
    let mut visit = |code: &str| {
        let body = json!({"code": code, "password": PASSWORD});
        nodes.wait("a response from the leader", |nodes| {
            let sent = nodes.send(&visitor, "POST", "/api/v1/first-visit", &body);
            let status = nodes.wait_for_response(sent)?.status;
            (status != 503).then_some(status.as_u16())
        })
    };

    assert_eq!(visit("short-lamp-42"), 403);
    assert_eq!(visit("tall-lamp-42"), 204);
}
