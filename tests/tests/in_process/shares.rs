//! Tests that a pupil can neither exhaust a shared resource nor read other pupils' credentials.

use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    time::Duration,
};

use serde_json::{Value, json};
use tests::{
    demo::Client,
    in_process::{Nodes, PendingRequest},
};

/// Starts one node with a lesson, and returns clients for Ada and Ben. Both pupils and the admin have a function `env`.
fn class() -> (Nodes, [Client; 2]) {
    // Some tests send callbacks to loopback.
    let mut nodes = Nodes::running_demo(1);
    let shared = json!({"private": false});
    let code = nodes.request(0, "POST", "/api/v1/lessons", &shared).json()["code"].clone();
    let pupils = ["ada", "ben"].map(|name| {
        let join = json!({"code": code, "name": name});
        let response = nodes.request_as(&nodes.visitor(0), "POST", "/api/v1/join", &join);
        super::lessons::pupil_client(&nodes, 0, &response)
    });
    for namespace in ["ada", "ben", "openfaas-fn"] {
        deploy(&mut nodes, "env", namespace, &json!({}));
    }
    (nodes, pupils)
}

fn deploy(nodes: &mut Nodes, name: &str, namespace: &str, annotations: &Value) {
    let function = json!({"service": name, "namespace": namespace, "image": "bramble/env:latest", "annotations": annotations});
    nodes.change(0, "POST", "/system/functions", &function);
    let name = format!("{name}.{namespace}");
    nodes.wait("the function to respond", |nodes| {
        nodes.invoke(0, &name).then_some(())
    });
}

/// Deploys a function whose responses all count as failures, so that its calls stay in the queue.
fn deploy_failing(nodes: &mut Nodes, namespace: &str) {
    let retry = json!({"com.openfaas.retry.codes": "200", "com.openfaas.retry.min_wait": "1h"});
    deploy(nodes, "failing", namespace, &retry);
}

/// Queues `count` calls at once, and returns the status and text of each response.
fn queue(nodes: &mut Nodes, client: &Client, path: &str, count: usize) -> Vec<(u16, String)> {
    let path = format!("/async-function/{path}");
    let sent: Vec<_> = (0..count)
        .map(|_| nodes.send(client, "POST", &path, &json!("work")))
        .collect();
    let responses = sent
        .into_iter()
        .map(|sent| nodes.wait_for_response(sent).unwrap());
    responses
        .map(|response| (response.status.as_u16(), response.text()))
        .collect()
}

fn queued(nodes: &mut Nodes, namespace: &str) -> Value {
    let namespace = nodes.request(0, "GET", &format!("/api/v1/namespaces/{namespace}"), &json!(null));
    namespace.json()["shares"]["queued_calls"]["used"].clone()
}

fn wait_for_call(nodes: &mut Nodes, path: &str) {
    nodes.wait(path, |nodes| {
        nodes
            .received()
            .iter()
            .any(|call| call.path == path)
            .then_some(())
    });
}

