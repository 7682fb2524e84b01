//! Tests every way to call a protected function, with and without permission.

use std::time::Duration;

use serde_json::{Value, json};
use tests::{demo::Client, in_process::Nodes, reserved::Reserved, table::PASSWORD};

use crate::running;

const DOOR: &str = "/api/v1/functions/openfaas-fn/door";
const CALL_PATHS: [&str; 3] = ["/function/door", "/async-function/door", "/map/door"];

/// Starts a bramble with two functions: `lamp`, which is unprotected, and `door`, which has the given annotations.
fn start_bramble(count: usize, annotations: &Value) -> Nodes {
    let mut nodes = running(count);
    for (name, annotations) in [("door", annotations), ("lamp", &json!({}))] {
        let function = json!({"service": name, "image": "bramble/env:latest", "annotations": annotations, "labels": {"bramble.public": "true"}});
        nodes.change(0, "POST", "/system/functions", &function);
    }
    nodes.advance(Duration::from_secs(3));
    nodes
}

/// Creates a token, and returns its `Authorization` header and its path in the API.
fn token(nodes: &mut Nodes, user: &str, request: &Value) -> (String, String) {
    let client = nodes.visitor(0).signed_in(user, PASSWORD);
    let created = nodes
        .request_as(&client, "POST", "/api/v1/tokens", request)
        .json();
    let [token, id] = ["token", "id"].map(|field| created[field].as_str().unwrap());
    (format!("Bearer {token}"), format!("/api/v1/tokens/{id}"))
}

fn status(nodes: &mut Nodes, client: &Client, path: &str) -> u16 {
    nodes
        .request_as(client, "POST", path, &json!([1]))
        .status
        .as_u16()
}

/// Calls a function with a forged `X-Bramble-Caller` header, and returns the caller identity that the function
/// received.
fn caller(nodes: &mut Nodes, client: &Client, path: &str) -> String {
    let before = nodes.received().len();
    let client = client
        .clone()
        .with("x-bramble-caller", "forged")
        .with("x_bramble_caller", "forged");
    let response = nodes.request_as(&client, "POST", path, &json!([1]));
    assert!(response.status.is_success(), "{path}: {}", response.text());
    received_caller(nodes, before)
}

fn received_caller(nodes: &mut Nodes, index: usize) -> String {
    let headers = nodes
        .wait("the call", |nodes| nodes.received().get(index).cloned())
        .headers;
    for name in [
        "authorization",
        "cookie",
        "x-bramble-call-key",
        "x_bramble_caller",
    ] {
        assert!(!headers.contains_key(name), "the function received {name}");
    }
    headers
        .get_all("x-bramble-caller")
        .iter()
        .map(|value| value.to_str().unwrap())
        .collect()
}

#[test]
fn unauthorised_calls_are_rejected_without_waking_the_function() {
    let mut nodes = start_bramble(2, &json!({"bramble.allow": "function:lamp"}));
    nodes.change(
        0,
        "POST",
        "/api/v1/users",
        &json!({"name": "ben", "password": PASSWORD, "role": "invoker"}),
    );
    nodes.change(
        0,
        "POST",
        "/system/scale-function/door",
        &json!({"serviceName": "door", "replicas": 0}),
    );
    let (ben_token, _) = token(&mut nodes, "ben", &json!({"name": "own", "functions": ["door"]}));
    let (lamp_token, _) = token(
        &mut nodes,
        "admin",
        &json!({"name": "lamp", "functions": ["lamp"]}),
    );
    for node in 0..2 {
        let visitor = nodes.visitor(node);
        let with = |name, value: &str| visitor.clone().with(name, value);
        for (client, expected) in [
            (visitor.clone(), 401),
            (nodes.signed_in(node, "admin", PASSWORD), 401),
            (visitor.clone().signed_in("admin", "wrong"), 401),
            (with("x-bramble-call-key", "wrong"), 401),
            (
                with("x-bramble-calling-function", "lamp").with("x-connector", "mqtt-connector"),
                401,
            ),
            (with("authorization", &ben_token), 403),
            (with("authorization", &lamp_token), 403),
        ] {
            for path in CALL_PATHS {
                assert_eq!(status(&mut nodes, &client, path), expected, "{path}: {client:?}");
            }
            let client = client.with("x-callback-url", "http://gateway:8080/function/door");
            assert_eq!(status(&mut nodes, &client, "/async-function/lamp"), expected);
        }
        let socket = with("connection", "upgrade").with("upgrade", "websocket");
        assert_eq!(
            nodes
                .request_as(&socket, "GET", "/function/door.", &Value::Null)
                .status,
            401
        );
        assert_eq!(
            status(&mut nodes, &with("authorization", &lamp_token), "/api/v1/tokens"),
            403
        );
    }
    nodes.advance(Duration::from_secs(3));
    assert!(nodes.received().is_empty());
    assert_eq!(nodes.replicas(0) + nodes.replicas(1), 1);
}

