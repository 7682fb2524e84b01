//! Manages the serial connections to another node (`transport::serial`).
//!
//! Calls never wait for one. If none is idle, they use HTTP/2, and after enough such calls another serial connection is
//! opened in the background.

use std::{sync::Arc, time::Duration};

use http1::client::{Error, HeadLimit, Trust};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::debug;
use transport::{Client, Peer};

use crate::{
    local,
    pool::Pool,
    request::{AttemptError, Outgoing},
    responses::Answer,
};

/// The number of calls within [`IDLE_TIMEOUT`] for which a serial connection saves as much as its handshake costs.
const WORTH_A_HANDSHAKE: u32 = 32;

/// The maximum number of concurrent handshakes.
const OPENING: u32 = 4;

/// Idle time after which a connection is closed. It is below the other node's 30 s timeout.
const IDLE_LIMIT: Duration = Duration::from_secs(25);

/// The delay after a failed connection attempt. The node may run an older version or be at its connection limit.
const PAUSE: Duration = Duration::from_secs(30);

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
    /// The number of calls that found no idle connection, and the time of the first.
    missed: Option<(u32, Instant)>,
    opening: u32,
    paused_until: Option<Instant>,
}

impl Demand {
    /// Records that a call found no idle connection, and returns whether to open one now.
    fn missed(&mut self, now: Instant) -> bool {
        if self.opening >= OPENING || self.paused_until.is_some_and(|end| now < end) {
            return false;
        }
        let lately = self.missed.filter(|(_, since)| now - *since <= IDLE_LIMIT);
        let (calls, since) = lately.map_or((1, now), |(calls, since)| (calls + 1, since));
        let is_worth_it = calls >= WORTH_A_HANDSHAKE;
        self.missed = (!is_worth_it).then_some((calls, since));
        self.opening += u32::from(is_worth_it);
        is_worth_it
    }

    /// Records the result of an attempt to open a connection.
    fn tried(&mut self, is_open: bool, now: Instant) {
        self.opening -= 1;
        if !is_open {
            self.paused_until = Some(now + PAUSE);
        }
    }
}

impl Remote {
    pub(crate) fn new(peer: Peer) -> Self {
        Self {
            peer,
            idle: Pool::new(IDLE_LIMIT, HEAD_LIMIT, Trust::node()),
            demand: Mutex::default(),
        }
    }

    /// Sends the request for `path` on a serial connection. Returns `None` if the caller should fall back to HTTP/2.
    pub(crate) async fn send(
        self: &Arc<Self>,
        client: &Client,
        outgoing: &Outgoing,
        path: &str,
    ) -> Option<Result<Answer, AttemptError>> {
        let head = outgoing.head(path, b"node");
        if outgoing.upgrade.is_some() || !head.is_ordinary(outgoing.source.whole_length()?) {
            return None;
        }
        let Some(link) = self.idle.take(IDLE_LIMIT) else {
            if self.demand.lock().missed(Instant::now()) {
                self.open(client);
            }
            return None;
        };
        match self.idle.exchange(link, &head, outgoing.source.reader()?).await {
            Ok(answer) => Some(Ok(answer)),
            Err(Error::Untouched | Error::Closed) => None,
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
            let opened = client.serial(this.peer).await;
            this.demand.lock().tried(opened.is_some(), Instant::now());
            if let Some(mut stream) = opened {
                stream.move_here();
                this.idle.put(this.idle.link(stream));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of 500 calls, made at the given interval from `start`, open a connection.
    fn opened(demand: &mut Demand, start: Instant, every_ms: u64) -> usize {
        let times = (0..500).map(|call| start + Duration::from_millis(call * every_ms));
        times.filter(|now| demand.missed(*now)).count()
    }

    #[test]
    fn only_frequent_calls_open_connections_and_only_a_few_at_a_time() {
        let (mut demand, start) = (Demand::default(), Instant::now());
        assert_eq!(opened(&mut demand, start, 1000), 0);
        assert_eq!(opened(&mut demand, start + 20 * PAUSE, 10), 4);
        demand.tried(true, start + 21 * PAUSE);
        assert_eq!(opened(&mut demand, start + 21 * PAUSE, 10), 1);
    }

    #[test]
    fn a_node_that_refused_a_connection_is_avoided_for_a_while() {
        let (mut demand, start) = (Demand::default(), Instant::now());
        opened(&mut demand, start, 0);
        demand.tried(false, start);
        assert_eq!(opened(&mut demand, start, 10), 0);
        assert_eq!(opened(&mut demand, start + PAUSE, 10), 1);
    }
}