#[test]
fn a_full_queue_affects_only_its_namespace_and_can_be_cleared() {
    let (mut nodes, [ada, ben]) = class();
    let anonymous = nodes.visitor(0);
    deploy_failing(&mut nodes, "ada");
    let responses: Vec<_> = (0..16)
        .flat_map(|_| queue(&mut nodes, &anonymous, "failing.ada", 20))
        .collect();
    let refused: Vec<_> = responses.iter().filter(|(status, _)| *status != 202).collect();
    assert_eq!(refused.len(), 320 - 312, "{refused:?}");
    let (status, message) = refused[0];
    assert!(
        *status == 429 && message.contains("full: namespace ada has used up its share"),
        "{message}"
    );
    assert_eq!(queue(&mut nodes, &anonymous, "env.ben/unaffected", 1)[0].0, 202);
    wait_for_call(&mut nodes, "/unaffected");

    let mut delete = |client: &Client, query: &str| {
        let response = nodes.request_as(client, "DELETE", &format!("/api/v1/calls?{query}"), &json!(null));
        (response.status.as_u16(), response.json()["deleted"].as_u64())
    };
    assert_eq!(delete(&ben, "function=failing.ada"), (403, None));
    assert_eq!(delete(&ben, "state=failed"), (200, Some(0)));
    assert_eq!(delete(&ada, ""), (400, None));
    assert_eq!(delete(&ada, "all=true&functoin=other"), (400, None));
    assert_eq!(delete(&ada, "all=true"), (200, Some(312)));

    queue(&mut nodes, &anonymous, "failing.ada", 5);
    assert_eq!(queued(&mut nodes, "ada"), 5);
    let remove = json!({"functionName": "failing", "namespace": "ada"});
    assert_eq!(
        nodes
            .request_as(&ada, "DELETE", "/system/functions", &remove)
            .status,
        202
    );
    assert_eq!(queued(&mut nodes, "ada"), 0);

    deploy_failing(&mut nodes, "ben");
    queue(&mut nodes, &anonymous, "failing.ben", 5);
    nodes.change(0, "DELETE", "/system/namespace/ben", &json!({"name": "ben"}));
    assert_eq!(nodes.list(0, "/api/v1/calls"), [Value::Null; 0]);
}

#[test]
fn secret_storage_is_limited_per_namespace() {
    let (mut nodes, [ada, ben]) = class();
    let secret = |namespace: &str, name: &str| json!({"name": name, "namespace": namespace, "value": "x".repeat(200_000)});
    let sent = ["a", "b", "c", "d", "e"]
        .map(|name| nodes.send(&ada, "POST", "/system/secrets", &secret("ada", name)));
    let mut statuses = sent.map(|sent| nodes.wait_for_response(sent).unwrap().status.as_u16());
    statuses.sort_unstable();
    assert_eq!((statuses[0], &statuses[2..]), (202, &[507; 3][..]));
    assert_eq!(
        nodes
            .request_as(&ben, "POST", "/system/secrets", &secret("ben", "a"))
            .status,
        202
    );

    let (path, raise) = ("/api/v1/namespaces/ada", json!({"shares": {"secrets": "1Mi"}}));
    assert_eq!(nodes.request_as(&ada, "PUT", path, &raise).status, 403);
    let refused = nodes.request(0, "PUT", path, &json!({"shares": {"secrets": "1Gi"}}));
    assert!(
        refused.status == 400 && refused.text().contains("between 0 and 16Mi"),
        "{}",
        refused.text()
    );
    nodes.change(0, "PUT", path, &raise);
    // Replacing the namespace's whole quota must not reset its `shares` limits.
    nodes.change(0, "PUT", path, &json!({"quota": {"functions": 5}}));
    for name in ["f", "g"] {
        assert_eq!(
            nodes
                .request_as(&ada, "POST", "/system/secrets", &secret("ada", name))
                .status,
            202
        );
    }
    nodes.change(0, "PUT", path, &json!({"shares": {"secrets": null}}));
    let share = nodes.request(0, "GET", path, &json!(null)).json()["shares"]["secrets"].clone();
    assert_eq!(
        (&share["limit"], &share["custom"]),
        (&json!(512 << 10), &json!(false))
    );
    assert!(
        share["used"].as_u64() > share["limit"].as_u64(),
        "the data stays: {share}"
    );
}

/// Returns a listener for callbacks, and its address. The test writes any responses itself.
fn receiver() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// Waits for the next callback request, and returns its connection and its HTTP request head.
fn callback(nodes: &mut Nodes, listener: &TcpListener) -> (TcpStream, String) {
    let (mut stream, _) = nodes.wait("a callback", |_| listener.accept().ok());
    stream.set_nonblocking(true).unwrap();
    let mut head = String::new();
    nodes.wait("its headers", |_| {
        _ = stream.read_to_string(&mut head);
        head.contains("\r\n\r\n").then_some(())
    });
    (stream, head)
}

