//! Tests unloaded (stopped) replicas. Such a replica may be slow to wake, and its address may be reassigned.

use std::{sync::atomic::Ordering, time::Duration};

use api::ReplicaId;
use bytes::Bytes;
use gateway::{Caller, GatewayConfig, JobCalls};
use http::{HeaderMap, Request};
use http_body_util::{BodyExt as _, Full};
use tokio::task::JoinSet;

use crate::common::{Bramble, ChannelBody, Replica, fetch, name, send};

pub(crate) fn get(path: &str) -> Request<Bytes> {
    Request::get(path).body(Bytes::new()).unwrap()
}

pub(crate) fn add_unloaded(bramble: &mut Bramble, function: &str, id: u64, node: usize) {
    bramble.stop(id, node);
    bramble.route(function, id, node);
}

#[tokio::test]
async fn waiting_call_is_not_sent_to_a_reassigned_address() {
    let mut bramble = Bramble::start(2).await;
    let (old, new) = (Replica::start("old").await, Replica::start("new").await);
    bramble.place("env", 1, 0, old.address);
    bramble.limit("env", 1, 1);
    let gateway = bramble.nodes[0].gateway.clone();
    let first = send(bramble.nodes[1].public, get("/function/env/held").map(Full::new)).await;
    // This call is routed to the old address and waits for its turn. Its streamed body prevents a retry elsewhere.
    let (_sender, body) = ChannelBody::new();
    let request = Request::post("/function/env/name").body(body).unwrap();
    let late = tokio::spawn(send(bramble.nodes[0].public, request));
    wait::until_async("both calls", async || gateway.local_in_flight(ReplicaId(1)) == 2).await;

    bramble.stop(1, 0);
    bramble.place("other", 2, 0, old.address);
    old.release();
    assert_eq!(first.collect().await.unwrap().to_bytes(), "onetwo");
    bramble.place("env", 1, 0, new.address);
    assert_eq!(late.await.unwrap().collect().await.unwrap().to_bytes(), "new");
    assert_eq!((old.calls(), old.connections.load(Ordering::SeqCst)), (1, 1));
}

#[tokio::test]
async fn job_items_and_console_runs_wake_a_stopped_replica() {
    for is_run in [false, true] {
        let mut bramble = Bramble::start(1).await;
        let replica = Replica::start("awake").await;
        add_unloaded(&mut bramble, "env", 1, 0);
        let gateway = bramble.nodes[0].gateway.clone();
        let job = JobCalls {
            function: "env".to_owned(),
            caller: Caller::new(replica.address, false),
            id: "job".to_owned(),
            nested: None,
            replica: None,
            blocked: None.into(),
            task: None,
            source: None,
            deadline: None,
            headers: HeaderMap::new(),
            hides_errors: false,
            admitted: None,
        };
        let call = async {
            if is_run {
                _ = gateway
                    .open_run(&name("env"), ReplicaId(1), 1, Duration::MAX)
                    .await
            } else {
                _ = gateway
                    .invoke_worker(&job, ReplicaId(1), "text/plain", Bytes::new())
                    .await
            }
        };
        let agent = async {
            gateway.needs_start().await;
            assert_eq!(gateway.local_in_flight(ReplicaId(1)), 1);
            bramble.place("env", 1, 0, replica.address);
        };
        tokio::join!(call, agent);
        assert_eq!(replica.calls(), 1);
    }
}

#[tokio::test]
async fn call_returns_429_if_no_replica_wakes_in_time() {
    for node in [0, 1] {
        let config = GatewayConfig {
            wait_limit: Duration::from_millis(100),
            ..GatewayConfig::default()
        };
        let mut bramble = Bramble::with_config(3, config).await;
        add_unloaded(&mut bramble, "env", 1, node);
        let response = bramble.get(0, "/function/env").await;
        assert_eq!(
            (response.status.as_u16(), response.header("retry-after")),
            (429, "10")
        );
        assert!(
            response.text().contains(&format!("the processor of pi-{node}")),
            "{response:?}"
        );
        assert!(bramble.counters(0, "env").unwrap().error.is_none());

        let replica = Replica::start("awake").await;
        bramble.place("env", 2, 2, replica.address);
        for _ in 0..10 {
            assert_eq!(bramble.get(0, "/function/env/name").await.text(), "awake");
        }
    }
}