#[test]
fn protected_function_gets_the_caller_identity_but_no_credentials() {
    let mut nodes = start_bramble(2, &json!({"bramble.auth": "required"}));
    let (bearer, _) = token(
        &mut nodes,
        "admin",
        &json!({"name": "bell", "functions": ["door"], "days": 1}),
    );
    for node in 0..2 {
        let (visitor, portal) = (nodes.visitor(node), nodes.signed_in(node, "admin", PASSWORD));
        let key = nodes
            .request_as(&portal, "POST", "/api/v1/call-keys", &json!({"function": "door"}))
            .json();
        for (client, expected) in [
            (visitor.clone().with("authorization", &bearer), "token:admin/bell"),
            (
                visitor.clone().signed_in("admin", &bearer["Bearer ".len()..]),
                "token:admin/bell",
            ),
            (visitor.clone().signed_in("admin", PASSWORD), "user:admin"),
            (
                portal.with("x-bramble-call-key", key["key"].as_str().unwrap()),
                "user:admin",
            ),
        ] {
            for path in CALL_PATHS {
                assert_eq!(caller(&mut nodes, &client, path), expected, "{path}");
            }
        }
        assert_eq!(caller(&mut nodes, &visitor, "/function/lamp"), "");
    }

    let next = nodes.received().len();
    let client = nodes
        .visitor(1)
        .with("authorization", &bearer)
        .with("x-callback-url", "http://gateway:8080/function/door");
    assert_eq!(caller(&mut nodes, &client, "/async-function/lamp"), "");
    assert_eq!(received_caller(&mut nodes, next + 1), "token:admin/bell");

    nodes.change(
        0,
        "PATCH",
        DOOR,
        &json!({"annotations": {"schedule": "@every 1s"}}),
    );
    nodes.wait_for_schedule("a scheduled call", |nodes| nodes.received().len() > next + 2);
    assert_eq!(received_caller(&mut nodes, next + 2), "trigger:cron");
}

#[test]
fn tokens_are_still_checked_when_there_is_no_leader() {
    let mut nodes = start_bramble(2, &json!({}));
    nodes.change(
        0,
        "PUT",
        "/api/v1/namespaces/openfaas-fn",
        &json!({"auth_required": true}),
    );
    let up = nodes.up(0);
    let (leader, other) = (
        nodes.number(&crate::find_node(&up, "leader", true)),
        crate::find_node(&up, "leader", false),
    );
    nodes.change(
        0,
        "PATCH",
        DOOR,
        &json!({"constraints": [format!("node={}", crate::name(&other))]}),
    );
    nodes.advance(Duration::from_secs(5));
    let visitor = nodes.visitor(nodes.number(&other));
    let [(valid, _), (revoked, path)] = ["kept", "revoked"].map(|name| {
        let (bearer, path) = token(&mut nodes, "admin", &json!({"name": name}));
        (visitor.clone().with("authorization", &bearer), path)
    });
    assert_eq!(status(&mut nodes, &revoked, CALL_PATHS[0]), 200);
    nodes.change(0, "DELETE", &path, &Value::Null);
    nodes.advance(Duration::from_secs(1));

    nodes.unplug(leader);
    nodes.advance(Duration::from_secs(10));
    assert_eq!(
        [valid, revoked, visitor].map(|client| status(&mut nodes, &client, CALL_PATHS[0])),
        [200, 401, 401]
    );
}

