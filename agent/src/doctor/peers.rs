//! Measures the round trip to other nodes, and the offset of their clocks.

use std::time::Duration;

use api::doctor::{CLOCK_READING_PATH, ClockReading};
use hardware::doctor::PeerTest;
use http::Request;
use tokio::{
    net::{TcpStream, ToSocketAddrs},
    time::{Instant, timeout},
};
use transport::{Body, Client, Peer, read_value};

use crate::engine::ago;

/// The number of requests to each node. The fastest is used, because the first may include a TLS handshake.
const SAMPLES: usize = 3;

/// The time limit for each request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The size limit for a response.
const MAX_BYTES: usize = 4096;

/// Measures the round-trip time to `peer` and its clock offset, by requesting its current time.
pub(super) async fn measure(client: &Client, peer: Peer, name: String, is_leader: bool) -> PeerTest {
    let mut samples = Vec::new();
    for _ in 0..SAMPLES {
        samples.extend(
            timeout(REQUEST_TIMEOUT, sample(client, peer))
                .await
                .ok()
                .flatten(),
        );
    }
    let best = samples.into_iter().min();
    PeerTest {
        name,
        is_leader,
        round_trip: best.map(|(round_trip, _)| round_trip),
        ahead_ms: best.map(|(_, ahead_ms)| ahead_ms),
    }
}

/// Returns the round-trip time, and how far this node's clock is ahead of the peer's.
async fn sample(client: &Client, peer: Peer) -> Option<(Duration, i64)> {
    let request = Request::get(CLOCK_READING_PATH).body(Body::empty()).ok()?;
    let started = Instant::now();
    let response = client.request(peer, request).await.ok()?;
    let round_trip = started.elapsed();
    let own = ago(round_trip / 2);
    let reading: ClockReading = read_value(response.into_body(), MAX_BYTES).await?;
    let ahead_ms = own.millis().checked_signed_diff(reading.now.millis())?;
    Some((round_trip, ahead_ms))
}

/// Tests only whether a node's port accepts a connection. This works even if this node has not joined the bramble.
pub async fn connect_to(name: String, address: impl ToSocketAddrs) -> PeerTest {
    let started = Instant::now();
    let connected = timeout(REQUEST_TIMEOUT, TcpStream::connect(address)).await;
    PeerTest {
        name,
        round_trip: matches!(connected, Ok(Ok(_))).then(|| started.elapsed()),
        ..PeerTest::default()
    }
}
