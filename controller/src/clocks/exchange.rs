//! Reads and sets clocks over the node-to-node port.
//!
//! A node first reports its uptime, from which the leader calculates the node's correct boot time. The request to set
//! the clock contains this boot time, so it stays accurate even if it is delayed.

use std::time::Duration;

use api::{
    NodeId, Timestamp,
    clocks::{CLOCK_PATH, ClockOrder, ClockOutcome, ClockReading, ClockResponse, ClockSource, SET_TIMEOUT},
    encoding::versioned::{Versioned, decode, encode},
};
use bytes::Bytes;
use cluster::nodes::NodePhase;
use futures_util::future::join_all;
use http::{Method, Request};
use tokio::time::{Instant, timeout};
use transport::{Body, Client};

use crate::leader::{Bramble, send_to_node};

/// The time limit for reading a node's clock. It also bounds how inaccurate network delay can make the reading.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A wall-clock time, paired with the monotonic instant at which that time was correct.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reference {
    pub(super) time: Timestamp,
    pub(super) at: Instant,
}

impl Reference {
    /// Returns the wall-clock time at `moment`.
    pub(super) fn time_at(self, moment: Instant) -> Timestamp {
        let later = self.time.after(moment.saturating_duration_since(self.at));
        let earlier_ms = self.at.saturating_duration_since(moment).as_millis();
        Timestamp::from_millis(
            later
                .millis()
                .saturating_sub(earlier_ms.try_into().unwrap_or(u64::MAX)),
        )
    }
}

/// The result of reading one node's clock.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    id: NodeId,
    pub(super) name: String,
    /// The reading, or the reason why there is none.
    pub(super) reading: Result<ClockReading, ClockOutcome>,
    /// When the reading arrived.
    at: Instant,
}

impl Observation {
    /// Returns the node's time if its clock was set by `source`.
    pub(super) fn time_from(&self, source: ClockSource) -> Option<Reference> {
        let reading = self.reading.ok().filter(|reading| reading.source == source)?;
        Some(Reference {
            time: reading.time,
            at: self.at,
        })
    }

    /// Returns the time at which the node booted, according to `reference`.
    fn booted(&self, reference: Reference) -> Result<Timestamp, ClockOutcome> {
        let read_at = reference.time_at(self.at).millis();
        Ok(Timestamp::from_millis(
            read_at.saturating_sub(self.reading?.uptime_ms),
        ))
    }
}

/// Sends clock requests to nodes.
#[derive(Clone, Debug)]
pub(super) struct ClockClient {
    pub(super) bramble: Bramble,
    pub(super) client: Client,
}

impl ClockClient {
    /// Reads the clocks of all nodes, sorted by name.
    pub(super) async fn read_all(&self) -> Vec<Observation> {
        let mut reads = Vec::new();
        for (id, node) in self.bramble.state().nodes() {
            reads.push(self.read(*id, node.facts.name.clone(), node.phase));
        }
        let mut all = join_all(reads).await;
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    async fn read(&self, id: NodeId, name: String, phase: NodePhase) -> Observation {
        let reading = match phase {
            NodePhase::Up => self.send(id, Method::GET, Vec::new(), READ_TIMEOUT).await,
            NodePhase::Down => Err(ClockOutcome::Unreachable),
        };
        Observation {
            id,
            name,
            reading,
            at: Instant::now(),
        }
    }

    /// Sets the clocks of `nodes` to `reference`. Returns each node's name and outcome.
    pub(super) async fn set_all(
        &self,
        nodes: &[Observation],
        reference: Reference,
        only_if_unset: bool,
    ) -> Vec<(String, ClockOutcome)> {
        let mut orders = Vec::new();
        for node in nodes {
            orders.push(async move {
                let outcome = self.set(node, reference, only_if_unset).await;
                (node.name.clone(), outcome.unwrap_or_else(|outcome| outcome))
            });
        }
        join_all(orders).await
    }

    async fn set(
        &self,
        node: &Observation,
        reference: Reference,
        only_if_unset: bool,
    ) -> Result<ClockOutcome, ClockOutcome> {
        let booted = node.booted(reference)?;
        let order = encode(&ClockOrder {
            booted,
            only_if_unset,
        });
        let response: ClockResponse = self
            .send(node.id, Method::POST, order, SET_TIMEOUT + READ_TIMEOUT)
            .await?;
        Ok(response.outcome)
    }

    async fn send<T: Versioned>(
        &self,
        node: NodeId,
        method: Method,
        body: Vec<u8>,
        time_limit: Duration,
    ) -> Result<T, ClockOutcome> {
        let request = Request::builder().method(method).uri(CLOCK_PATH);
        let request = request
            .body(Body::from(Bytes::from(body)))
            .expect("a constant path");
        match timeout(
            time_limit,
            send_to_node(&self.bramble, &self.client, node, request),
        )
        .await
        {
            Ok(Ok(bytes)) => decode(&bytes).map_err(|_| ClockOutcome::Failed),
            Ok(Err(_)) | Err(_) => Err(ClockOutcome::Unreachable),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boot_time_is_independent_of_response_delay() {
        let start = Instant::now();
        let reference = Reference {
            time: Timestamp::from_millis(1_000_000),
            at: start + Duration::from_secs(2),
        };
        for delay_ms in [0, 2_000, 4_500] {
            let node = Observation {
                id: NodeId::from_number(1),
                name: "window".to_owned(),
                reading: Ok(ClockReading {
                    time: Timestamp::default(),
                    uptime_ms: 60_000 + delay_ms,
                    source: ClockSource::NotSet,
                }),
                at: start + Duration::from_millis(delay_ms),
            };
            assert_eq!(node.booted(reference), Ok(Timestamp::from_millis(938_000)));
        }
    }
}
