//! Tests that frequent calls between nodes use serial (HTTP/1.1) connections, with the same guarantees as HTTP/2.

use std::{collections::BTreeSet, sync::atomic::Ordering::SeqCst, time::Duration};

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Full};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::common::{Bramble, FullResponse, Replica, fetch, send, until_closed};

/// Starts three nodes, with the only replica on the second.
async fn bramble() -> (Bramble, Replica) {
    let mut bramble = Bramble::start(3).await;
    let replica = Replica::start("far").await;
    bramble.place("env", 1, 1, replica.address);
    (bramble, replica)
}

fn post(path: &str, body: impl Into<Bytes>) -> Request<Bytes> {
    Request::post(format!("/function/env{path}"))
        .body(body.into())
        .unwrap()
}

/// Returns the second node's HTTP/2 request count. Sleeps first, until the first node's serial connections have been
/// idle long enough for any of its threads to use them.
async fn http2_request_count(bramble: &Bramble) -> u32 {
    sleep(Duration::from_millis(150)).await;
    bramble.nodes[1].hyper_requests.load(SeqCst)
}

/// Calls the first node. Returns the response, and whether the call reached the second node on a serial connection.
async fn call_and_detect_serial(bramble: &Bramble, request: Request<Bytes>) -> (FullResponse, bool) {
    let before = http2_request_count(bramble).await;
    let response = bramble.fetch(0, request).await;
    (response, bramble.nodes[1].hyper_requests.load(SeqCst) == before)
}

/// Creates a bramble whose first node has an idle serial connection to the second.
async fn busy_bramble() -> (Bramble, Replica) {
    let (bramble, replica) = bramble().await;
    open_serial_connection(&bramble).await;
    (bramble, replica)
}

/// Calls `env` through the first node until that node has an idle serial connection to the second node.
pub(crate) async fn open_serial_connection(bramble: &Bramble) {
    wait::until_async("a serial connection", async || {
        let calls = (0..40).map(|_| bramble.get(0, "/function/env/name"));
        futures_util::future::join_all(calls).await;
        call_and_detect_serial(bramble, post("/name", "")).await.1
    })
    .await;
}

/// Starts a call, and returns once it is in flight on a serial connection.
async fn spawn_serial_call(bramble: &Bramble, replica: &Replica, path: &str) -> JoinHandle<FullResponse> {
    replica.until_busy(0).await;
    let before = http2_request_count(bramble).await;
    let call = tokio::spawn(fetch(bramble.nodes[0].public, post(path, "once")));
    replica.until_busy(1).await;
    assert_eq!(bramble.nodes[1].hyper_requests.load(SeqCst), before);
    call
}

#[tokio::test]
async fn serial_and_http2_connections_give_identical_responses() {
    let requests = || {
        let head = Request::head("/function/env/name").body(Bytes::new()).unwrap();
        let mut all = vec![
            head,
            post("/drip", ""),
            post("/status/204", ""),
            post("?h=x-a:1", "body"),
        ];
        for request in &mut all {
            request.headers_mut().insert("x-call-id", "mine".parse().unwrap());
        }
        all
    };
    let normalise = |mut response: FullResponse| {
        let volatile = ["date", "x-start-time", "x-forwarded-for", "host"];
        let text = response.text();
        let lines = text
            .lines()
            .filter(|line| !volatile.iter().any(|name| line.starts_with(name)));
        let lines: BTreeSet<_> = lines.map(str::to_owned).collect();
        volatile
            .iter()
            .for_each(|name| _ = response.headers.remove(*name));
        // The length of the last response depends on the port numbers in it.
        let length = response
            .headers
            .remove("content-length")
            .filter(|_| lines.len() < 2);
        (response.status, response.headers, length, lines)
    };
    let ((quiet, _replica), (busy, _other)) = (bramble().await, busy_bramble().await);
    for (one, other) in requests().into_iter().zip(requests()) {
        let (http2, serial) = (
            call_and_detect_serial(&quiet, one).await,
            call_and_detect_serial(&busy, other).await,
        );
        assert_eq!((http2.1, serial.1), (false, true));
        assert_eq!(normalise(http2.0), normalise(serial.0));
    }
}

#[tokio::test]
async fn large_requests_fall_back_to_http2() {
    let (bramble, _replica) = busy_bramble().await;
    let mut used_serial = Vec::new();
    for length in (15_500..17_000).step_by(100) {
        let (response, is_serial) = call_and_detect_serial(&bramble, post("/echo", vec![7; length])).await;
        assert_eq!(response.body.len(), length);
        used_serial.push(is_serial);
    }
    used_serial.dedup();
    assert_eq!(used_serial, [true, false]);
    assert!(call_and_detect_serial(&bramble, post("/name", "")).await.1);
}

