//! Sends snapshots and large append requests in chunks.
//!
//! Each chunk has its own timeout, so a transfer can take as long as it needs. The receiver reports how much it has, so
//! an interrupted transfer resumes where it stopped. The chunk size adapts to the speed of the link, because heartbeats
//! share the connection and wait behind the current chunk.
//!
//! The receiving side is `handle::receiving`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{NodeId, encoding::versioned};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    client::{Peer, RequestError, timeout_for},
    messages::{ChunkHeader, ChunkResponse, call},
};
use crate::types::Machine;

/// The minimum and maximum size of a chunk, in bytes.
const CHUNK_BYTES: (usize, usize) = (16 << 10, 1 << 20);

/// The target range for a chunk's transfer time, excluding the minimum round-trip time. The chunk size increases if
/// transfers are faster than this, and decreases if they are slower. Both limits are well below an election timeout.
const CHUNK_TIME: (Duration, Duration) = (Duration::from_millis(75), Duration::from_millis(200));

/// The adaptive chunk size for one peer.
#[derive(Clone, Copy, Debug)]
struct ChunkSize {
    bytes: usize,
    min_round_trip: Duration,
}

impl Default for ChunkSize {
    fn default() -> Self {
        Self {
            bytes: CHUNK_BYTES.0,
            min_round_trip: Duration::MAX,
        }
    }
}

impl ChunkSize {
    fn adapt(&mut self, elapsed: Duration) {
        self.min_round_trip = self.min_round_trip.min(elapsed);
        let bytes = match elapsed - self.min_round_trip {
            extra if extra < CHUNK_TIME.0 => self.bytes * 2,
            extra if extra > CHUNK_TIME.1 => self.bytes / 2,
            _ => self.bytes,
        };
        self.bytes = bytes.clamp(CHUNK_BYTES.0, CHUNK_BYTES.1);
    }
}

/// The progress of the transfers to each peer. Raft's own metrics do not change during a transfer.
#[derive(Debug, Default)]
pub(crate) struct Transfers(Mutex<BTreeMap<NodeId, Progress>>);

#[derive(Debug, Default)]
struct Progress {
    /// `total` is the size of the content being sent, and `furthest` is the highest offset that the peer has reached.
    /// Resending the same bytes does not count as progress.
    total: u64,
    furthest: u64,
    /// The number of chunks that delivered new bytes to the peer.
    chunks: u64,
}

impl Transfers {
    /// Returns a counter that increases whenever a transfer to `peer` makes progress.
    pub(crate) fn chunks(&self, peer: NodeId) -> u64 {
        self.0.lock().get(&peer).map_or(0, |progress| progress.chunks)
    }

    fn record(&self, peer: NodeId, total: u64, offset: u64) {
        let mut all = self.0.lock();
        let progress = all.entry(peer).or_default();
        if total != progress.total || offset > progress.furthest {
            (progress.total, progress.furthest) = (total, offset);
            progress.chunks += 1;
        }
    }

    /// Resets the progress for the next transfer to `peer`.
    fn reset(&self, peer: NodeId) {
        self.0.lock().entry(peer).or_default().furthest = 0;
    }
}

/// Sends chunks to one peer.
pub(crate) struct ChunkSender {
    size: ChunkSize,
    transfers: Arc<Transfers>,
}

impl ChunkSender {
    pub(crate) fn new(transfers: Arc<Transfers>) -> Self {
        let size = ChunkSize::default();
        Self { size, transfers }
    }

    /// Returns the current size limit for one call, in bytes.
    pub(crate) fn chunk_bytes(&self) -> usize {
        self.size.bytes
    }

    /// Returns the length of the chunk that follows `header`.
    pub(crate) fn length<M: Machine>(&self, header: &ChunkHeader<M>) -> usize {
        let rest = usize::try_from(header.total - header.offset);
        rest.unwrap_or(usize::MAX).min(self.size.bytes)
    }

    /// Resets the chunk size to the minimum after a failed call.
    pub(crate) fn slow_down(&mut self) {
        self.size = ChunkSize::default();
    }

    /// Sends one chunk. Returns the peer's final response if the transfer is complete. Otherwise advances `header` to
    /// the next chunk and returns `None`.
    pub(crate) async fn send<M: Machine>(
        &mut self,
        peer: &Peer,
        header: &mut ChunkHeader<M>,
        chunk: &[u8],
    ) -> Result<Option<ChunkResponse<M>>, RequestError> {
        let body = Bytes::from([&versioned::encode(header), &b"\n"[..], chunk].concat());
        // The last chunk gets a longer time limit, because the peer responds to it only after storing the whole
        // content.
        let is_last = header.offset + chunk.len() as u64 == header.total;
        let time_limit = timeout_for(if is_last { header.total } else { chunk.len() as u64 });
        let started = Instant::now();
        match peer.send(call::CHUNK, body, time_limit).await {
            Ok(ChunkResponse::Continue { offset }) => {
                self.size.adapt(started.elapsed());
                header.offset = offset.min(header.total);
                self.transfers.record(peer.id(), header.total, header.offset);
                Ok(None)
            }
            Ok(ChunkResponse::Damaged) => Ok(Some(ChunkResponse::Damaged)),
            Ok(response) => {
                self.transfers.reset(peer.id());
                Ok(Some(response))
            }
            Err(error) => {
                self.slow_down();
                // Reset the progress, because an unreachable peer may be restarting, and then loses the chunks that it
                // has received.
                if error.was_not_delivered() {
                    self.transfers.reset(peer.id());
                }
                Err(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the steady-state chunk size for a link with this round trip time and speed.
    fn settled(round_trip_ms: u64, bytes_per_ms: u64) -> usize {
        let mut size = ChunkSize::default();
        for _ in 0..20 {
            let took = round_trip_ms + size.bytes as u64 / bytes_per_ms;
            size.adapt(Duration::from_millis(took));
        }
        size.bytes
    }

    #[test]
    fn chunk_size_adapts_to_bandwidth_regardless_of_latency() {
        assert_eq!(settled(1, 125), 32 << 10);
        assert_eq!(settled(1, 100_000), CHUNK_BYTES.1);
        assert_eq!(settled(300, 100_000), CHUNK_BYTES.1);
    }

    #[test]
    fn resending_the_same_bytes_does_not_count_as_progress() {
        let (transfers, peer) = (Transfers::default(), NodeId::from_number(1));
        for offset in [10, 20, 10, 20] {
            transfers.record(peer, 100, offset);
        }
        assert_eq!(transfers.chunks(peer), 2);
    }
}
