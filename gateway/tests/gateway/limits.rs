//! Tests the limits on concurrent calls, per replica and per function.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use gateway::GatewayConfig;
use http::{Request, StatusCode};
use parking_lot::Mutex;
use tokio::{
    io::AsyncWriteExt as _,
    net::TcpStream,
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::common::{self, Bramble, FullResponse, Replica, send};

/// Starts a call at `node`. Aborting the task cancels it.
fn call(bramble: &Bramble, node: usize, path: &'static str) -> JoinHandle<FullResponse> {
    let address = bramble.nodes[node].public;
    tokio::spawn(async move { common::fetch(address, Request::get(path).body(Bytes::new()).unwrap()).await })
}

/// Waits until `node` has this many calls to `env` in flight.
async fn until_in_flight(bramble: &Bramble, node: usize, calls: u32) {
    let counted = async || {
        let counters = bramble.counters(node, "env");
        counters.is_some_and(|counters| counters.in_flight == calls)
    };
    wait::until_async(&format!("{calls} calls in flight"), counted).await;
}

#[tokio::test]
async fn calls_above_the_replica_limit_are_queued_in_order() {
    for node in [0, 1] {
        let mut bramble = Bramble::start(2).await;
        let replica = Replica::start("r1").await;
        bramble.place("env", 1, node, replica.address);
        bramble.limit("env", 1, 1);
        let first = call(&bramble, 0, "/function/env/hang");
        replica.until_busy(1).await;

        let order = Arc::new(Mutex::new(Vec::new()));
        let mut calls = Vec::new();
        for number in 0..5 {
            let (order, next) = (order.clone(), call(&bramble, 0, "/function/env/slow"));
            calls.push(tokio::spawn(async move {
                assert_eq!(next.await.unwrap().text(), "r1");
                order.lock().push(number);
            }));
            until_in_flight(&bramble, 0, number + 2).await;
        }
        sleep(Duration::from_millis(400)).await;
        assert_eq!(replica.calls(), 1, "the others wait");
        first.abort();
        for call in calls {
            call.await.unwrap();
        }
        assert_eq!(*order.lock(), [0, 1, 2, 3, 4]);
        assert_eq!(bramble.counters(0, "env").unwrap().in_flight, 0);
    }
}

#[tokio::test]
async fn waiting_call_is_dropped_if_its_client_disconnects() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    bramble.limit("env", 1, 1);
    let first = call(&bramble, 0, "/function/env/hang");
    replica.until_busy(1).await;
    // Send a complete body and a partial one, both larger than a single read by hyper.
    for sent in [40_000, 20_000] {
        let mut client = TcpStream::connect(bramble.nodes[0].public).await.unwrap();
        let head = "POST /function/env/name HTTP/1.1\r\nhost: x\r\ncontent-length: 40000\r\n\r\n";
        client.write_all(head.as_bytes()).await.unwrap();
        client.write_all(&vec![b'x'; sent]).await.unwrap();
        until_in_flight(&bramble, 0, 2).await;
        drop(client);
        until_in_flight(&bramble, 0, 1).await;
    }
    first.abort();
    assert_eq!(bramble.get(0, "/function/env/name").await.text(), "r1");
    assert_eq!(replica.calls(), 2, "the first and the last");
}

#[tokio::test]
async fn call_avoids_a_replica_that_another_gateway_keeps_busy() {
    let mut bramble = Bramble::start(3).await;
    let (busy, free) = (Replica::start("busy").await, Replica::start("free").await);
    bramble.place("env", 1, 1, busy.address);
    bramble.limit("env", 1, 1);
    let first = call(&bramble, 1, "/function/env/hang");
    busy.until_busy(1).await;

    let waiting = call(&bramble, 0, "/function/env/name");
    until_in_flight(&bramble, 0, 1).await;
    // Sleep for longer than a call queues at one busy replica.
    sleep(Duration::from_millis(400)).await;
    assert_eq!(busy.calls(), 1);
    bramble.place("env", 2, 2, free.address);
    bramble.limit("env", 2, 1);
    assert_eq!(waiting.await.unwrap().text(), "free");
    for _ in 0..5 {
        assert_eq!(bramble.get(0, "/function/env/name").await.text(), "free");
    }

    bramble.unroute("env", 2);
    let waiting = call(&bramble, 0, "/function/env/name");
    until_in_flight(&bramble, 0, 1).await;
    first.abort();
    assert_eq!(waiting.await.unwrap().text(), "busy");
}

