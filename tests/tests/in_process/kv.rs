//! The key-value store as functions use it. Each replica gets a URL with a token, which in these tests is the name of its
//! function.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};
use tests::{
    http_client::Answer,
    in_process::Nodes,
    table::{KEY, PASSWORD},
};

use super::that;

const FUNCTIONS: [&str; 2] = ["counter", "other"];

/// Starts `count` nodes, each with a replica of both functions. With three or more nodes, waits for three voters.
fn with_functions(count: usize) -> Nodes {
    let mut nodes = Nodes::set(count, KEY);
    nodes.power_on_all();
    nodes.first_visit(0);
    nodes.wait("all nodes, and those that vote", |nodes| {
        let up = nodes.up(0);
        let vote = up.iter().filter(|node| node["votes"] == true).count();
        (up.len() == count && (count < 3 || vote == 3)).then_some(())
    });
    for service in FUNCTIONS {
        let labels = json!({"com.openfaas.scale.min": count.to_string()});
        let function = json!({"service": service, "image": "bramble/env:latest", "labels": labels});
        nodes.change(0, "POST", "/system/functions", &function);
    }
    nodes.wait("a replica of each on each", |nodes| {
        (0..count)
            .all(|node| nodes.replicas(node) == FUNCTIONS.len())
            .then_some(())
    });
    nodes
}

/// Sends a key-value request as the replica of `function` on `node`.
fn ask(nodes: &mut Nodes, node: usize, function: &str, method: &str, rest: &str, value: &Value) -> Answer {
    let replica = nodes.visitor(node);
    nodes.answer(&replica, method, &format!("/kv/~{function}/{rest}"), value)
}

#[test]
fn stopping_the_leader_neither_loses_nor_repeats_an_increment() {
    let mut nodes = with_functions(4);
    let up = nodes.up(0);
    let leader = nodes.number(&that(&up, "leader", true));
    let others: Vec<usize> = (0..4).filter(|node| *node != leader).collect();
    let mut sums: BTreeMap<&str, BTreeSet<u32>> = BTreeMap::new();
    let (mut answered, mut unknown) = (0, 0);
    for round in 0..10 {
        let mut sent = Vec::new();
        for number in 0..10 {
            let (node, function) = (others[number % 2], FUNCTIONS[number % 2]);
            let path = format!("/kv/~{function}/visits?add=1");
            let replica = nodes.visitor(node);
            sent.push((function, nodes.send(&replica, "POST", &path, &Value::Null)));
        }
        if round == 5 {
            nodes.pass(Duration::from_millis(10));
            nodes.unplug(leader);
        }
        for (function, sent) in sent {
            let answer = nodes.answer_to(sent).unwrap();
            match answer.status.as_u16() {
                200 => {
                    answered += 1;
                    let sum = answer.text().parse().unwrap();
                    assert!(sums.entry(function).or_default().insert(sum), "{sum} twice");
                }
                503 => unknown += 1,
                other => panic!("{other}: {}", answer.text()),
            }
        }
    }
    assert!(
        unknown <= 10,
        "only those under way may be in doubt, not {unknown}"
    );
    let kept = |nodes: &mut Nodes| -> BTreeMap<&'static str, u32> {
        let read = |function| {
            let answer = ask(nodes, others[0], function, "GET", "visits", &Value::Null);
            (function, answer.text().parse().unwrap())
        };
        FUNCTIONS.map(read).into()
    };
    let before = kept(&mut nodes);
    for (function, sums) in &sums {
        assert!(before[function] >= *sums.last().unwrap(), "{before:?}");
    }
    let total: u32 = before.values().sum();
    assert!((answered..=answered + unknown).contains(&total), "{before:?}");

    others.iter().for_each(|node| nodes.unplug(*node));
    nodes.power_on_all();
    nodes.wait_for_up(others[0], 4);
    assert_eq!(kept(&mut nodes), before, "a power cut changes nothing");
}