#[test]
fn ip_allowlist_accepts_forwarded_for_only_from_trusted_proxies() {
    let mut nodes = start_bramble(2, &json!({"bramble.allow-from": "127.0.0.9"}));
    nodes.change(
        0,
        "PUT",
        "/api/v1/gateway",
        &json!({"trusted_proxies": ["127.0.0.2"]}),
    );
    nodes.advance(Duration::from_secs(1));
    for node in 0..2 {
        let visitor = nodes.visitor(node);
        let from = |last: u8| visitor.clone().from_address([127, 0, 0, last].into());
        for path in &CALL_PATHS[..2] {
            assert_eq!(
                caller(&mut nodes, &from(9).signed_in("admin", PASSWORD), path),
                "user:admin"
            );
            for client in [from(9), from(2).with("x-forwarded-for", "127.0.0.9")] {
                assert_eq!(caller(&mut nodes, &client, path), "anonymous");
            }
        }
        for client in [
            from(3).with("x-forwarded-for", "127.0.0.9"),
            from(2).with("x-forwarded-for", "127.0.0.9, 127.0.0.3"),
            from(9).with("x-function-status", "200"),
            from(3).signed_in("admin", PASSWORD),
        ] {
            assert_eq!(CALL_PATHS.map(|path| status(&mut nodes, &client, path)), [403; 3]);
        }
    }
}

#[test]
fn the_public_port_accepts_tokens_but_not_passwords() {
    let (mut nodes, port) = (
        start_bramble(1, &json!({"bramble.auth": "required"})),
        Reserved::new(),
    );
    nodes.change(
        0,
        "PUT",
        "/api/v1/gateway",
        &json!({"public_port": port.address.port()}),
    );
    let (bearer, _) = token(&mut nodes, "admin", &json!({"name": "bell"}));
    nodes.advance(Duration::from_secs(1));
    let outsider = || Client::new(&format!("http://{}", port.address));
    let clients = [
        outsider(),
        outsider().signed_in("admin", PASSWORD),
        outsider().with("authorization", &bearer),
    ];
    assert_eq!(
        clients.map(|client| status(&mut nodes, &client, CALL_PATHS[0])),
        [401, 401, 200]
    );
}

/// Deploys `door` with further `fields`, and returns the response's status and text.
fn deploy_door(nodes: &mut Nodes, method: &str, mut fields: Value) -> (u16, String) {
    fields["service"] = json!("door");
    fields["image"] = json!("bramble/env:latest");
    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    let response = nodes.request_as(&admin, method, "/system/functions", &fields);
    nodes.advance(Duration::from_secs(3));
    (response.status.as_u16(), response.text())
}

fn rules_of_door(nodes: &mut Nodes) -> Value {
    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    let door = nodes.request_as(&admin, "GET", "/system/function/door", &Value::Null);
    door.json()["annotations"].take()
}

fn add_users(nodes: &mut Nodes) {
    for name in ["anna", "ben"] {
        let user = json!({"name": name, "password": PASSWORD, "role": "invoker"});
        nodes.change(0, "POST", "/api/v1/users", &user);
    }
}

#[test]
fn omitted_limit_is_kept_until_an_explicit_value_lifts_it() {
    let mut nodes = start_bramble(1, &json!({}));
    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    for (key, limit, lifting) in [
        ("bramble.auth", "required", "optional"),
        ("bramble.allow-from", "10.0.0.0/8", "any"),
        ("bramble.egress", "none", "default"),
    ] {
        let (rule, advice) = (
            json!({"annotations": {key: limit}}),
            format!("`{key}: {lifting}`"),
        );
        for (is_patched, is_replaced) in [(false, false), (true, false), (false, true), (true, true)] {
            if is_patched {
                nodes.change(0, "PATCH", DOOR, &rule);
            } else {
                assert_eq!(deploy_door(&mut nodes, "PUT", rule.clone()).0, 202);
            }
            for (fields, is_kept) in [(json!({}), true), (json!({"annotations": {key: lifting}}), false)] {
                if is_replaced {
                    // As `faas-cli deploy --replace` does.
                    nodes.change(0, "DELETE", "/system/functions", &json!({"functionName": "door"}));
                }
                let (code, notes) = deploy_door(&mut nodes, if is_replaced { "POST" } else { "PUT" }, fields);
                assert_eq!((code, notes.contains(&advice)), (202, is_kept), "{notes}");
                let rules = rules_of_door(&mut nodes);
                assert_eq!(rules[key].as_str(), is_kept.then_some(limit), "{rules}");
            }
        }
        let activity = nodes.request_as(&admin, "GET", "/api/v1/activity?limit=400", &Value::Null);
        assert!(activity.text().contains(&advice), "{}", activity.text());
    }
}