#[tokio::test]
async fn overloaded_gateway_rejects_only_calls_that_need_a_cold_start() {
    for is_placed in [false, true] {
        let mut bramble = Bramble::start(2).await;
        bramble.set_timeout(3600);
        let replica = Replica::start("warm").await;
        bramble.place("warm", 100, 1, replica.address);
        for id in 0..=40 {
            if is_placed {
                add_unloaded(&mut bramble, &format!("f{id}"), id, 1)
            } else {
                bramble.deploy(&format!("f{id}"))
            }
        }
        let mut calls = JoinSet::new();
        for id in 0..40 {
            let gateway = bramble.nodes[1].gateway.clone();
            let request = get(&format!("/function/f{id}"));
            calls.spawn(async move { gateway.invoke_queued(request, Duration::ZERO).await.status() });
        }
        // The paused clock advances once all calls are waiting.
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(20)).await;
        let refusal = bramble.nodes[1]
            .gateway
            .invoke_queued(get("/function/f40"), Duration::ZERO)
            .await;
        tokio::time::resume();
        assert_eq!(refusal.status(), 429);
        assert_eq!(refusal.headers()["retry-after"], "10");
        assert!(calls.try_join_next().is_none(), "the others are still waiting");
        assert_eq!(
            fetch(bramble.nodes[1].public, get("/function/warm/name"))
                .await
                .text(),
            "warm"
        );
    }
}

/// Calls `count` functions at once through the first node. Each call returns its status and duration.
pub(crate) fn flood(bramble: &mut Bramble, count: u64, is_placed: bool) -> JoinSet<(u16, Duration)> {
    let mut calls = JoinSet::new();
    for id in 0..count {
        if is_placed {
            add_unloaded(bramble, &format!("f{id}"), id, 0);
        } else {
            bramble.deploy(&format!("f{id}"));
        }
        let gateway = bramble.nodes[0].gateway.clone();
        calls.spawn(async move {
            let started = tokio::time::Instant::now();
            let response = gateway
                .invoke_queued(get(&format!("/function/f{id}")), Duration::ZERO)
                .await;
            (response.status().as_u16(), started.elapsed())
        });
    }
    calls
}

#[tokio::test]
async fn cold_starts_are_throttled_per_namespace() {
    let mut bramble = Bramble::start(1).await;
    bramble.deploy("first.other");
    tokio::time::pause();
    let _flood = flood(&mut bramble, 120, false);
    tokio::time::sleep(Duration::from_secs(1)).await;
    let gateway = bramble.nodes[0].gateway.clone();
    let requested = || {
        gateway
            .busy_counters()
            .iter()
            .filter(|counters| counters.waiting > 0)
            .count()
    };
    assert_eq!(requested(), 64);

    let other = gateway.clone();
    tokio::spawn(async move {
        other
            .invoke_queued(get("/function/first.other"), Duration::ZERO)
            .await
            .status()
    });
    tokio::time::sleep(Duration::from_millis(1)).await;
    assert_eq!(bramble.counters(0, "first.other").unwrap().waiting, 1);
    // After three seconds, functions that are slow to start stop holding up the next functions in the backlog.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(requested(), 64 + 1 + 8);
}

#[tokio::test]
async fn excess_calls_are_refused_early_when_cold_starts_stall() {
    for is_placed in [false, true] {
        let mut bramble = Bramble::start(1).await;
        tokio::time::pause();
        let calls = flood(&mut bramble, 100, is_placed).join_all().await;
        tokio::time::resume();
        let is_early =
            |(status, time): &&(u16, Duration)| *status == 429 && (25..=30).contains(&time.as_secs());
        let early = calls.iter().filter(is_early).count();
        assert_eq!(early, 100 - 32, "{calls:?}");
    }
}
