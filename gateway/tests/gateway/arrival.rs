//! Tests calls to functions that are not in a node's routes.

use std::{
    sync::atomic::Ordering::SeqCst,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures_util::future::join_all;
use http::{Request, StatusCode};
use tokio::time::sleep;

use crate::common::{Bramble, Replica, fetch, post, serve_once};

#[tokio::test]
async fn call_waits_for_a_late_route_with_or_without_a_leader() {
    for leader_responds in [true, false] {
        let mut bramble = Bramble::start(2).await;
        bramble.elect();
        if leader_responds {
            bramble.advance_leader_routes();
        } else {
            bramble.lose_leader();
        }
        let request = Request::get("/function/env/name").body(Bytes::new()).unwrap();
        let call = tokio::spawn(fetch(bramble.nodes[0].public, request));
        let replica = Replica::start("new").await;
        // Delay the route's arrival.
        sleep(Duration::from_millis(700)).await;
        bramble.place("env", 1, 0, replica.address);
        assert_eq!(call.await.unwrap().text(), "new");
    }
}

#[tokio::test]
async fn unknown_function_returns_503_instead_of_404_without_a_leader() {
    let mut bramble = Bramble::start(2).await;
    bramble.elect();
    assert_eq!(
        bramble.get(0, "/function/env").await.status,
        StatusCode::NOT_FOUND
    );
    bramble.lose_leader();
    let gateway = &bramble.nodes[0].gateway;
    let (response, public) = tokio::join!(
        bramble.get(0, "/function/env"),
        gateway.confirm_public("/function/env")
    );
    assert_eq!(
        (response.status.as_u16(), response.header("retry-after")),
        (503, "2")
    );
    assert_eq!(public.unwrap_err().status(), StatusCode::SERVICE_UNAVAILABLE);
}

#[tokio::test]
async fn gateway_finds_a_new_leader_by_querying_the_controllers() {
    let mut bramble = Bramble::start(2).await;
    bramble.elect_unnoticed();
    assert_eq!(
        bramble.get(0, "/function/env").await.status,
        StatusCode::NOT_FOUND
    );
}

#[tokio::test]
async fn concurrent_calls_share_route_queries_to_the_leader() {
    let mut bramble = Bramble::start(2).await;
    bramble.elect();
    let calls = (0..100).map(|_| bramble.nodes[0].gateway.confirm_public("/function/env"));
    assert!(
        join_all(calls)
            .await
            .iter()
            .all(|public| matches!(public, Ok(false)))
    );
    assert_eq!(bramble.nodes[1].hyper_requests.load(SeqCst), 2);
}

#[tokio::test]
async fn call_waits_briefly_for_a_pending_route() {
    for has_leader in [false, true] {
        let mut bramble = Bramble::start(2).await;
        if has_leader {
            bramble.elect();
            bramble.advance_leader_routes();
        }
        let replica = Replica::start("r1").await;
        // Run the gateway on the test's own runtime, so that the route arrives before the gateway times out even if
        // both timers fire late.
        let gateway = bramble.nodes[0].gateway.clone();
        let address = serve_once(move |request, client| {
            let gateway = gateway.clone();
            async move { gateway.invoke(request, client).await }
        })
        .await;
        let call = tokio::spawn(async move { fetch(address, post("/function/env/echo", "early")).await });
        sleep(Duration::from_millis(100)).await;
        bramble.place("env", 1, 0, replica.address);
        assert_eq!(call.await.unwrap().text(), "early");
    }
}

#[tokio::test]
async fn unknown_function_returns_404_immediately_if_routes_are_current() {
    let mut bramble = Bramble::start(2).await;
    bramble.elect();
    // One fast call is enough proof. A busy machine can delay some calls, but a gateway that waited for routes would
    // delay all of them.
    wait::until_async("a call that is not delayed", async || {
        let started = Instant::now();
        assert_eq!(
            bramble.get(0, "/function/nobody").await.status,
            StatusCode::NOT_FOUND
        );
        started.elapsed() < Duration::from_millis(200)
    })
    .await;
}
