//! Sets the clocks of nodes that do not know the time, such as a Pi that started after the other clocks were set.

use std::time::Duration;

use api::clocks::ClockSource;
use cluster::{NodeAction, nodes::NodePhase};

use super::{exchange::ClockClient, messages};
use crate::leader::LeaderTask;

/// How many seconds a node has after booting to reach a time server, before the leader sets its clock.
const HEAD_START_S: u64 = 30;

/// The delay between attempts to set the nodes' clocks. Attempts can fail indefinitely, for example on nodes with an
/// older SD card image.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The leader task that sets the clocks of nodes that started without the time.
pub(super) struct LateNodes<'a>(pub(super) &'a ClockClient);

impl LateNodes<'_> {
    /// Returns whether the latest reports show both a node whose clock is set and a node whose clock is not.
    fn is_needed(&self) -> bool {
        let state = self.0.bramble.state();
        let memory = self.0.bramble.memory();
        let up = state
            .nodes()
            .iter()
            .filter(|(_, node)| node.phase == NodePhase::Up);
        let vitals: Vec<_> = up.filter_map(|(id, _)| memory.reports.vitals(*id)).collect();
        let has_time = vitals.iter().any(|node| node.sensors.clock_set == Some(true));
        let lacks_time = vitals
            .iter()
            .any(|node| node.sensors.clock_set == Some(false) && node.uptime_s >= HEAD_START_S);
        has_time && lacks_time
    }
}

impl LeaderTask for LateNodes<'_> {
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn pass(&mut self) -> Option<Duration> {
        if !self.is_needed() {
            return None;
        }
        let nodes = self.0.read_all().await;
        // Never copy the time from a node that has only a hardware clock, because nothing has confirmed that its time
        // is correct.
        let source = [ClockSource::TimeServer, ClockSource::Admin]
            .into_iter()
            .find_map(|source| {
                nodes
                    .iter()
                    .find_map(|node| Some((node.name.clone(), node.time_from(source)?)))
            });
        if let Some((name, reference)) = source {
            let outcomes = self.0.set_all(&nodes, reference, true).await;
            if let Some(event) = messages::set_from_node(&outcomes, &name) {
                self.0
                    .bramble
                    .propose_and_log(NodeAction::note_attempt(event).into())
                    .await;
            }
        }
        Some(RETRY_INTERVAL)
    }
}
