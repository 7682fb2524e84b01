//! Tests that queued calls carry no credentials, that callbacks stay off the node, and that access can be revoked.

use std::{fs, net::TcpListener, time::Duration};

use serde_json::{Value, json};
use tests::{
    demo::Client,
    in_process::{Nodes, PendingRequest},
    table::PASSWORD,
};

use crate::{deploy_and_wait, env, running};

const ENV: &str = "/api/v1/functions/openfaas-fn/env";

/// Creates a token for the admin, and returns it with its path in the API.
fn token(nodes: &mut Nodes) -> (String, String) {
    let created = nodes
        .request(0, "POST", "/api/v1/tokens", &json!({"name": "script"}))
        .json();
    let [token, id] = ["token", "id"].map(|field| created[field].as_str().unwrap());
    (token.to_owned(), format!("/api/v1/tokens/{id}"))
}

fn status(nodes: &mut Nodes, client: &Client, path: &str) -> u16 {
    nodes
        .request_as(client, "POST", path, &json!([1]))
        .status
        .as_u16()
}

#[test]
fn open_function_receives_neither_tokens_nor_foreign_cookies() {
    let mut nodes = running(2);
    nodes.change(0, "POST", "/system/namespace/", &json!({"name": "lab"}));
    let function = json!({"service": "env", "namespace": "lab", "image": "bramble/env:latest"});
    nodes.change(0, "POST", "/system/functions", &function);
    let (token, _) = token(&mut nodes);
    for node in 0..2 {
        nodes.wait("a replica", |nodes| nodes.invoke(node, "env.lab").then_some(()));
        let visitor = nodes
            .visitor(node)
            .with("cookie", "app=secret; bramble.env.lab.mine=1");
        for (client, expected) in [
            (
                visitor.clone().with("authorization", &format!("Bearer {token}")),
                None,
            ),
            (visitor.clone().signed_in("admin", &token), None),
            (visitor.with("authorization", "Bearer mine"), Some("Bearer mine")),
        ] {
            for path in ["/function/env.lab", "/async-function/env.lab"] {
                let next = nodes.received().len();
                assert!(status(&mut nodes, &client, path) < 300);
                let call = nodes.wait("the call", |nodes| nodes.received().get(next).cloned());
                let header = |name| call.headers.get(name).map(|value| value.to_str().unwrap());
                assert_eq!(
                    (header("authorization"), header("cookie")),
                    (expected, Some("mine=1"))
                );
            }
        }
    }
}

#[test]
fn queue_stores_neither_tokens_nor_foreign_cookies() {
    let mut nodes = running(1);
    let (token, _) = token(&mut nodes);
    let client = nodes
        .visitor(0)
        .with("authorization", &format!("Bearer {token}"))
        .with("cookie", "app=foreign-cookie")
        .with("x-mine", "stored-header");
    assert_eq!(status(&mut nodes, &client, "/async-function/missing.lab"), 202);
    let files = fs::read_dir(nodes.folder(0).join("queue")).unwrap();
    let files = files.flat_map(|file| fs::read(file.unwrap().path()).unwrap_or_default());
    let stored = String::from_utf8_lossy(&files.collect::<Vec<_>>()).into_owned();
    assert!(stored.contains("stored-header"));
    assert!(!stored.contains(&token) && !stored.contains("foreign-cookie"));
}

#[test]
fn callback_does_not_reach_the_leaders_loopback() {
    let mut nodes = running(1);
    deploy_and_wait(&mut nodes, &env(1));
    let receiver = TcpListener::bind("127.0.0.1:0").unwrap();
    receiver.set_nonblocking(true).unwrap();
    let port = receiver.local_addr().unwrap().port();
    for (host, expected) in [
        ("127.0.0.1", 403),
        ("[::ffff:127.0.0.1]", 403),
        ("localhost", 202),
    ] {
        let client = nodes
            .visitor(0)
            .with("x-callback-url", &format!("http://{host}:{port}/"))
            .with("x-bramble-caller", "@demo");
        assert_eq!(
            status(&mut nodes, &client, "/async-function/env"),
            expected,
            "{host}"
        );
    }
    let call = nodes.wait("the dead letter", |nodes| {
        nodes.list(0, "/api/v1/calls?state=failed").pop()
    });
    assert!(call["reason"].as_str().unwrap().contains("loopback"), "{call}");
    assert!(receiver.accept().is_err());
}

/// Starts a job of several minutes, and lets it run for a while.
fn long_job(nodes: &mut Nodes, client: &Client) -> PendingRequest {
    let client = client.clone().with_timeout(Duration::from_secs(120));
    let job = nodes.send(&client, "POST", "/map/env", &(0..2000).collect());
    nodes.advance(Duration::from_secs(3));
    assert!(!job.is_finished());
    job
}

/// Asserts that `job` ends, and that its last line contains `reason`.
#[track_caller]
fn assert_stopped(nodes: &mut Nodes, job: PendingRequest, reason: &str) {
    nodes.advance(Duration::from_secs(3));
    assert!(job.is_finished(), "{reason}");
    let text = nodes.wait_for_response(job).unwrap().text();
    assert!(text.lines().last().unwrap().contains(reason), "{text}");
}

#[test]
fn job_ends_when_its_access_is_revoked() {
    let mut nodes = running(2);
    deploy_and_wait(&mut nodes, &env(1));
    nodes.set_invocation_time(Duration::from_millis(500));
    let user = json!({"name": "ben", "password": PASSWORD, "role": "invoker"});
    nodes.change(0, "POST", "/api/v1/users", &user);
    let ben = nodes.visitor(1).signed_in("ben", PASSWORD);
    let allow = |nodes: &mut Nodes, callers: &str| {
        nodes.change(
            0,
            "PATCH",
            ENV,
            &json!({"annotations": {"bramble.allow": callers}}),
        );
    };

    let (token, path) = token(&mut nodes);
    let script = nodes.visitor(1).with("authorization", &format!("Bearer {token}"));
    let (by_token, by_ben) = (long_job(&mut nodes, &script), long_job(&mut nodes, &ben));
    nodes.change(0, "DELETE", &path, &Value::Null);
    assert_stopped(&mut nodes, by_token, "revoked");
    assert!(!by_ben.is_finished());

    allow(&mut nodes, "user:ben");
    assert_stopped(&mut nodes, by_ben, "was protected after");

    let job = long_job(&mut nodes, &ben);
    allow(&mut nodes, "user:admin");
    assert_stopped(&mut nodes, job, "may not call");
}

#[test]
fn stream_ends_when_its_user_is_removed() {
    let mut nodes = running(2);
    deploy_and_wait(&mut nodes, &env(1));
    for name in ["ben", "cleo"] {
        let user = json!({"name": name, "password": PASSWORD, "role": "deployer"});
        nodes.change(0, "POST", "/api/v1/users", &user);
    }
    nodes.change(
        0,
        "PATCH",
        ENV,
        &json!({"annotations": {"bramble.auth": "required"}}),
    );
    nodes.advance(Duration::from_secs(3));
    let [ben, cleo] = ["ben", "cleo"].map(|name| {
        let client = nodes.visitor(1).signed_in(name, PASSWORD);
        let client = client.with_timeout(Duration::from_secs(120));
        nodes.send(&client, "GET", "/function/env/endless", &Value::Null)
    });
    nodes.advance(Duration::from_secs(4));
    assert!(!ben.is_finished());
    nodes.change(0, "DELETE", "/api/v1/users/ben", &Value::Null);
    nodes.advance(Duration::from_secs(4));
    assert!(ben.is_finished() && !cleo.is_finished());
}
