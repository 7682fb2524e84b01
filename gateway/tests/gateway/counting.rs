//! Tests the counters under load, and with clients that disconnect.

use std::{sync::atomic::Ordering, time::Instant};

use api::ReplicaId;
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;

use crate::common::{self, Bramble, Replica, name, post, send};

fn get(path: &str) -> Request<Bytes> {
    Request::get(path).body(Bytes::new()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_calls_are_each_counted_once() {
    let mut bramble = Bramble::start(2).await;
    let replicas = [Replica::start("a").await, Replica::start("b").await];
    bramble.place("env", 1, 0, replicas[0].address);
    bramble.place("env", 2, 1, replicas[1].address);
    let addresses = [bramble.nodes[0].public, bramble.nodes[1].public];
    let workers: Vec<_> = (0..16)
        .map(|worker: usize| {
            tokio::spawn(async move {
                for call in 0..50 {
                    let status = [200, 201, 404, 500][call % 4];
                    let response = common::fetch(
                        addresses[worker % 2],
                        get(&format!("/function/env/status/{status}")),
                    )
                    .await;
                    assert_eq!(response.status.as_u16(), status);
                }
            })
        })
        .collect();
    for worker in workers {
        worker.await.unwrap();
    }
    for node in [0, 1] {
        wait::until_async("the call to end", async || {
            bramble.counters(node, "env").unwrap().in_flight == 0
        })
        .await;
        let counters = bramble.counters(node, "env").unwrap();
        assert_eq!(counters.started, 400);
        // 8 clients made 50 calls each. Each client got 200 and 201 thirteen times each, and 404 and 500 twelve times
        // each.
        assert_eq!(
            counters.finished,
            [(200, 104), (201, 104), (404, 96), (500, 96)].into()
        );
        assert!(counters.replicas.is_empty());
    }
    assert_eq!(replicas[0].calls() + replicas[1].calls(), 800);
}

#[tokio::test]
async fn forwarded_call_is_tracked_on_both_nodes() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    let response = send(
        bramble.nodes[0].public,
        get("/function/env/held").map(http_body_util::Full::new),
    )
    .await;

    let counters = bramble.counters(0, "env").unwrap();
    assert_eq!((counters.started, counters.in_flight), (1, 1));
    assert_eq!(counters.replicas, [(ReplicaId(1), 1)].into());
    // Only the client's gateway counts the call. The other gateway tracks only its replica's load.
    assert!(bramble.counters(1, "env").is_none());
    assert_eq!(bramble.nodes[1].gateway.local_in_flight(ReplicaId(1)), 1);

    replica.release();
    response.into_body().collect().await.unwrap();
    wait::until_async("the call to end at the replica", async || {
        bramble.nodes[1].gateway.local_in_flight(ReplicaId(1)) == 0
    })
    .await;
    wait::until_async("the call to end", async || {
        bramble.counters(0, "env").unwrap().in_flight == 0
    })
    .await;
    assert_eq!(bramble.counters(0, "env").unwrap().finished, [(200, 1)].into());
}

#[tokio::test]
async fn client_disconnect_before_the_response_is_counted_as_status_499() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    for node in [1, 0] {
        let address = bramble.nodes[node].public;
        let request = "GET /function/env/hang HTTP/1.1\r\nhost: x\r\n\r\n";
        let mut socket = tokio::net::TcpStream::connect(address).await.unwrap();
        tokio::io::AsyncWriteExt::write_all(&mut socket, request.as_bytes())
            .await
            .unwrap();
        replica.until_busy(1).await;
        drop(socket);
        replica.until_busy(0).await;
        wait::until_async("the call to end", async || {
            bramble.counters(node, "env").unwrap().in_flight == 0
        })
        .await;
        assert_eq!(bramble.counters(node, "env").unwrap().finished, [(499, 1)].into());
        assert_eq!(
            bramble.nodes[1].gateway.local_in_flight(ReplicaId(1)),
            1,
            "the handler may still be running"
        );
    }
}

#[tokio::test]
async fn disconnect_during_the_response_cancels_the_call() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    for node in [1, 0] {
        let request = get("/function/env/endless").map(http_body_util::Full::new);
        let mut body = send(bramble.nodes[node].public, request).await.into_body();
        body.frame().await.unwrap().unwrap();
        replica.until_busy(1).await;
        drop(body);
        replica.until_busy(0).await;
        wait::until_async("the call to end", async || {
            bramble.counters(node, "env").unwrap().in_flight == 0
        })
        .await;
        assert_eq!(bramble.counters(node, "env").unwrap().finished, [(200, 1)].into());
    }
}

#[tokio::test]
async fn stalled_client_applies_backpressure_to_the_function() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    for node in [1, 0] {
        replica.sent.store(0, Ordering::SeqCst);
        let request = get("/function/env/endless").map(http_body_util::Full::new);
        let response = send(bramble.nodes[node].public, request).await;
        replica.until_stalled(32 << 20).await;
        drop(response);
    }
}

#[tokio::test]
async fn calls_are_balanced_across_replicas() {
    let mut bramble = Bramble::start(3).await;
    let replicas = [
        Replica::start("a").await,
        Replica::start("b").await,
        Replica::start("c").await,
    ];
    for (number, replica) in replicas.iter().enumerate() {
        bramble.place("env", number as u64 + 1, number, replica.address);
    }
    let address = bramble.nodes[0].public;
    let started = Instant::now();
    let workers: Vec<_> = (0..12)
        .map(|_| {
            tokio::spawn(async move {
                for _ in 0..10 {
                    let response = common::fetch(address, post("/function/env/slow", "")).await;
                    assert_eq!(response.status, StatusCode::OK);
                }
            })
        })
        .collect();
    for worker in workers {
        worker.await.unwrap();
    }
    for replica in &replicas {
        assert!(
            (20..=60).contains(&replica.calls()),
            "{} of 120 in {:?}",
            replica.calls(),
            started.elapsed()
        );
    }
    let counters = bramble.counters(0, "env").unwrap();
    assert_eq!(
        (counters.function, counters.finished),
        (name("env"), [(200, 120)].into())
    );
    assert!(counters.replicas.is_empty());
    assert_eq!(bramble.nodes[0].gateway.local_in_flight(ReplicaId(1)), 0);
}
