//! Tests replicas that are missing or slow, or that refuse or drop connections.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{Request, StatusCode};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

use crate::common::{self, Bramble, Replica, hop_to, post, short_timeouts, unused_address};

#[tokio::test]
async fn refused_call_is_retried_on_another_replica() {
    for (dead, alive) in [(1, 1), (1, 0), (0, 1), (0, 0)] {
        let mut bramble = Bramble::start(2).await;
        let replica = Replica::start("alive").await;
        bramble.place("env", 1, dead, unused_address().await);
        bramble.place("env", 2, alive, replica.address);
        for _ in 0..10 {
            let response = bramble.fetch(0, post("/function/env/echo", "all of it")).await;
            assert_eq!(
                (response.status, response.text().as_str()),
                (StatusCode::OK, "all of it")
            );
        }
        assert_eq!(bramble.counters(0, "env").unwrap().finished, [(200, 10)].into());
    }
}

#[tokio::test]
async fn calls_fail_over_from_a_stopped_node() {
    let mut bramble = Bramble::start(3).await;
    let (gone, alive) = (Replica::start("gone").await, Replica::start("alive").await);
    bramble.place("env", 1, 1, gone.address);
    bramble.place("env", 2, 2, alive.address);
    let address = bramble.nodes.remove(1).address;
    common::until_closed(address).await;
    for _ in 0..10 {
        let response = bramble.fetch(0, post("/function/env/echo", "all of it")).await;
        assert_eq!(response.text(), "all of it");
    }
}

#[tokio::test]
async fn call_forwarded_to_a_missing_replica_is_retried_on_another_node() {
    let mut bramble = Bramble::start(3).await;
    let replica = Replica::start("alive").await;
    // Node 1 has stopped replica 1, but node 0 still has a route to it.
    bramble.route("env", 1, 1);
    bramble.place("env", 2, 2, replica.address);
    for _ in 0..10 {
        let response = bramble.fetch(0, post("/function/env/echo", "all of it")).await;
        assert_eq!(response.text(), "all of it");
        assert_eq!(response.header("x-bramble-node"), "pi-2");
        assert_eq!(response.header("x-bramble-refused"), "");
    }
}

#[tokio::test]
async fn forwarded_call_is_never_forwarded_again() {
    let mut bramble = Bramble::start(3).await;
    let (neighbour, elsewhere) = (
        Replica::start("neighbour").await,
        Replica::start("elsewhere").await,
    );
    bramble.place("env", 2, 1, neighbour.address);
    let path = format!("{}r1/env.openfaas-fn/name", gateway::HOP_PREFIX);
    let hop = || Request::get(&path).body(Bytes::new()).unwrap();
    assert_eq!(
        hop_to(&bramble, 1, hop()).await,
        (StatusCode::OK, "neighbour".to_owned())
    );

    bramble.unroute("env", 2);
    bramble.place("env", 3, 2, elsewhere.address);
    assert_eq!(
        hop_to(&bramble, 1, hop()).await.0,
        StatusCode::SERVICE_UNAVAILABLE
    );
    assert_eq!(elsewhere.calls(), 0);
}

#[tokio::test]
async fn post_returns_502_without_a_retry_if_the_connection_breaks() {
    let mut bramble = Bramble::start(2).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bramble.place("env", 1, 1, listener.local_addr().unwrap());
    let calls = Arc::new(AtomicU32::new(0));
    tokio::spawn({
        let calls = calls.clone();
        async move {
            loop {
                let (mut socket, _) = listener.accept().await.unwrap();
                let mut head = [0; 1024];
                _ = socket.read(&mut head).await.unwrap();
                calls.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    for node in [1, 0] {
        calls.store(0, Ordering::SeqCst);
        let response = bramble.fetch(node, post("/function/env", "pay 5")).await;
        assert_eq!(response.status, StatusCode::BAD_GATEWAY);
        assert_eq!(
            response.text(),
            "env closed the connection before responding; check its logs\n"
        );
        assert_eq!(response.header("x-openfaas-internal"), "gateway");
        assert_eq!(calls.load(Ordering::SeqCst), 1);
    }
}

#[tokio::test]
async fn calls_succeed_when_the_replica_closes_pooled_connections() {
    let mut bramble = Bramble::start(1).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    bramble.place("env", 1, 0, listener.local_addr().unwrap());
    // The replica's responses allow keep-alive, but it closes each connection 0 to 3 ms after the first response.
    tokio::spawn(async move {
        for wait_ms in (0..4).cycle() {
            let (mut socket, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut head = [0; 4096];
                _ = socket.read(&mut head).await.unwrap();
                socket
                    .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok")
                    .await
                    .unwrap();
                tokio::time::sleep(Duration::from_millis(wait_ms)).await;
            });
        }
    });
    for _ in 0..300 {
        let response = bramble.get(0, "/function/env").await;
        assert_eq!(
            (response.status, response.text().as_str()),
            (StatusCode::OK, "ok")
        );
    }
    for pause_ms in [5, 10, 20] {
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        assert_eq!(
            bramble.fetch(0, post("/function/env", "x")).await.status,
            StatusCode::OK
        );
    }
}

#[tokio::test]
async fn function_timeout_returns_504_with_a_message() {
    let mut bramble = Bramble::with_config(2, short_timeouts()).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    for node in [1, 0] {
        let response = bramble.get(node, "/function/env/hang").await;
        assert_eq!(response.status, StatusCode::GATEWAY_TIMEOUT);
        let text = response.text();
        assert!(
            text.contains("within 0.3 s") && text.contains("exec_timeout"),
            "{text}"
        );
        assert_eq!(response.header("x-openfaas-internal"), "gateway");
        replica.until_busy(0).await;
    }
}

/// Breaks the connection on the first request, and responds to later ones.
async fn start_flaky_replica() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for is_first in std::iter::once(true).chain(std::iter::repeat(false)) {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut chunk = [0; 1024];
            _ = stream.read(&mut chunk).await.unwrap();
            if !is_first {
                stream
                    .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok")
                    .await
                    .unwrap();
            }
        }
    });
    address
}

#[tokio::test]
async fn broken_connection_causes_a_retry_for_get_but_not_for_post() {
    for (method, expected) in [("GET", StatusCode::OK), ("POST", StatusCode::BAD_GATEWAY)] {
        let mut bramble = Bramble::start(1).await;
        let address = start_flaky_replica().await;
        bramble.place("env", 1, 0, address);
        bramble.place("env", 2, 0, address);
        let request = Request::builder()
            .method(method)
            .uri("/function/env")
            .body(Bytes::new())
            .unwrap();
        assert_eq!(bramble.fetch(0, request).await.status, expected, "{method}");
    }
}