#[test]
fn removed_function_is_still_protected_when_it_returns_much_later() {
    let mut nodes = start_bramble(1, &json!({"bramble.auth": "required"}));
    nodes.change(0, "DELETE", "/system/functions", &json!({"functionName": "door"}));
    nodes.advance(Duration::from_mins(11));
    let (_, notes) = deploy_door(&mut nodes, "POST", json!({"labels": {}, "annotations": {}}));
    assert!(notes.contains("keeps the rules"), "{notes}");
    let visitor = nodes.visitor(0);
    assert_eq!(status(&mut nodes, &visitor, CALL_PATHS[0]), 401);
}

#[test]
fn withdrawing_the_last_grant_leaves_the_function_protected() {
    let mut nodes = start_bramble(1, &json!({}));
    add_users(&mut nodes);
    let grant = |value: Value| json!({"annotations": {"bramble.allow": value}});
    let closed = json!({"bramble.auth": "required"});
    deploy_door(&mut nodes, "PUT", grant(json!("user:anna")));
    nodes.change(0, "PATCH", DOOR, &grant(Value::Null));
    assert_eq!(rules_of_door(&mut nodes), closed);

    deploy_door(&mut nodes, "PUT", grant(json!("user:anna")));
    deploy_door(&mut nodes, "PUT", json!({}));
    assert_eq!(rules_of_door(&mut nodes), closed);

    // No deployment listed this grant, so none withdraws it by leaving it out.
    nodes.change(0, "PATCH", DOOR, &grant(json!("user:ben")));
    let (_, notes) = deploy_door(&mut nodes, "PUT", json!({}));
    assert!(notes.contains("`bramble.allow: none`"), "{notes}");
    assert_eq!(rules_of_door(&mut nodes)["bramble.allow"], "user:ben");
    deploy_door(&mut nodes, "PUT", grant(json!("none")));
    assert_eq!(rules_of_door(&mut nodes), closed);

    for annotations in [
        json!({"bramble.allow": "user:nobody"}),
        json!({"bramble.allow": "user:ben", "bramble.auth": "optional"}),
    ] {
        let (code, text) = deploy_door(&mut nodes, "PUT", json!({"annotations": annotations}));
        assert!(code == 400 && text.contains("bramble.allow"), "{text}");
    }
}

#[test]
fn deployment_refuses_stray_rules_and_reports_changes_of_access() {
    let mut nodes = start_bramble(1, &json!({}));
    add_users(&mut nodes);
    deploy_door(
        &mut nodes,
        "PUT",
        json!({"annotations": {"bramble.allow": "user:anna"}}),
    );
    for fields in [
        json!({"labels": {"bramble.auth": "required"}}),
        json!({"envVars": {"bramble.allow": "user:anna"}}),
        json!({"annotations": {"bramble.allow_from": "10.9.9.9"}}),
        json!({"annotation": {"bramble.auth": "required"}}),
        json!({"bramble.auth": "required"}),
    ] {
        let (status, text) = deploy_door(&mut nodes, "PUT", fields);
        assert!(status == 400 && text.contains("does not restrict"), "{text}");
    }
    for (annotations, expected) in [
        (json!({"bramble.allow": "user:anna"}), ""),
        (
            json!({"bramble.allow": "user:anna,user:ben"}),
            "deployers, user:anna, user:ben.",
        ),
        (
            json!({"bramble.auth": "optional", "bramble.allow-from": "10.0.0.0/8"}),
            "anyone (only from 10.0.0.0/8)",
        ),
        (json!({"bramble.allow-from": "any"}), "no longer protected"),
        (json!({"bramble.author": "Anna"}), "bramble.author is unknown"),
    ] {
        let (status, text) = deploy_door(&mut nodes, "PUT", json!({"annotations": annotations}));
        assert!(status == 202 && text.contains(expected), "{text}");
        assert_eq!(text.is_empty(), expected.is_empty(), "{text}");
    }
}