#[test]
fn a_hanging_callback_blocks_only_its_own_function() {
    let (mut nodes, _) = class();
    deploy(&mut nodes, "other", "openfaas-fn", &json!({}));
    let (listener, address) = receiver();
    let anonymous = nodes.visitor(0);
    let hanging = anonymous
        .clone()
        .with("x-callback-url", &format!("http://{address}/"));
    for _ in 0..4 {
        queue(&mut nodes, &hanging, "env", 20);
    }
    let held: Vec<_> = (0..64).map(|_| callback(&mut nodes, &listener)).collect();
    for (function, path) in [("other", "/neighbour"), ("env.ada", "/pupil")] {
        queue(&mut nodes, &anonymous, &format!("{function}{path}"), 1);
        wait_for_call(&mut nodes, path);
    }
    // Giving up on a callback would have freed its slot and left a dead letter. There is none, so the other calls ran
    // without a slot being freed.
    assert_eq!(nodes.list(0, "/api/v1/calls?state=failed"), [Value::Null; 0]);
    drop(held);
}

#[test]
fn callback_with_basic_auth_is_retried_after_a_timeout() {
    let (mut nodes, _) = class();
    let (listener, address) = receiver();
    let client = nodes
        .visitor(0)
        .with("x-callback-url", &format!("http://user:pw@{address}/x"));
    queue(&mut nodes, &client, "env", 1);
    let (_silent, head) = callback(&mut nodes, &listener);
    assert!(head.contains(&format!("host: {address}\r\n")), "{head}");
    assert!(head.contains("authorization: Basic dXNlcjpwdw==\r\n"), "{head}");
    nodes.advance(Duration::from_secs(59));
    let (mut stream, _) = callback(&mut nodes, &listener);
    stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
    nodes.wait("an empty queue", |nodes| {
        (queued(nodes, "openfaas-fn") == 0).then_some(())
    });
}

#[test]
fn queued_calls_are_redacted_for_users_without_write_access() {
    let (mut nodes, [ada, ben]) = class();
    deploy_failing(&mut nodes, "ada");
    let caller = nodes
        .visitor(0)
        .with("x-callback-url", "http://user:hunter1@127.0.0.1:9/hunter2")
        .with("x-api-key", "hunter3");
    let path = "/async-function/failing.ada/hunter4?token=hunter5";
    assert_eq!(
        nodes.request_as(&caller, "POST", path, &json!("hunter6")).status,
        202
    );
    let path = format!("/api/v1/calls/{}", nodes.list(0, "/api/v1/calls")[0]["number"]);
    let owner_view = nodes.request_as(&ada, "GET", &path, &json!(null)).text();
    assert_eq!(owner_view.matches("hunter").count(), 6, "{owner_view}");
    let classmate_view = nodes.request_as(&ben, "GET", &path, &json!(null));
    assert_eq!(classmate_view.json()["redacted"], true);
    assert!(
        !classmate_view.text().contains("hunter"),
        "{}",
        classmate_view.text()
    );
}

#[test]
fn slow_storage_is_not_reported_as_a_full_queue() {
    let mut nodes = super::queue::with_function(3);
    let up = nodes.wait("three controllers that vote", |nodes| {
        let up = nodes.up(0);
        (up.iter().filter(|node| node["votes"] == true).count() == 3).then_some(up)
    });
    let leader = nodes.number(&super::find_node(&up, "leader", true));
    nodes.change(leader, "POST", "/system/namespace/", &json!({"name": "lab"}));
    // Nothing can be stored while the other controllers are frozen.
    (0..3)
        .filter(|node| *node != leader)
        .for_each(|node| nodes.freeze(node, true));
    let (client, body) = (nodes.visitor(leader), json!("x".repeat(1_000_000)));
    let sent: Vec<_> = (0..10)
        .map(|_| nodes.send(&client, "POST", "/async-function/env.lab", &body))
        .collect();
    let response = nodes.wait("a refusal", |_| sent.iter().position(PendingRequest::is_finished));
    let response = nodes
        .wait_for_response(sent.into_iter().nth(response).unwrap())
        .unwrap();
    assert_eq!(response.status, 429, "{}", response.text());
    assert!(
        response.text().contains("faster than they can be stored"),
        "{}",
        response.text()
    );
}
