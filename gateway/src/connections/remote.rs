//! Manages the serial (one call at a time) connections to another node (`transport::open_serial`).
//!
//! A call never waits for a serial connection. If none is idle, the call uses HTTP/2. After enough such calls, another
//! serial connection is opened in the background.
//!
//! The last idle connection is kept for replicas that respond promptly. Calls that wait for a load would otherwise take
//! them all, and leave warm calls to HTTP/2, which shares its threads with the work of loading.

use std::{sync::Arc, time::Duration};

use http1::client::{Error, HeadLimit, Trust};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::debug;
use transport::{Client, Peer};

use crate::{
    body::pool::Pool,
    connections::local,
    request::{AttemptError, Outgoing},
    responses::BoxedResponse,
};

/// Another serial connection is opened once this many calls within [`IDLE_TIMEOUT`] have found none idle. At that
/// point, the connection saves as much as its handshake costs.
const BREAK_EVEN_CALLS: u32 = 32;

/// The maximum number of concurrent handshakes.
const MAX_HANDSHAKES: u32 = 4;

/// Idle time after which a connection is closed. It is below the other node's 30 s timeout.
const IDLE_TIMEOUT: Duration = Duration::from_secs(25);

/// The delay after a failed connection attempt. The node may be at its connection limit.
const BACKOFF: Duration = Duration::from_secs(30);

/// The size limit for a response head, which allows for the headers that the replica's node adds.
const HEAD_LIMIT: HeadLimit = HeadLimit {
    bytes: 2 * local::HEAD_LIMIT.bytes,
    headers: 2 * local::HEAD_LIMIT.headers,
};

/// A remote node and its pool of serial connections.
#[derive(Debug)]
pub(crate) struct Remote {
    pub(crate) peer: Peer,
    idle: Arc<Pool>,
    demand: Mutex<Demand>,
}

/// Decides when to open another connection, without doing any I/O.
#[derive(Debug, Default)]
struct Demand {
    /// The number of calls that found no idle connection, and the time of the first such call.
    missed: Option<(u32, Instant)>,
    opening: u32,
    paused_until: Option<Instant>,
}

impl Demand {
    /// Records that a call found no idle connection, and returns whether to open one now.
    fn record_miss(&mut self, now: Instant) -> bool {
        if self.opening >= MAX_HANDSHAKES || self.paused_until.is_some_and(|end| now < end) {
            return false;
        }
        let recent = self.missed.filter(|(_, since)| now - *since <= IDLE_TIMEOUT);
        let (calls, since) = recent.map_or((1, now), |(calls, since)| (calls + 1, since));
        let should_open = calls >= BREAK_EVEN_CALLS;
        self.missed = (!should_open).then_some((calls, since));
        self.opening += u32::from(should_open);
        should_open
    }

    /// Records the result of an attempt to open a connection.
    fn record_attempt(&mut self, is_open: bool, now: Instant) {
        self.opening -= 1;
        if !is_open {
            self.paused_until = Some(now + BACKOFF);
        }
    }
}

impl Remote {
    pub(crate) fn new(peer: Peer) -> Self {
        Self {
            peer,
            idle: Pool::new(IDLE_TIMEOUT, HEAD_LIMIT, Trust::node()),
            demand: Mutex::default(),
        }
    }

    /// Sends the request for `path` on a serial connection. Returns `None` if the caller should fall back to HTTP/2.
    pub(crate) async fn send(
        self: &Arc<Self>,
        client: &Client,
        outgoing: &Outgoing,
        path: &str,
        is_prompt: bool,
    ) -> Option<Result<BoxedResponse, AttemptError>> {
        let head = outgoing.head(path, b"node");
        if outgoing.upgrade.is_some() || !head.is_ordinary(outgoing.source.whole_length()?) {
            return None;
        }
        let may_take = is_prompt || !self.idle.is_down_to_last();
        let Some(link) = may_take.then(|| self.idle.take(IDLE_TIMEOUT)).flatten() else {
            if self.demand.lock().record_miss(Instant::now()) {
                self.open(client);
            }
            return None;
        };
        match self.idle.exchange(link, &head, outgoing.source.reader()?).await {
            Ok(response) => Some(Ok(response)),
            Err(Error::NotSent | Error::Closed) => None,
            Err(error) => {
                debug!(%error, "a hop failed");
                Some(Err(AttemptError::Broken))
            }
        }
    }

    /// Opens another connection in the background.
    fn open(self: &Arc<Self>, client: &Client) {
        let (this, client) = (self.clone(), client.clone());
        tokio::spawn(async move {
            let opened = client.open_serial(this.peer).await;
            this.demand
                .lock()
                .record_attempt(opened.is_some(), Instant::now());
            if let Some(mut stream) = opened {
                stream.move_to_current_runtime();
                this.idle.put(this.idle.link(stream));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of 500 calls, made at the given interval from `start`, open a connection.
    fn count_opened(demand: &mut Demand, start: Instant, interval_ms: u64) -> usize {
        let times = (0..500).map(|call| start + Duration::from_millis(call * interval_ms));
        times.filter(|now| demand.record_miss(*now)).count()
    }

    #[test]
    fn serial_connections_open_only_when_calls_are_frequent() {
        let (mut demand, start) = (Demand::default(), Instant::now());
        assert_eq!(count_opened(&mut demand, start, 1000), 0);
        assert_eq!(count_opened(&mut demand, start + 20 * BACKOFF, 10), 4);
        demand.record_attempt(true, start + 21 * BACKOFF);
        assert_eq!(count_opened(&mut demand, start + 21 * BACKOFF, 10), 1);
    }

    #[test]
    fn connection_attempts_pause_after_a_failure() {
        let (mut demand, start) = (Demand::default(), Instant::now());
        count_opened(&mut demand, start, 0);
        demand.record_attempt(false, start);
        assert_eq!(count_opened(&mut demand, start, 10), 0);
        assert_eq!(count_opened(&mut demand, start + BACKOFF, 10), 1);
    }
}