#[tokio::test]
async fn serial_connection_carries_the_maximum_number_of_headers() {
    let (bramble, _replica) = busy_bramble().await;
    // The replica's server adds `Date` and `Content-Length`.
    let count = 1024 - 2;
    let path = format!("/name?{}", "h=x-a:1&".repeat(count));
    let (response, is_serial) = call_and_detect_serial(&bramble, post(&path, "")).await;
    assert_eq!((response.status, is_serial), (StatusCode::OK, true));
    assert_eq!(response.headers.get_all("x-a").iter().count(), count);

    let one_more = bramble.fetch(0, post(&format!("{path}h=x-a:1"), "")).await;
    assert_eq!(one_more.status, StatusCode::BAD_GATEWAY);
}

#[tokio::test]
async fn path_too_long_to_forward_returns_414() {
    let (bramble, _replica) = bramble().await;
    let response = bramble
        .fetch(0, post(&format!("/{}", "a".repeat(65_515)), ""))
        .await;
    assert_eq!(response.status, StatusCode::URI_TOO_LONG);
    assert!(response.text().contains("in the body"), "{}", response.text());
}

#[tokio::test]
async fn client_disconnect_cancels_the_remote_call() {
    let (bramble, replica) = busy_bramble().await;
    spawn_serial_call(&bramble, &replica, "/hang").await.abort();
    replica.until_busy(0).await;
}

#[tokio::test]
async fn node_finishes_calls_in_flight_during_shutdown() {
    let (bramble, replica) = busy_bramble().await;
    let call = spawn_serial_call(&bramble, &replica, "/held").await;
    bramble.nodes[1].stop.cancel();
    until_closed(bramble.nodes[1].address).await;
    replica.release();
    assert_eq!(call.await.unwrap().text(), "onetwo");
}

#[tokio::test]
async fn post_rejected_on_a_serial_connection_is_resent_over_http2() {
    let (bramble, replica) = busy_bramble().await;
    let mut routes = (*bramble.nodes[1].gateway.routes()).clone();
    routes.nodes.remove(&bramble.nodes[0].id);
    bramble.nodes[1].gateway.set_routes(routes);
    let before = replica.calls();
    let (response, is_serial) = call_and_detect_serial(&bramble, post("/echo", "once")).await;
    assert_eq!((response.text().as_str(), is_serial), ("once", false));
    assert_eq!(replica.calls(), before + 1);
}

#[tokio::test]
async fn network_loss_returns_502_without_a_retry() {
    let (mut bramble, replica) = busy_bramble().await;
    let call = spawn_serial_call(&bramble, &replica, "/hang").await;
    let other = Replica::start("other").await;
    bramble.place("env", 2, 2, other.address);
    bramble.nodes[0]
        .network
        .cut_off([bramble.nodes[1].address].into());
    // If the network loss went undetected, the call would time out with 504.
    assert_eq!(call.await.unwrap().status, StatusCode::BAD_GATEWAY);
    assert_eq!(other.calls(), 0);
}

#[tokio::test]
async fn download_is_aborted_when_either_node_blocks_the_other() {
    for sender_blocks in [true, false] {
        let (bramble, _replica) = busy_bramble().await;
        let before = http2_request_count(&bramble).await;
        let response = send(bramble.nodes[0].public, post("/endless", "").map(Full::new)).await;
        assert_eq!(bramble.nodes[1].hyper_requests.load(SeqCst), before);
        if sender_blocks {
            bramble.nodes[0].client.block(&[bramble.nodes[1].id].into());
        } else {
            bramble.nodes[1].admits.store(false, SeqCst);
        }
        let mut body = response.into_body();
        let cut = async { while body.frame().await.unwrap().is_ok() {} };
        // The first node aborts a serial connection anyway 5 s after its HTTP/2 connection closes, so this timeout must
        // be shorter.
        timeout(Duration::from_secs(4), cut).await.unwrap();
    }
}

#[tokio::test]
async fn slow_calls_leave_a_serial_connection_for_a_prompt_replica() {
    let (mut bramble, replica) = busy_bramble().await;
    bramble.place("slow", 2, 1, replica.address);
    let _first = spawn_serial_call(&bramble, &replica, "/hang").await;
    open_serial_connection(&bramble).await;

    let before = http2_request_count(&bramble).await;
    let mut calls = 1;
    while http2_request_count(&bramble).await == before {
        let request = Request::post("/function/slow/hang").body(Bytes::new()).unwrap();
        tokio::spawn(fetch(bramble.nodes[0].public, request));
        calls += 1;
        replica.until_busy(calls).await;
    }

    // On a busy machine, the replica may need several calls to appear prompt.
    for _ in 0..8 {
        if call_and_detect_serial(&bramble, post("/name", "")).await.1 {
            return;
        }
    }
    panic!("the slow calls took every serial connection");
}
