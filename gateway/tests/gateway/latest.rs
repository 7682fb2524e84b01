//! Tests calls that ask for the latest version of a function while an older one serves.

use std::sync::atomic::Ordering::SeqCst;

use api::ReplicaId;
use bytes::Bytes;
use gateway::{Caller, HOP_PREFIX, JobCalls, NoResponse};
use http::{HeaderMap, Request, StatusCode};

use crate::common::{Bramble, Replica, fetch, hop_to, name, unused_address};

/// The first version of the new code. The routes of these tests are newer.
const NEW: u64 = 2;

fn asking_for(version: u64, path: &str) -> Request<Bytes> {
    let request = Request::get(path).header("x-function-version", version);
    request.body(Bytes::new()).unwrap()
}

fn call(version: u64) -> Request<Bytes> {
    asking_for(version, "/function/env/name")
}

/// Returns two nodes and a leader, with the old version of `env` on `node`.
async fn with_old_version(node: usize) -> (Bramble, Replica) {
    let (mut bramble, old) = (Bramble::start(2).await, Replica::start("old").await);
    bramble.place("env", 1, node, old.address);
    bramble.elect();
    (bramble, old)
}

#[tokio::test]
async fn only_calls_that_ask_for_the_latest_version_reach_it() {
    for node in [0, 1] {
        let ((mut bramble, _old), new) = (with_old_version(0).await, Replica::start("new").await);
        bramble.set_latest("env", NEW, &[(2, node, Some(new.address))]);
        for (version, expected) in [(NEW - 1, "old"), (NEW, "new"), (NEW + 1, "new")] {
            assert_eq!(bramble.fetch(0, call(version)).await.text(), expected);
            assert_eq!(bramble.get(0, "/function/env/name").await.text(), "old");
        }
    }
}

#[tokio::test]
async fn call_waits_for_the_latest_version_to_be_placed_and_loaded() {
    for node in [0, 1] {
        let ((mut bramble, old), new) = (with_old_version(node).await, Replica::start("new").await);
        bramble.set_latest("env", NEW, &[]);
        let response = tokio::spawn(fetch(bramble.nodes[0].public, call(NEW)));
        bramble.nodes[0].gateway.woken().await;
        bramble.set_latest("env", NEW, &[(2, node, None)]);
        bramble.nodes[node].gateway.needs_start().await;
        bramble.set_latest("env", NEW, &[(2, node, Some(new.address))]);
        assert_eq!(response.await.unwrap().text(), "new");
        assert_eq!(old.calls(), 0);
    }
}

#[tokio::test]
async fn call_gets_the_cause_if_the_latest_version_has_no_replica_or_a_stopped_one() {
    let stopped = Some(unused_address().await);
    for replicas in [vec![], vec![(2, 0, stopped)], vec![(2, 1, stopped)]] {
        let (mut bramble, old) = with_old_version(1).await;
        bramble.set_latest("env", NEW, &replicas);
        bramble.latest_problem.store(Some("No room.".into()));
        let response = bramble.fetch(0, call(NEW)).await;
        assert_eq!(response.status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(response.text(), "env cannot run. No room.\n");
        assert_eq!(old.calls(), 0);
    }
}

#[tokio::test]
async fn call_after_a_deployment_waits_for_its_routes_and_asks_the_leader_once() {
    let ((mut bramble, _old), new) = (with_old_version(0).await, Replica::start("new").await);
    let (version, queries) = (100, bramble.nodes[1].hyper_requests.clone());
    bramble.advance_leader_routes();
    let response = tokio::spawn(fetch(bramble.nodes[0].public, call(version)));
    wait::until_async("the leader to be asked", async || queries.load(SeqCst) > 0).await;
    bramble.set_latest("env", version, &[(2, 0, Some(new.address))]);
    assert_eq!(response.await.unwrap().text(), "new");
    let asked = queries.load(SeqCst);
    assert_eq!(bramble.fetch(0, call(version)).await.text(), "new");
    assert_eq!(queries.load(SeqCst), asked);
}

#[tokio::test]
async fn hop_to_a_missing_replica_is_not_given_to_another_version() {
    let (mut bramble, _old) = with_old_version(1).await;
    bramble.set_latest("env", NEW, &[]);
    let path = format!("{HOP_PREFIX}r2/env.openfaas-fn/name");
    let item = Request::get(&path).header("x-bramble-task", "1");
    for request in [asking_for(NEW, &path), item.body(Bytes::new()).unwrap()] {
        assert_eq!(
            hop_to(&bramble, 1, request).await.0,
            StatusCode::SERVICE_UNAVAILABLE
        );
    }
    assert_eq!(hop_to(&bramble, 1, asking_for(NEW - 1, &path)).await.1, "old");
}

#[tokio::test]
async fn replica_that_has_left_the_route_takes_only_the_items_of_its_own_job() {
    let (mut bramble, old) = with_old_version(0).await;
    bramble.unroute("env", 1);
    for (replica, refusal) in [(None, Some(NoResponse::Refused)), (Some(ReplicaId(1)), None)] {
        let job = JobCalls {
            function: "env".to_owned(),
            caller: Caller::new(old.address, false),
            id: "job".to_owned(),
            nested: None,
            replica,
            blocked: None.into(),
            task: Some(b"1".to_vec()),
            source: None,
            deadline: None,
            headers: HeaderMap::new(),
            hides_errors: false,
            admitted: None,
        };
        let gateway = &bramble.nodes[0].gateway;
        let item = gateway.invoke_worker(&job, ReplicaId(1), "text/plain", Bytes::new());
        assert_eq!(item.await.err(), refusal);
    }
}

#[tokio::test]
async fn loading_a_replica_for_a_trial_is_not_a_call() {
    for node in [0, 1] {
        let (mut bramble, replica) = with_old_version(node).await;
        bramble.stop(1, node);
        let (gateway, function) = (bramble.nodes[0].gateway.clone(), name("env"));
        let agent = async {
            bramble.nodes[node].gateway.needs_start().await;
            bramble.place("env", 1, node, replica.address);
        };
        tokio::join!(gateway.load(&function, ReplicaId(1)), agent);
        assert_eq!((replica.calls(), bramble.counters(0, "env")), (1, None));
    }
}
