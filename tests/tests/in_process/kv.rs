//! Tests of the key-value store as functions use it. Each replica gets a URL that contains a token. In these tests, the
//! token is the function's name.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};
use tests::{
    http_client::TestResponse,
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use super::find_node;

const FUNCTIONS: [&str; 2] = ["counter", "other"];

/// Starts `count` nodes, each with a replica of both `FUNCTIONS`. With three or more nodes, also waits for three voting
/// controllers.
fn with_functions(count: usize) -> Nodes {
    let mut nodes = Nodes::new(count, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("all nodes and voters", |nodes| {
        let up = nodes.up(0);
        let voters = up.iter().filter(|node| node["votes"] == true).count();
        (up.len() == count && (count < 3 || voters == 3)).then_some(())
    });
    for service in FUNCTIONS {
        let labels = json!({"com.openfaas.scale.min": count.to_string()});
        let function = json!({"service": service, "image": "bramble/env:latest", "labels": labels});
        nodes.change(0, "POST", "/system/functions", &function);
    }
    nodes.wait("both functions on every node", |nodes| {
        (0..count)
            .all(|node| nodes.replicas(node) == FUNCTIONS.len())
            .then_some(())
    });
    nodes
}

/// Sends a key-value request as the replica of `function` on `node`.
fn kv_request(
    nodes: &mut Nodes,
    node: usize,
    function: &str,
    method: &str,
    suffix: &str,
    value: &Value,
) -> TestResponse {
    let replica = nodes.visitor(node);
    nodes.request_as(&replica, method, &format!("/kv/~{function}/{suffix}"), value)
}

#[test]
fn stopping_the_leader_neither_loses_nor_repeats_an_increment() {
    let mut nodes = with_functions(4);
    let up = nodes.up(0);
    let leader = nodes.number(&find_node(&up, "leader", true));
    let others: Vec<usize> = (0..4).filter(|node| *node != leader).collect();
    let mut sums: BTreeMap<&str, BTreeSet<u32>> = BTreeMap::new();
    let (mut succeeded, mut unknown) = (0, 0);
    for round in 0..10 {
        let mut sent = Vec::new();
        for number in 0..10 {
            let (node, function) = (others[number % 2], FUNCTIONS[number % 2]);
            let path = format!("/kv/~{function}/visits?add=1");
            let replica = nodes.visitor(node);
            sent.push((function, nodes.send(&replica, "POST", &path, &Value::Null)));
        }
        if round == 5 {
            nodes.advance(Duration::from_millis(10));
            nodes.unplug(leader);
        }
        for (function, sent) in sent {
            let response = nodes.wait_for_response(sent).unwrap();
            match response.status.as_u16() {
                200 => {
                    succeeded += 1;
                    let sum = response.text().parse().unwrap();
                    assert!(sums.entry(function).or_default().insert(sum), "{sum} twice");
                }
                503 => unknown += 1,
                other => panic!("{other}: {}", response.text()),
            }
        }
    }
    assert!(
        unknown <= 10,
        "only in-flight requests may have an unknown outcome, got {unknown}"
    );
    let stored_counts = |nodes: &mut Nodes| -> BTreeMap<&'static str, u32> {
        let read = |function| {
            let response = kv_request(nodes, others[0], function, "GET", "visits", &Value::Null);
            (function, response.text().parse().unwrap())
        };
        FUNCTIONS.map(read).into()
    };
    let before = stored_counts(&mut nodes);
    for (function, sums) in &sums {
        assert!(before[function] >= *sums.last().unwrap(), "{before:?}");
    }
    let total: u32 = before.values().sum();
    assert!((succeeded..=succeeded + unknown).contains(&total), "{before:?}");

    others.iter().for_each(|node| nodes.unplug(*node));
    nodes.power_on_all();
    nodes.wait_for_up(others[0], 4);
    assert_eq!(stored_counts(&mut nodes), before, "a power cut changes nothing");
}

#[test]
fn concurrent_writes_are_batched() {
    let mut nodes = with_functions(2);
    let started = nodes.now();
    for _ in 0..60 {
        let response = kv_request(&mut nodes, 0, "counter", "POST", "visits?add=1", &Value::Null);
        assert_eq!(response.status, 200, "{}", response.text());
    }
    let sequential = nodes.now() - started;
    println!("60 sequential writes: {sequential:?}");
    assert!(
        sequential > Duration::from_secs(4),
        "commits are rate-limited: {sequential:?}"
    );

    let started = nodes.now();
    let sent = (0..60).map(|number| {
        let replica = nodes.visitor(number % 2);
        nodes.send(&replica, "POST", "/kv/~counter/visits?add=1", &Value::Null)
    });
    let sent: Vec<_> = sent.collect();
    let responses = sent
        .into_iter()
        .map(|sent| nodes.wait_for_response(sent).unwrap().text());
    let last = responses.map(|sum| sum.parse::<u32>().unwrap()).max();
    let concurrent = nodes.now() - started;
    println!("60 at once: {concurrent:?}");
    assert_eq!(last, Some(120));
    assert!(concurrent < sequential / 4, "{concurrent:?}");
}

#[test]
fn keys_are_private_to_their_function() {
    let mut nodes = with_functions(2);
    let colour = json!("red");
    assert_eq!(
        kv_request(&mut nodes, 0, "counter", "PUT", "my%20colour", &colour).status,
        204
    );
    let read = kv_request(&mut nodes, 1, "counter", "GET", "my%20colour", &Value::Null);
    assert_eq!((read.status.as_u16(), read.json()), (200, colour));
    let all = kv_request(&mut nodes, 1, "counter", "GET", "?prefix=my", &Value::Null);
    assert_eq!(all.json(), json!(["my colour"]));
    assert_eq!(
        kv_request(&mut nodes, 1, "other", "GET", "my%20colour", &Value::Null).status,
        404
    );
    assert_eq!(
        kv_request(&mut nodes, 1, "other", "GET", "", &Value::Null).json(),
        json!([])
    );

    let strangers = [
        nodes.visitor(0),
        nodes
            .visitor(1)
            .with("x-function-name", "counter")
            .with("x-forwarded-for", "counter"),
        nodes.visitor(0).signed_in("admin", PASSWORD),
    ];
    for stranger in strangers {
        for path in [
            "/kv/my%20colour",
            "/kv/~nobody/my%20colour",
            "/kv/counter/my%20colour",
        ] {
            let refused = nodes.request_as(&stranger, "GET", path, &Value::Null);
            assert_eq!(refused.status, 403, "{path}: {}", refused.text());
            assert!(
                refused.text().contains("call it from inside a function"),
                "{}",
                refused.text()
            );
        }
    }
}

#[test]
fn invalid_requests_get_helpful_errors() {
    let mut nodes = with_functions(1);
    let mut assert_response = |method: &str, suffix: &str, value: &Value, status: u16, expected: &str| {
        let response = kv_request(&mut nodes, 0, "counter", method, suffix, value);
        assert_eq!(response.status, status, "{method} {suffix}: {}", response.text());
        assert!(
            response.text().contains(expected),
            "{method} {suffix}: {}",
            response.text()
        );
    };
    let no_body = Value::Null;
    assert_response("PUT", "text", &json!("seven"), 204, "");
    assert_response(
        "GET",
        "missing",
        &no_body,
        404,
        "has no value for the key `missing`",
    );
    assert_response("POST", "text?add=1", &no_body, 409, "not an integer");
    assert_response("POST", "text", &no_body, 400, "?add=1");
    assert_response("PUT", "", &no_body, 400, "specify a key");
    assert_response("PUT", &"k".repeat(201), &no_body, 400, "200 characters");
    assert_response("PUT", "long", &json!("x".repeat(64 << 10)), 413, "64 KB");
    assert_response("PATCH", "text", &no_body, 405, "PUT");
    for number in 0..15 {
        assert_response(
            "PUT",
            &format!("large-{number}"),
            &json!("x".repeat(65_000)),
            204,
            "",
        );
    }
    assert_response("PUT", "last", &json!("x".repeat(65_000)), 204, "");
    assert_response(
        "PUT",
        "one-too-many",
        &json!("x".repeat(65_000)),
        507,
        "delete keys",
    );
}

#[test]
fn conditional_write_fails_if_the_value_has_changed() {
    let mut nodes = with_functions(1);
    let replica = nodes.visitor(0);
    let path = "/kv/~counter/book";
    let if_absent = replica.clone().with("if-none-match", "*");
    assert_eq!(nodes.request_as(&if_absent, "PUT", path, &json!(1)).status, 204);
    assert_eq!(nodes.request_as(&if_absent, "PUT", path, &json!(2)).status, 412);
    let read = nodes.request_as(&replica, "GET", path, &Value::Null);
    let if_unchanged = replica.with("if-match", read.header("etag"));
    assert_eq!(
        nodes.request_as(&if_unchanged, "PUT", path, &json!(3)).status,
        204
    );
    assert_eq!(
        nodes.request_as(&if_unchanged, "PUT", path, &json!(4)).status,
        412
    );
}

#[test]
fn users_can_list_and_delete_keys() {
    let mut nodes = with_functions(2);
    for (key, value) in [("a/b", json!("red")), ("visits", json!(17))] {
        assert_eq!(
            kv_request(&mut nodes, 0, "counter", "PUT", key, &value).status,
            204
        );
    }
    let path = "/api/v1/functions/openfaas-fn/counter/kv";
    let list = nodes.list(1, path);
    assert_eq!(
        list,
        [
            json!({"key": "a/b", "bytes": 5}),
            json!({"key": "visits", "bytes": 2})
        ]
    );
    let entry = nodes
        .request(1, "GET", &format!("{path}/a/b"), &Value::Null)
        .json();
    assert_eq!(entry, json!({"key": "a/b", "text": "\"red\""}));
    let visitor = nodes.visitor(0);
    assert_eq!(nodes.request_as(&visitor, "GET", path, &Value::Null).status, 401);

    nodes.change(0, "DELETE", &format!("{path}/a/b"), &Value::Null);
    assert_eq!(
        nodes
            .request(0, "DELETE", &format!("{path}/a/b"), &Value::Null)
            .status,
        404
    );
    assert_eq!(nodes.list(1, path).len(), 1);
    nodes.change(0, "DELETE", path, &Value::Null);
    assert!(nodes.list(1, path).is_empty());
    assert_eq!(
        kv_request(&mut nodes, 1, "counter", "GET", "visits", &Value::Null).status,
        404
    );
}

const COUNTER: &str = "/api/v1/functions/openfaas-fn/counter";

#[test]
fn values_can_be_written_searched_and_exported_by_users() {
    let mut nodes = with_functions(2);
    let admin = nodes.visitor(1).signed_in("admin", PASSWORD);
    let visits = format!("{COUNTER}/kv/visits");
    let create = admin.clone().with("if-none-match", "*");
    assert_eq!(nodes.request_as(&create, "PUT", &visits, &json!(41)).status, 204);
    assert_eq!(nodes.request_as(&create, "PUT", &visits, &json!(1)).status, 412);
    let read = nodes.request_as(&admin, "GET", &visits, &Value::Null);
    let sum = kv_request(&mut nodes, 0, "counter", "POST", "visits?add=1", &Value::Null);
    assert_eq!(sum.text(), "42");
    let outdated = admin.clone().with("if-match", read.header("etag"));
    assert_eq!(nodes.request_as(&outdated, "PUT", &visits, &json!(0)).status, 412);

    for key in ["..", "a%2F..%2F100%25%20%C3%84"] {
        nodes.change(1, "PUT", &format!("{COUNTER}/kv-value?key={key}"), &json!("Red"));
        assert_eq!(
            kv_request(&mut nodes, 0, "counter", "GET", key, &Value::Null).json(),
            "Red"
        );
    }
    let search_path = format!("{COUNTER}/kv-summary?search=rED&offset=1&limit=5");
    assert_eq!(
        nodes.request(1, "GET", &search_path, &Value::Null).json(),
        json!({
            "used_bytes": 224, "limit_bytes": 1 << 20, "keys": 3, "matches": 2,
            "entries": [{"key": "a/../100% Ä", "bytes": 5, "preview": "\"Red\""}],
        })
    );
    nodes.change(1, "DELETE", &format!("{COUNTER}/kv-value?key=.."), &Value::Null);
    assert_eq!(
        nodes.list(1, &format!("{COUNTER}/kv-export")),
        [
            json!({"key": "a/../100% Ä", "text": "\"Red\""}),
            json!({"key": "visits", "text": "42"})
        ]
    );
}

#[test]
fn store_limits_also_apply_to_writes_by_users() {
    let mut nodes = with_functions(1);
    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    let mut put = |key: &str, length: usize| {
        let path = format!("{COUNTER}/kv-value?key={key}");
        nodes
            .request_as(&admin, "PUT", &path, &json!("x".repeat(length)))
            .status
    };
    assert_eq!(put("", 1), 400);
    assert_eq!(put(&"k".repeat(201), 1), 400);
    assert_eq!(put("long", 64 << 10), 413);
    for number in 0..16 {
        assert_eq!(put(&number.to_string(), 65_000), 204);
    }
    assert_eq!(put("16", 65_000), 507);
    assert_eq!(put("0", 1), 204, "a full store accepts a smaller value");
}

#[test]
fn pupils_have_limited_write_access_to_key_value_stores() {
    let mut nodes = with_functions(1);
    let lesson = nodes.request(0, "POST", "/api/v1/lessons", &json!({})).json();
    let code = lesson["code"].as_str().unwrap();
    let visitor = nodes.visitor(0);
    let response = nodes.request_as(
        &visitor,
        "POST",
        "/api/v1/join",
        &json!({"code": code, "name": "Ada"}),
    );
    let ada = super::lessons::pupil_client(&nodes, 0, &response);
    let function = json!({"service": "mine", "namespace": "ada", "image": "bramble/env:latest"});
    nodes.change(0, "POST", "/system/functions", &function);

    let own = "/api/v1/functions/ada/mine/kv/visits";
    assert_eq!(nodes.request_as(&ada, "PUT", own, &json!(1)).status, 204);
    for other in ["kv/visits", "kv-value?key=visits"] {
        let refused = nodes.request_as(&ada, "PUT", &format!("{COUNTER}/{other}"), &json!(1));
        assert_eq!(refused.status, 403, "{other}");
    }
    nodes.change(
        0,
        "PUT",
        &format!("/api/v1/lessons/{code}/pause"),
        &json!({"paused": true}),
    );
    let refused = nodes.request_as(&ada, "PUT", own, &json!(2));
    assert_eq!(refused.status, 403);
    assert!(refused.text().contains("paused"), "{}", refused.text());
    assert_eq!(
        nodes.request_as(&ada, "GET", own, &Value::Null).json()["text"],
        "1"
    );
}
