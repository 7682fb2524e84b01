//! Tests long-lived traffic: upgraded connections, requests in progress at a shutdown, bodies that do not fit in
//! memory.

use std::{thread, time::Duration};

use bytes::Bytes;
use http::Request;
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    runtime::{Builder, Runtime},
    task::JoinSet,
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use transport::{Authority, Body, Client};

use crate::{ChannelBody, get, listen, node, text, upgrade};

#[tokio::test]
async fn upgraded_connection_carries_data_both_ways() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let mut socket = upgrade(&Client::new(node(&authority)), &listener).await;
    socket.write_all(b"ping").await.unwrap();
    let mut buffer = [0; 4];
    socket.read_exact(&mut buffer).await.unwrap();
    assert_eq!(&buffer, b"gnip");
}

#[tokio::test]
async fn shutdown_lets_requests_in_progress_finish() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let client = Client::new(node(&authority));
    let (sender, body) = tokio::sync::mpsc::channel::<Bytes>(1);
    let request = Request::post("/echo")
        .body(Body::other(ChannelBody(Mutex::new(body))))
        .unwrap();
    sender.send(Bytes::from_static(b"half ")).await.unwrap();
    let response = client.request(listener.peer, request).await.unwrap();
    listener.shutdown.cancel();
    wait::until_async("the listener to close", async || {
        tokio::net::TcpStream::connect(listener.peer.address)
            .await
            .is_err()
    })
    .await;
    sender.send(Bytes::from_static(b"and half")).await.unwrap();
    drop(sender);
    assert_eq!(text(response).await, "half and half");
}

/// Runs `work` on the `client` runtime. The `server` runtime makes progress only during these calls.
fn while_serving<T>(server: &Runtime, client: &Runtime, work: impl Future<Output = T>) -> T {
    let done = CancellationToken::new();
    thread::scope(|scope| {
        scope.spawn(|| server.block_on(done.cancelled()));
        let _stop = done.clone().drop_guard();
        client.block_on(work)
    })
}

#[test]
fn requests_that_time_out_while_the_peer_stalls_do_not_close_the_connection() {
    let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
    let (theirs, ours) = (runtime(), runtime());
    let authority = Authority::create().unwrap();
    let listener = theirs.block_on(listen(node(&authority)));
    let (client, peer) = (
        ours.block_on(async { Client::new(node(&authority)) }),
        listener.peer,
    );
    let (sender, body) = tokio::sync::mpsc::channel::<Bytes>(1);
    let request = Request::post("/echo")
        .body(Body::other(ChannelBody(Mutex::new(body))))
        .unwrap();
    sender.try_send(Bytes::from_static(b"before ")).unwrap();
    let response = while_serving(&theirs, &ours, client.request(peer, request)).unwrap();

    ours.block_on(async {
        let mut heartbeats = JoinSet::new();
        for client in std::iter::repeat_n(client.clone(), 100) {
            heartbeats.spawn(async move {
                let heartbeat = client.request(peer, get("/who"));
                assert!(timeout(Duration::from_millis(20), heartbeat).await.is_err());
            });
        }
        heartbeats.join_all().await;
        // Let the connection send the cancellations.
        tokio::time::sleep(Duration::from_millis(20)).await;
    });

    let echoed = while_serving(&theirs, &ours, async {
        sender.send(Bytes::from_static(b"and after")).await.unwrap();
        drop(sender);
        text(response).await
    });
    assert_eq!(echoed, "before and after");
}

/// Returns this process's resident memory.
fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
}

/// Isolates the test `name` in a child process, so that its memory can be measured. Returns `true` in the child. In the
/// parent, it waits for the child to succeed and returns `false`.
fn run_isolated(name: &str) -> bool {
    const ISOLATION_VARIABLE: &str = "BRAMBLE_TEST_ALONE";
    if std::env::var_os(ISOLATION_VARIABLE).is_some() {
        return true;
    }
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args([name, "--exact", "--nocapture"])
        .env(ISOLATION_VARIABLE, "1")
        .output()
        .unwrap();
    let (stdout, stderr) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    assert!(
        output.status.success() && stdout.contains("1 passed"),
        "{stdout}{stderr}"
    );
    false
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_bodies_are_streamed_in_bounded_memory() {
    if !run_isolated("streams::large_bodies_are_streamed_in_bounded_memory") {
        return;
    }
    const CHUNK_BYTES: usize = 64 << 10;
    const CHUNK_COUNT: usize = (100 << 20) / CHUNK_BYTES;
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let client = Client::new(node(&authority));
    client.request(listener.peer, get("/who")).await.unwrap();

    let before = resident_bytes();
    let (sender, body) = tokio::sync::mpsc::channel::<Bytes>(1);
    let source = tokio::spawn(async move {
        for chunk in 0..CHUNK_COUNT {
            let byte = u8::try_from(chunk % 251).unwrap();
            sender.send(Bytes::from(vec![byte; CHUNK_BYTES])).await.unwrap();
        }
    });
    let request = Request::post("/echo")
        .body(Body::other(ChannelBody(Mutex::new(body))))
        .unwrap();
    let mut echoed = client.request(listener.peer, request).await.unwrap().into_body();
    let (mut total, mut max_growth) = (0, 0);
    while let Some(frame) = echoed.frame().await {
        for byte in frame.unwrap().into_data().unwrap() {
            assert_eq!(usize::from(byte), (total / CHUNK_BYTES) % 251);
            total += 1;
        }
        if total % (8 << 20) < CHUNK_BYTES {
            max_growth = max_growth.max(resident_bytes().saturating_sub(before));
        }
    }
    source.await.unwrap();
    assert_eq!(total, CHUNK_BYTES * CHUNK_COUNT);
    assert!(max_growth < 8 << 20, "grew by {max_growth} bytes");
}