#[tokio::test]
async fn call_returns_429_if_all_replicas_stay_busy() {
    let config = GatewayConfig {
        wait_limit: Duration::from_secs(2),
        ..GatewayConfig::default()
    };
    let mut bramble = Bramble::with_config(2, config).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    bramble.limit("env", 1, 1);
    // A one-hour function timeout must not make other calls wait an hour for their turn.
    bramble.set_function_timeout("env", 3600);
    let body = Request::post("/function/env/endless")
        .body(String::new())
        .unwrap();
    let _first = send(bramble.nodes[1].public, body).await;
    for node in [1, 0] {
        let response = bramble.get(node, "/function/env/name").await;
        assert_eq!(response.status, StatusCode::TOO_MANY_REQUESTS);
        assert_eq!(response.header("retry-after"), "2");
        assert!(response.text().contains("was busy for"), "{}", response.text());
    }
}

#[tokio::test]
async fn throttled_call_is_retried_on_another_replica_if_available() {
    let mut bramble = Bramble::start(2).await;
    let (a, b) = (Replica::start("a").await, Replica::start("b").await);
    bramble.place("env", 1, 0, a.address);
    let alone = bramble.get(0, "/function/env/busy/a").await;
    assert_eq!(alone.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(alone.header("x-openfaas-internal"), "faas-middleware");

    bramble.place("env", 2, 1, b.address);
    for busy in ["a", "b"] {
        let path = format!("/function/env/busy/{busy}");
        for _ in 0..10 {
            let request = Request::post(&path).body(Bytes::from_static(b"once")).unwrap();
            let response = bramble.fetch(0, request).await;
            assert_eq!(response.status, StatusCode::OK);
            assert_ne!(response.text(), busy);
        }
    }
}

#[tokio::test]
async fn exceeding_max_calls_returns_429_for_that_function_only() {
    let config = GatewayConfig {
        max_calls: 3,
        ..GatewayConfig::default()
    };
    let mut bramble = Bramble::with_config(2, config).await;
    let (slow, quick) = (Replica::start("slow").await, Replica::start("quick").await);
    bramble.place("env", 1, 1, slow.address);
    bramble.place("other", 2, 1, quick.address);
    let calls: Vec<_> = (0..3).map(|_| call(&bramble, 0, "/function/env/hang")).collect();
    slow.until_busy(3).await;
    let response = bramble.get(0, "/function/env/name").await;
    assert_eq!(response.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(response.header("retry-after"), "2");
    assert_eq!(
        response.text(),
        "3 invocations of env are already in progress; try again in a moment\n"
    );
    assert_eq!(bramble.get(0, "/function/other/name").await.text(), "quick");
    calls.iter().for_each(JoinHandle::abort);
    until_in_flight(&bramble, 0, 0).await;
    assert_eq!(bramble.get(0, "/function/env/name").await.text(), "slow");
}

#[tokio::test]
async fn stalled_clients_do_not_block_other_functions() {
    let mut bramble = Bramble::start(2).await;
    let (large, small) = (Replica::start("large").await, Replica::start("small").await);
    bramble.place("env", 1, 1, large.address);
    bramble.place("other", 2, 1, small.address);
    let mut unread = Vec::new();
    for _ in 0..8 {
        let request = Request::get("/function/env/endless").body(String::new()).unwrap();
        unread.push(send(bramble.nodes[0].public, request).await);
    }
    large.until_stalled(8 * (32 << 20)).await;
    let response = timeout(wait::LIMIT, bramble.get(0, "/function/other/name"));
    assert_eq!(
        response.await.expect("the other function should respond").text(),
        "small"
    );
}
