//! Tests that the gateway streams a large body using little memory.
//!
//! This is a separate test binary because it measures the whole process, including the client, gateways and replica.

#![expect(clippy::unwrap_used, reason = "a failing test should show where it failed")]

mod common;

use std::sync::Arc;

use bytes::Bytes;
use common::{Bramble, ChannelBody, Replica, send};
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;

const CHUNK_BYTES: usize = 64 << 10;
/// Sixteen times the memory that the process may gain. `make test-all` streams a gigabyte through real nodes.
const BODY_BYTES: usize = 128 << 20;

/// Returns this process's resident memory, in bytes.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 1024
}

/// Streams `total` bytes through the echo function and verifies them. Returns the peak memory growth, in bytes.
async fn round_trip(bramble: &Bramble, node: usize, chunks: &Arc<Vec<Bytes>>, total: usize) -> u64 {
    let before = resident();
    let (sender, body) = ChannelBody::new();
    let source = tokio::spawn({
        let chunks = chunks.clone();
        async move {
            for number in 0..total / CHUNK_BYTES {
                sender.send(chunks[number % 256].clone()).await.unwrap();
            }
        }
    });
    let request = Request::post("/function/env/echo").body(body).unwrap();
    let response = send(bramble.nodes[node].public, request).await;
    assert_eq!(response.status(), StatusCode::OK);
    let mut body = response.into_body();
    let (mut offset, mut peak_growth, mut frames) = (0, 0, 0);
    while let Some(frame) = body.frame().await {
        let mut data = frame.unwrap().into_data().unwrap();
        while !data.is_empty() {
            let expected = &chunks[(offset / CHUNK_BYTES) % 256][offset % CHUNK_BYTES..];
            let length = expected.len().min(data.len());
            assert!(
                data.split_to(length) == expected[..length],
                "damaged at byte {offset}"
            );
            offset += length;
        }
        frames += 1;
        if frames % 512 == 0 {
            peak_growth = peak_growth.max(resident().saturating_sub(before));
        }
    }
    source.await.unwrap();
    assert_eq!(offset, total);
    peak_growth
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn echoing_128_mib_uses_less_than_8_mib() {
    let mut bramble = Bramble::start(2).await;
    let replica = Replica::start("r1").await;
    bramble.place("env", 1, 1, replica.address);
    let chunks = Arc::new(
        (0..=255)
            .map(|byte| Bytes::from(vec![byte; CHUNK_BYTES]))
            .collect(),
    );
    for node in [1, 0] {
        // Open the persistent connections before measuring.
        assert_eq!(bramble.get(node, "/function/env/name").await.text(), "r1");
        let grown = round_trip(&bramble, node, &chunks, BODY_BYTES).await;
        println!("node {node}: memory grew by {} KiB", grown >> 10);
        assert!(grown < 8 << 20, "node {node}: memory grew by {grown} bytes");
    }
}
