//! Tests calls that wait for a replica.

use std::time::Duration;

use api::ReplicaId;
use bytes::Bytes;
use http::{Request, StatusCode};
use tokio::task::JoinHandle;

use crate::common::{self, Bramble, FullResponse, Replica, post, short_timeouts, unused_address};

/// Waits until this many calls to `env` are waiting for a replica.
async fn until_waiting(bramble: &Bramble, calls: u32) {
    let is_reached = async || {
        let counters = bramble.counters(0, "env");
        counters.is_some_and(|counters| counters.waiting == calls)
    };
    wait::until_async(&format!("{calls} waiting calls"), is_reached).await;
}

/// Starts a call, and returns once it is waiting for a replica.
async fn spawn_waiting_call(bramble: &Bramble, request: Request<Bytes>) -> JoinHandle<FullResponse> {
    let address = bramble.nodes[0].public;
    let call = tokio::spawn(async move { common::fetch(address, request).await });
    until_waiting(bramble, 1).await;
    call
}

#[tokio::test]
async fn call_waits_for_a_stopped_replica_to_restart() {
    for node in [0, 1] {
        let mut bramble = Bramble::start(2).await;
        let replica = Replica::start("awake").await;
        bramble.place("env", 1, node, unused_address().await);
        bramble.stop(1, node);
        let (public, gateway) = (bramble.nodes[0].public, bramble.nodes[node].gateway.clone());
        let call = tokio::spawn(common::fetch(public, post("/function/env/echo", "all of it")));
        gateway.needs_start().await;
        assert_eq!(gateway.local_in_flight(ReplicaId(1)), 1);
        bramble.place("env", 1, node, replica.address);
        assert_eq!(call.await.unwrap().text(), "all of it");
    }
}

#[tokio::test]
async fn configured_timeout_applies_while_waiting_for_a_stopped_replica() {
    let mut bramble = Bramble::with_config(1, short_timeouts()).await;
    let replica = Replica::start("awake").await;
    bramble.place("env", 1, 0, unused_address().await);
    bramble.stop(1, 0);
    bramble.set_timeout(60);
    let (public, gateway) = (bramble.nodes[0].public, bramble.nodes[0].gateway.clone());
    let call = tokio::spawn(common::fetch(public, post("/function/env/echo", "all of it")));
    gateway.needs_start().await;
    // Exceed the timeout that would apply without the setting.
    tokio::time::sleep(Duration::from_millis(400)).await;
    assert_eq!(
        gateway.local_in_flight(ReplicaId(1)),
        1,
        "the call is still waiting"
    );
    bramble.place("env", 1, 0, replica.address);
    assert_eq!(call.await.unwrap().text(), "all of it");
}

#[tokio::test]
async fn waiting_calls_resume_when_a_replica_is_ready() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.deploy("env");
    let gateway = bramble.nodes[0].gateway.clone();
    let address = bramble.nodes[0].public;
    let calls: Vec<_> = (0..3)
        .map(|_| {
            tokio::spawn(async move { common::fetch(address, post("/function/env/echo", "held")).await })
        })
        .collect();
    tokio::time::timeout(wait::LIMIT, gateway.woken())
        .await
        .expect("woken");
    until_waiting(&bramble, 3).await;
    assert_eq!(bramble.counters(0, "env").unwrap().in_flight, 0);

    bramble.deploy("unrelated");
    bramble.place("env", 1, 1, replica.address);
    for call in calls {
        assert_eq!(call.await.unwrap().text(), "held");
    }
    let counters = bramble.counters(0, "env").unwrap();
    assert_eq!(
        (counters.waiting, counters.in_flight, counters.started),
        (0, 0, 3)
    );
    let again = tokio::time::timeout(Duration::from_millis(50), gateway.woken()).await;
    assert!(again.is_err(), "woken once, not for each call");
}

#[tokio::test]
async fn call_waits_for_the_address_of_a_local_replica() {
    let mut bramble = Bramble::start(1).await;
    let replica = Replica::start("r1").await;
    bramble.route("env", 1, 0);
    let call = spawn_waiting_call(&bramble, post("/function/env/echo", "held")).await;
    bramble.place("env", 1, 0, replica.address);
    assert_eq!(call.await.unwrap().text(), "held");
}

#[tokio::test]
async fn call_returns_503_if_no_replica_is_ready_in_time() {
    let mut bramble = Bramble::with_config(1, short_timeouts()).await;
    bramble.deploy("env");
    let response = bramble.get(0, "/function/env").await;
    assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(
        response.text(),
        "no replica of env.openfaas-fn became ready within 0.3 s\n"
    );
    assert_eq!(response.header("x-openfaas-internal"), "gateway");
    let counters = bramble.counters(0, "env").unwrap();
    assert_eq!(counters.finished, [(503, 1)].into());
    assert_eq!(counters.waiting, 0);
}

#[tokio::test]
async fn waiting_call_returns_404_if_the_function_is_removed() {
    let mut bramble = Bramble::start(1).await;
    bramble.deploy("env");
    let call = spawn_waiting_call(&bramble, post("/function/env", "")).await;
    bramble.remove("env");
    assert_eq!(call.await.unwrap().status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn refused_call_waits_for_a_replacement_replica() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("new").await;
    bramble.place("env", 1, 1, unused_address().await);
    let call = spawn_waiting_call(&bramble, post("/function/env/echo", "held")).await;
    bramble.unroute("env", 1);
    bramble.place("env", 2, 1, replica.address);
    assert_eq!(call.await.unwrap().text(), "held");
}

#[tokio::test]
async fn refused_call_reaches_a_restarted_replica_without_new_routes() {
    let mut bramble = Bramble::start(2).await;
    let address = unused_address().await;
    bramble.place("env", 1, 1, address);
    let call = spawn_waiting_call(&bramble, post("/function/env/echo", "held")).await;
    let _replica = Replica::start_at("back", address).await;
    assert_eq!(call.await.unwrap().text(), "held");
}

#[tokio::test]
async fn client_disconnect_while_waiting_is_counted_as_status_499() {
    let mut bramble = Bramble::start(1).await;
    bramble.deploy("env");
    let call = spawn_waiting_call(&bramble, post("/function/env", "")).await;
    call.abort();
    // The client's connection runs in a separate task, which the runtime stops on its next turn.
    until_waiting(&bramble, 0).await;
    assert_eq!(bramble.counters(0, "env").unwrap().finished, [(499, 1)].into());
}
