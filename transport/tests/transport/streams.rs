//! Tests long-lived traffic: upgraded connections, requests in progress at a shutdown, bodies that do not fit in
//! memory.

use bytes::Bytes;
use http::Request;
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use transport::{Authority, Body, Client};

use crate::{Fed, get, listen, node, text, upgrade};

#[tokio::test]
async fn upgraded_connection_carries_data_both_ways() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let mut socket = upgrade(&Client::new(node(&authority)), &listener).await;
    socket.write_all(b"ping").await.unwrap();
    let mut word = [0; 4];
    socket.read_exact(&mut word).await.unwrap();
    assert_eq!(&word, b"gnip");
}

#[tokio::test]
async fn shutdown_lets_requests_in_progress_finish() {
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let client = Client::new(node(&authority));
    let (feed, body) = tokio::sync::mpsc::channel::<Bytes>(1);
    let request = Request::post("/echo")
        .body(Body::other(Fed(Mutex::new(body))))
        .unwrap();
    feed.send(Bytes::from_static(b"half ")).await.unwrap();
    let answer = client.request(listener.peer, request).await.unwrap();
    listener.shutdown.cancel();
    wait::until_async("the listener to close", async || {
        tokio::net::TcpStream::connect(listener.peer.address)
            .await
            .is_err()
    })
    .await;
    feed.send(Bytes::from_static(b"and half")).await.unwrap();
    drop(feed);
    assert_eq!(text(answer).await, "half and half");
}

/// Returns this process's resident memory.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
}

/// Isolates the test `name` in a child process, so that its memory can be measured. Returns `true` in the child. In the
/// parent, it waits for the child to succeed and returns `false`.
fn is_alone(name: &str) -> bool {
    const ALONE: &str = "BRAMBLE_TEST_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let ended = std::process::Command::new(std::env::current_exe().unwrap())
        .args([name, "--exact", "--nocapture"])
        .env(ALONE, "1")
        .output()
        .unwrap();
    let (said, why) = (
        String::from_utf8_lossy(&ended.stdout),
        String::from_utf8_lossy(&ended.stderr),
    );
    assert!(ended.status.success() && said.contains("1 passed"), "{said}{why}");
    false
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hundred_megabytes_stream_there_and_back_in_little_memory() {
    if !is_alone("streams::a_hundred_megabytes_stream_there_and_back_in_little_memory") {
        return;
    }
    const PIECE: usize = 64 << 10;
    const PIECES: usize = (100 << 20) / PIECE;
    let authority = Authority::create().unwrap();
    let listener = listen(node(&authority)).await;
    let client = Client::new(node(&authority));
    client.request(listener.peer, get("/who")).await.unwrap();

    let before = resident();
    let (feed, body) = tokio::sync::mpsc::channel::<Bytes>(1);
    let source = tokio::spawn(async move {
        for piece in 0..PIECES {
            let byte = u8::try_from(piece % 251).unwrap();
            feed.send(Bytes::from(vec![byte; PIECE])).await.unwrap();
        }
    });
    let request = Request::post("/echo")
        .body(Body::other(Fed(Mutex::new(body))))
        .unwrap();
    let mut back = client.request(listener.peer, request).await.unwrap().into_body();
    let (mut total, mut most) = (0, 0);
    while let Some(frame) = back.frame().await {
        for byte in frame.unwrap().into_data().unwrap() {
            assert_eq!(usize::from(byte), (total / PIECE) % 251);
            total += 1;
        }
        if total % (8 << 20) < PIECE {
            most = most.max(resident().saturating_sub(before));
        }
    }
    source.await.unwrap();
    assert_eq!(total, PIECE * PIECES);
    assert!(most < 8 << 20, "grew by {most} bytes");
}
