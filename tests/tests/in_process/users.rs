//! Users, their passwords and their sessions.

use serde_json::{Value, json};
use tests::{
    http_client::Client,
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use crate::{env, find_node, running};

fn status(nodes: &mut Nodes, client: &Client, path: &str) -> u16 {
    nodes
        .request_as(client, "GET", path, &Value::Null)
        .status
        .as_u16()
}

#[test]
fn changing_a_password_or_removing_a_user_ends_their_sessions() {
    let mut nodes = running(2);
    let zoe = json!({"name": "zoe", "password": "purple rain", "role": "viewer"});
    nodes.change(0, "POST", "/api/v1/users", &zoe);

    let tablet = nodes.signed_in(0, "zoe", "purple rain");
    let laptop = nodes.signed_in(1, "zoe", "purple rain");
    let sessions = nodes
        .request_as(&laptop, "GET", "/api/v1/sessions", &Value::Null)
        .json();
    let is_this = |session: &Value| session["is_this"].as_bool().unwrap();
    let sessions: Vec<bool> = sessions.as_array().unwrap().iter().map(is_this).collect();
    assert_eq!(sessions, [true, false], "the newest first, and no other user's");
    assert_eq!(status(&mut nodes, &laptop, "/system/functions"), 200);
    let refused = nodes.request_as(&laptop, "POST", "/system/functions", &env(1));
    assert_eq!(refused.status, 403, "{}", refused.text());
    let event_stream = nodes.send(&tablet, "GET", "/api/v1/events", &Value::Null);

    let path = "/api/v1/session/password";
    let wrong = json!({"old": "purple train", "new": "green fields"});
    assert_eq!(nodes.request_as(&laptop, "PUT", path, &wrong).status, 400);
    let right = json!({"old": "purple rain", "new": "green fields"});
    let changed = nodes.request_as(&laptop, "PUT", path, &right);
    assert_eq!(changed.status, 204, "{}", changed.text());
    for old in [&tablet, &laptop] {
        assert_eq!(status(&mut nodes, old, "/api/v1/session"), 401);
    }
    assert!(
        nodes.wait_for_response(event_stream).is_some(),
        "the stream ends as well"
    );
    let laptop = nodes.with_session(1, &changed);
    assert_eq!(status(&mut nodes, &laptop, "/api/v1/session"), 200);

    nodes.change(0, "DELETE", "/api/v1/users/zoe", &Value::Null);
    assert_eq!(status(&mut nodes, &laptop, "/api/v1/session"), 401);
    let api_client = nodes.visitor(0).signed_in("zoe", "green fields");
    assert_eq!(status(&mut nodes, &api_client, "/api/v1/session"), 401);
}

#[test]
fn admin_password_in_bramble_toml_is_applied_only_once() {
    let mut nodes = Nodes::new(2, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    let up = nodes.wait_for_up(0, 2);
    nodes.change(0, "POST", "/system/functions", &env(1));

    let other = find_node(&up, "leader", false);
    let other = nodes.number(&other);
    nodes.unplug(other);
    nodes.edit_settings(other, |card| {
        format!("{card}admin_password = \"tall violet lamp\"\n")
    });
    nodes.power_on(other);
    nodes.wait("the password on the card to be applied", |nodes| {
        let log = nodes.log(other);
        log.contains("was set from bramble.toml").then_some(())
    });
    assert_eq!(
        nodes.request(0, "GET", "/system/functions", &Value::Null).status,
        401
    );
    let admin = nodes.visitor(0).signed_in("admin", "tall violet lamp");
    let functions = nodes.request_as(&admin, "GET", "/system/functions", &Value::Null);
    assert_eq!(functions.json()[0]["name"], "env", "{}", functions.text());

    let chosen = json!({"old": "tall violet lamp", "new": PASSWORD});
    let changed = nodes.request_as(&admin, "PUT", "/api/v1/session/password", &chosen);
    assert_eq!(changed.status, 204, "{}", changed.text());
    nodes.unplug(other);
    nodes.power_on(other);
    nodes.wait("the same line to be read again", |nodes| {
        nodes.log(other).contains("was already applied").then_some(())
    });
    assert_eq!(
        nodes.request(0, "GET", "/system/functions", &Value::Null).status,
        200
    );
}
