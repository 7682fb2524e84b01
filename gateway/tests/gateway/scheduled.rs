//! Tests the mark of scheduled runs, and what a node reports about them.

use std::time::Duration;

use api::{
    ReplicaId, Timestamp,
    queue::runs::{Progress, ProgressRequest},
};
use bytes::Bytes;
use gateway::{Body, ScheduledCall, was_not_run};
use http::{Request, Response};
use http_body_util::BodyExt as _;

use crate::{
    common::{Bramble, Replica, name},
    obstacles::activity,
};

const RUN: ScheduledCall = ScheduledCall {
    key: 7,
    limit: Duration::from_secs(3600),
    has_watchdog: false,
};

/// Returns two nodes, of which `node` has the only replica.
async fn with_replica(node: usize) -> (Bramble, Replica) {
    let (mut bramble, replica) = (Bramble::start(2).await, Replica::start("one").await);
    bramble.place("env", 1, node, replica.address);
    (bramble, replica)
}

async fn start(bramble: &Bramble, path: &str) -> Response<Body> {
    let request = Request::post(format!("/function/env{path}")).extension(RUN);
    let request = request.body(Bytes::new()).unwrap();
    bramble.nodes[0]
        .gateway
        .invoke_queued(request, Duration::ZERO)
        .await
}

async fn progress(bramble: &Bramble, node: usize, replicas: &[u64]) -> Progress {
    let request = ProgressRequest {
        function: name("env"),
        created: Timestamp::default(),
        key: RUN.key,
        replicas: replicas.iter().copied().map(ReplicaId).collect(),
        has_watchdog: false,
        has_source: false,
    };
    bramble.nodes[node]
        .gateway
        .find_scheduled(&request)
        .await
        .progress
}

async fn until(bramble: &Bramble, node: usize, wanted: Progress) {
    let has_reached = async || progress(bramble, node, &[1]).await == wanted;
    wait::until_async(&format!("{wanted:?}"), has_reached).await;
}

#[tokio::test]
async fn only_the_leader_can_mark_a_call_as_a_scheduled_run() {
    for node in [0, 1] {
        let (bramble, _replica) = with_replica(node).await;
        let forged = || {
            let request = Request::post("/function/env").header("x-bramble-job-limit", "run 7 3600000 false");
            request.body(Bytes::new()).unwrap()
        };
        let text = async |response: Response<Body>| {
            let body = response.into_body().collect().await.unwrap().to_bytes();
            String::from_utf8_lossy(&body).into_owned()
        };
        assert!(!bramble.fetch(0, forged()).await.text().contains("run 7"));
        let queued = bramble.nodes[0].gateway.invoke_queued(forged(), Duration::ZERO);
        assert!(!text(queued.await).await.contains("run 7"));
        assert_eq!(progress(&bramble, node, &[]).await, Progress::Absent);

        let received = text(start(&bramble, "").await).await;
        assert!(received.contains("x-bramble-job-limit: run 7 3600000 false\n"));
        until(&bramble, node, Progress::Ended).await;
    }
}

#[tokio::test]
async fn run_without_its_leader_is_going_until_its_replica_stops() {
    for node in [0, 1] {
        let (mut bramble, replica) = with_replica(node).await;
        assert_eq!(progress(&bramble, node, &[1]).await, Progress::Unsure);
        drop(start(&bramble, "/held").await);
        until(&bramble, node, Progress::Going).await;
        assert!(activity(&bramble, 1, node).has_scheduled_run);
        assert!(bramble.nodes[node].gateway.hold(ReplicaId(1)).is_none());
        assert_eq!(replica.calls(), 1, "a health check could be taken for a call");

        bramble.stop(1, node);
        until(&bramble, node, Progress::Ended).await;
    }
}

#[tokio::test]
async fn server_may_still_be_working_after_a_timeout() {
    let (bramble, _replica) = with_replica(1).await;
    let (head, body) = start(&bramble, "/status/504").await.into_parts();
    body.collect().await.unwrap();
    assert!(!was_not_run(head.status, &head.headers));
    assert_eq!(progress(&bramble, 1, &[1]).await, Progress::Going);
}

#[tokio::test]
async fn refused_run_has_not_run() {
    let (bramble, _replica) = with_replica(1).await;
    let response = start(&bramble, "/busy/one").await;
    assert!(was_not_run(response.status(), response.headers()));
    assert_eq!(progress(&bramble, 1, &[]).await, Progress::Absent);
}
