//! Tests calls to functions that are not in a node's routes.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use bytes::Bytes;
use futures_util::future::join_all;
use http::{Request, StatusCode};
use tokio::time::sleep;

use crate::common::{Bramble, Replica, fetch};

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
