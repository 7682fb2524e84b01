//! Tests that connections to a local replica are reused, and closed when idle.

use std::{sync::atomic::Ordering, time::Duration};

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpStream, task::JoinSet};

use crate::common::{Bramble, Replica, post};

/// Runs `clients` concurrent clients, each making `calls` calls on its own connection.
async fn burst(bramble: &Bramble, clients: usize, calls: usize, method: Method, path: &'static str) {
    let mut rush = JoinSet::new();
    for _ in 0..clients {
        let (address, method) = (bramble.nodes[0].public, method.clone());
        rush.spawn(async move {
            let socket = TcpStream::connect(address).await.unwrap();
            let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(socket))
                .await
                .unwrap();
            tokio::spawn(connection);
            for _ in 0..calls {
                let request = Request::builder()
                    .method(method.clone())
                    .uri(path)
                    .header("host", "bramble.local:8080")
                    .body(Full::new(Bytes::from_static(b"x")))
                    .unwrap();
                let response = sender.send_request(request).await.unwrap();
                assert_eq!(response.status(), 200);
                response.into_body().collect().await.unwrap();
            }
        });
    }
    while let Some(done) = rush.join_next().await {
        done.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_calls_reuse_their_connections() {
    for (method, clients) in [(Method::GET, 64), (Method::POST, 64), (Method::POST, 200)] {
        let mut bramble = Bramble::start(1).await;
        let replica = Replica::start("slow").await;
        bramble.place("env", 1, 0, replica.address);

        // All calls take the same time, so they finish together.
        burst(&bramble, clients, 10, method, "/function/env/slow").await;

        let opened = replica.connections.load(Ordering::SeqCst) as usize;
        // A client's next call may arrive just before the previous call's connection is free.
        assert!(
            opened <= clients + clients / 4,
            "{opened} connections for {clients} calls at once"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_connections_eventually_close_after_a_burst() {
    let mut bramble = Bramble::start(1).await;
    let replica = Replica::start("slow").await;
    bramble.place("env", 1, 0, replica.address);
    burst(&bramble, 200, 1, Method::POST, "/function/env/together/200").await;

    assert_eq!(replica.connections.load(Ordering::SeqCst), 200);
    // The exact timing is not checked here, because the pool's unit tests check it with a paused clock.
    wait::until_async("all connections to close", async || {
        replica.open.load(Ordering::SeqCst) == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_connections_do_not_prevent_pooling_new_ones() {
    let mut bramble = Bramble::start(1).await;
    let replica = Replica::start("slow").await;
    bramble.place("env", 1, 0, replica.address);
    burst(&bramble, 100, 1, Method::GET, "/function/env/slow").await;
    let before = replica.connections.load(Ordering::SeqCst);

    // Wait until the pooled connections are too old for non-idempotent calls.
    tokio::time::sleep(Duration::from_millis(1200)).await;
    burst(&bramble, 8, 20, Method::POST, "/function/env/name").await;

    let opened = replica.connections.load(Ordering::SeqCst) - before;
    assert!(opened <= 12, "{opened} connections for 8 calls at once");
}

#[tokio::test]
async fn replica_connections_are_reused() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    let watchdog = Replica::start("r2").await;
    bramble.place("framed", 2, 1, watchdog.address);
    for node in [0, 1, 0, 1, 0] {
        assert_eq!(
            bramble.fetch(node, post("/function/env/echo", "x")).await.text(),
            "x"
        );
        assert_eq!(
            bramble.get(node, "/function/env/redirect").await.status,
            StatusCode::FOUND
        );
        // Bramble's watchdog sends the `x-bramble-framed` header. Without it, the gateway closes the connection after a
        // 204 response.
        let framed = bramble
            .get(node, "/function/framed/status/204?h=x-bramble-framed:1")
            .await;
        assert_eq!(
            (framed.status.as_u16(), framed.header("x-bramble-framed")),
            (204, "")
        );
    }
    assert_eq!(watchdog.connections.load(Ordering::SeqCst), 1);
    assert_eq!(replica.connections.load(Ordering::SeqCst), 1);
}