#[test]
fn concurrent_writes_are_batched() {
    let mut nodes = with_functions(2);
    let began = nodes.now();
    for _ in 0..60 {
        let answer = ask(&mut nodes, 0, "counter", "POST", "visits?add=1", &Value::Null);
        assert_eq!(answer.status, 200, "{}", answer.text());
    }
    let single = nodes.now() - began;
    println!("60 writes, each after the last one: {single:?}");
    assert!(
        single > Duration::from_secs(4),
        "some commands per second: {single:?}"
    );

    let began = nodes.now();
    let sent = (0..60).map(|number| {
        let replica = nodes.visitor(number % 2);
        nodes.send(&replica, "POST", "/kv/~counter/visits?add=1", &Value::Null)
    });
    let sent: Vec<_> = sent.collect();
    let answers = sent.into_iter().map(|sent| nodes.answer_to(sent).unwrap().text());
    let last = answers.map(|sum| sum.parse::<u32>().unwrap()).max();
    let together = nodes.now() - began;
    println!("60 at once: {together:?}");
    assert_eq!(last, Some(120));
    assert!(together < single / 4, "{together:?}");
}

#[test]
fn keys_are_private_to_their_function() {
    let mut nodes = with_functions(2);
    let colour = json!("red");
    assert_eq!(
        ask(&mut nodes, 0, "counter", "PUT", "my%20colour", &colour).status,
        204
    );
    let read = ask(&mut nodes, 1, "counter", "GET", "my%20colour", &Value::Null);
    assert_eq!((read.status.as_u16(), read.json()), (200, colour));
    let all = ask(&mut nodes, 1, "counter", "GET", "?prefix=my", &Value::Null);
    assert_eq!(all.json(), json!(["my colour"]));
    assert_eq!(
        ask(&mut nodes, 1, "other", "GET", "my%20colour", &Value::Null).status,
        404
    );
    assert_eq!(
        ask(&mut nodes, 1, "other", "GET", "", &Value::Null).json(),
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
            let refused = nodes.answer(&stranger, "GET", path, &Value::Null);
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
    let mut refused = |method: &str, rest: &str, value: &Value, status: u16, words: &str| {
        let answer = ask(&mut nodes, 0, "counter", method, rest, value);
        assert_eq!(answer.status, status, "{method} {rest}: {}", answer.text());
        assert!(
            answer.text().contains(words),
            "{method} {rest}: {}",
            answer.text()
        );
    };
    let nothing = Value::Null;
    refused("PUT", "text", &json!("seven"), 204, "");
    refused(
        "GET",
        "missing",
        &nothing,
        404,
        "has no value for the key `missing`",
    );
    refused("POST", "text?add=1", &nothing, 409, "not an integer");
    refused("POST", "text", &nothing, 400, "?add=1");
    refused("PUT", "", &nothing, 400, "specify a key");
    refused("PUT", &"k".repeat(201), &nothing, 400, "200 characters");
    refused("PUT", "long", &json!("x".repeat(64 << 10)), 413, "64 KB");
    refused("PATCH", "text", &nothing, 405, "PUT");
    for number in 0..15 {
        refused(
            "PUT",
            &format!("large-{number}"),
            &json!("x".repeat(65_000)),
            204,
            "",
        );
    }
    refused("PUT", "last", &json!("x".repeat(65_000)), 204, "");
    refused(
        "PUT",
        "one-too-many",
        &json!("x".repeat(65_000)),
        507,
        "delete keys",
    );
}

#[test]
fn a_value_that_another_client_changed_is_not_overwritten() {
    let mut nodes = with_functions(1);
    let replica = nodes.visitor(0);
    let path = "/kv/~counter/book";
    let new = replica.clone().with("if-none-match", "*");
    assert_eq!(nodes.answer(&new, "PUT", path, &json!(1)).status, 204);
    assert_eq!(nodes.answer(&new, "PUT", path, &json!(2)).status, 412);
    let read = nodes.answer(&replica, "GET", path, &Value::Null);
    let as_read = replica.with("if-match", read.header("etag"));
    assert_eq!(nodes.answer(&as_read, "PUT", path, &json!(3)).status, 204);
    assert_eq!(nodes.answer(&as_read, "PUT", path, &json!(4)).status, 412);
}

#[test]
fn users_see_and_delete_the_keys_of_a_function() {
    let mut nodes = with_functions(2);
    for (key, value) in [("a/b", json!("red")), ("visits", json!(17))] {
        assert_eq!(ask(&mut nodes, 0, "counter", "PUT", key, &value).status, 204);
    }
    let kept = "/api/v1/functions/openfaas-fn/counter/kv";
    let list = nodes.list(1, kept);
    assert_eq!(
        list,
        [
            json!({"key": "a/b", "bytes": 5}),
            json!({"key": "visits", "bytes": 2})
        ]
    );
    let one = nodes.ask(1, "GET", &format!("{kept}/a/b"), &Value::Null).json();
    assert_eq!(one, json!({"key": "a/b", "text": "\"red\""}));
    let visitor = nodes.visitor(0);
    assert_eq!(nodes.answer(&visitor, "GET", kept, &Value::Null).status, 401);

    nodes.change(0, "DELETE", &format!("{kept}/a/b"), &Value::Null);
    assert_eq!(
        nodes
            .ask(0, "DELETE", &format!("{kept}/a/b"), &Value::Null)
            .status,
        404
    );
    assert_eq!(nodes.list(1, kept).len(), 1);
    nodes.change(0, "DELETE", kept, &Value::Null);
    assert!(nodes.list(1, kept).is_empty());
    assert_eq!(
        ask(&mut nodes, 1, "counter", "GET", "visits", &Value::Null).status,
        404
    );
}

const COUNTER: &str = "/api/v1/functions/openfaas-fn/counter";

#[test]
fn users_write_search_and_export_values() {
    let mut nodes = with_functions(2);
    let admin = nodes.visitor(1).signed_in("admin", PASSWORD);
    let visits = format!("{COUNTER}/kv/visits");
    let create = admin.clone().with("if-none-match", "*");
    assert_eq!(nodes.answer(&create, "PUT", &visits, &json!(41)).status, 204);
    assert_eq!(nodes.answer(&create, "PUT", &visits, &json!(1)).status, 412);
    let read = nodes.answer(&admin, "GET", &visits, &Value::Null);
    let sum = ask(&mut nodes, 0, "counter", "POST", "visits?add=1", &Value::Null);
    assert_eq!(sum.text(), "42");
    let outdated = admin.clone().with("if-match", read.header("etag"));
    assert_eq!(nodes.answer(&outdated, "PUT", &visits, &json!(0)).status, 412);

    for key in ["..", "a%2F..%2F100%25%20%C3%84"] {
        nodes.change(1, "PUT", &format!("{COUNTER}/kv-value?key={key}"), &json!("Red"));
        assert_eq!(
            ask(&mut nodes, 0, "counter", "GET", key, &Value::Null).json(),
            "Red"
        );
    }
    let found = format!("{COUNTER}/kv-summary?search=rED&offset=1&limit=5");
    assert_eq!(
        nodes.ask(1, "GET", &found, &Value::Null).json(),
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
fn users_have_the_same_limits_as_the_function() {
    let mut nodes = with_functions(1);
    let admin = nodes.visitor(0).signed_in("admin", PASSWORD);
    let mut put = |key: &str, length: usize| {
        let path = format!("{COUNTER}/kv-value?key={key}");
        nodes
            .answer(&admin, "PUT", &path, &json!("x".repeat(length)))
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
fn pupils_write_only_their_own_data_and_not_during_a_pause() {
    let mut nodes = with_functions(1);
    let lesson = nodes.ask(0, "POST", "/api/v1/lessons", &json!({})).json();
    let code = lesson["code"].as_str().unwrap();
    let visitor = nodes.visitor(0);
    let answer = nodes.answer(
        &visitor,
        "POST",
        "/api/v1/join",
        &json!({"code": code, "name": "Ada"}),
    );
    let ada = super::lessons::joined(&nodes, 0, &answer);
    let function = json!({"service": "mine", "namespace": "ada", "image": "bramble/env:latest"});
    nodes.change(0, "POST", "/system/functions", &function);

    let own = "/api/v1/functions/ada/mine/kv/visits";
    assert_eq!(nodes.answer(&ada, "PUT", own, &json!(1)).status, 204);
    for other in ["kv/visits", "kv-value?key=visits"] {
        let refused = nodes.answer(&ada, "PUT", &format!("{COUNTER}/{other}"), &json!(1));
        assert_eq!(refused.status, 403, "{other}");
    }
    nodes.change(
        0,
        "PUT",
        &format!("/api/v1/lessons/{code}/pause"),
        &json!({"paused": true}),
    );
    let refused = nodes.answer(&ada, "PUT", own, &json!(2));
    assert_eq!(refused.status, 403);
    assert!(refused.text().contains("paused"), "{}", refused.text());
    assert_eq!(nodes.answer(&ada, "GET", own, &Value::Null).json()["text"], "1");
}
