//! Tests the calls that busy replicas make over plain HTTP.

use std::{net::SocketAddr, time::Duration};

use api::memory::Obstacle;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpSocket,
    task::JoinHandle,
    time::sleep,
};

use crate::{
    common::{Bramble, FullResponse, Replica, fetch},
    obstacles::{activity, add_blocked, until_in_flight},
    unloading::{flood, get},
};

const CALLER: u64 = 1000;

fn caller_address() -> SocketAddr {
    ([127, 0, 0, 2], 0).into()
}

async fn setup() -> (Bramble, Replica) {
    let mut bramble = Bramble::start(2).await;
    let caller = Replica::start_at("caller", caller_address()).await;
    bramble.place("caller", CALLER, 0, caller.address);
    bramble.set_timeout(3600);
    (bramble, caller)
}

/// Starts a call that times out as a runtime would, once it is released.
async fn make_busy(bramble: &Bramble, caller: &Replica) -> JoinHandle<FullResponse> {
    let request = get("/function/caller/timeout?h=x-function-error-i18n:id&h=x-function-error:handler.py:3");
    let call = tokio::spawn(fetch(bramble.nodes[0].public, request));
    caller.until_busy(1).await;
    call
}

/// Returns the text that the owner of `caller` would have received instead of `response`.
fn hidden_error(bramble: &Bramble, response: &FullResponse) -> String {
    let path = format!("caller/{}", response.header("x-call-id"));
    let error = bramble.nodes[0].gateway.call_error(&path).unwrap();
    String::from_utf8_lossy(error.body()).into_owned()
}

/// Calls `word` from the caller's address, and returns the whole response.
fn call_word(bramble: &Bramble, headers: &str) -> JoinHandle<String> {
    let gateway = bramble.nodes[0].public;
    let request =
        format!("GET /function/word HTTP/1.1\r\nhost: gateway:8080\r\nconnection: close\r\n{headers}\r\n");
    tokio::spawn(async move {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(caller_address()).unwrap();
        let mut stream = socket.connect(gateway).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    })
}

#[tokio::test]
async fn only_a_busy_replica_makes_nested_calls() {
    for node in [0, 1] {
        let (mut bramble, caller) = setup().await;
        add_blocked(&mut bramble, 1, node, Obstacle::Memory);
        let _outer = call_word(&bramble, "x-bramble-depth: 5\r\nx-bramble-job-limit: hop 5 -\r\n");
        until_in_flight(&bramble, 1, node, 1).await;
        assert_eq!(activity(&bramble, 1, node).depth, 0);
        assert!(!activity(&bramble, CALLER, 0).is_calling);

        let _busy = make_busy(&bramble, &caller).await;
        let nested = call_word(&bramble, "");
        until_in_flight(&bramble, 1, node, 2).await;
        assert_eq!(activity(&bramble, 1, node).depth, 1);
        assert!(activity(&bramble, CALLER, 0).is_calling);

        add_blocked(&mut bramble, 1, node, Obstacle::Callers);
        let response = nested.await.unwrap();
        assert!(response.contains("gateway.overloaded-callers"), "{response}");
        until_in_flight(&bramble, 1, node, 1).await;
        assert_eq!(activity(&bramble, 1, node).depth, 0);
        wait::until_async("the nested call to end", async || {
            !activity(&bramble, CALLER, 0).is_calling
        })
        .await;
    }
}

#[tokio::test]
async fn nested_call_and_its_caller_both_learn_the_real_cause() {
    for (node, headers) in [(0, "x-bramble-time-left: 4000\r\n"), (1, "")] {
        let (mut bramble, caller) = setup().await;
        bramble.set_function_timeout("caller", 5);
        add_blocked(&mut bramble, 1, node, Obstacle::Engine);
        let outer = make_busy(&bramble, &caller).await;
        let response = call_word(&bramble, headers).await.unwrap();
        assert!(response.contains("gateway.overloaded-engine"), "{response}");

        caller.release();
        let response = outer.await.unwrap();
        assert_eq!(response.status, 504);
        let text = hidden_error(&bramble, &response);
        assert!(
            text.starts_with("handler.py, line 3: ") && text.contains("word, because Docker"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn timeout_without_nested_calls_is_unchanged() {
    let (bramble, caller) = setup().await;
    let outer = make_busy(&bramble, &caller).await;
    caller.release();
    let response = outer.await.unwrap();
    assert_eq!(hidden_error(&bramble, &response), "Check for an infinite loop.");
}

#[tokio::test]
async fn wait_for_a_load_is_deducted_from_the_time_left() {
    let (mut bramble, caller) = setup().await;
    add_blocked(&mut bramble, 1, 1, Obstacle::Starts);
    let _busy = make_busy(&bramble, &caller).await;
    let nested = call_word(&bramble, "x-bramble-time-left: 900000\r\n");
    bramble.nodes[1].gateway.needs_start().await;
    sleep(Duration::from_millis(5)).await;
    let word = Replica::start("word").await;
    bramble.place("word", 1, 1, word.address);
    let response = nested.await.unwrap();
    assert!(response.contains("x-bramble-time-left: 8"), "{response}");
    assert!(
        !response.contains("job-limit") && !response.contains("delay"),
        "{response}"
    );
}

#[tokio::test]
async fn nested_call_bypasses_the_backlog() {
    for is_placed in [false, true] {
        let (mut bramble, caller) = setup().await;
        let _flood = flood(&mut bramble, 100, is_placed);
        tokio::time::pause();
        sleep(Duration::from_secs(20)).await;
        tokio::time::resume();
        bramble.deploy("word");
        let _busy = make_busy(&bramble, &caller).await;
        let _nested = call_word(&bramble, "");
        wait::until_async("a request for a replica", async || {
            bramble
                .counters(0, "word")
                .is_some_and(|counters| counters.waiting == 1)
        })
        .await;
        add_blocked(&mut bramble, 500, 0, Obstacle::Starts);
        until_in_flight(&bramble, 500, 0, 1).await;
    }
}
