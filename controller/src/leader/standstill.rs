//! Records whether the bramble has lost its quorum (a *standstill*), and this controller's last contact with a leader.
//!
//! The loops that detect a standstill are in `nodes::standstill`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{NodeId, leader::sync::SILENCE};
use cluster::{
    Moment,
    nodes::standstill::{SILENCE_THRESHOLD, Standstill},
};
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::{info, warn};

/// The longest gap between two leaders that still counts as an orderly leadership transfer.
const MAX_HANDOVER_GAP: Duration = Duration::from_millis(500);

/// A loss of quorum that this controller has detected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DetectedStandstill {
    /// When the standstill started.
    pub(crate) since: Moment,
    pub(crate) standstill: Standstill,
}

impl DetectedStandstill {
    /// Returns how old this controller's data is at `now`. The age includes the time before the standstill was
    /// detected, during which the silent leader was still assumed to be alive.
    pub(crate) fn age(&self, now: Moment) -> Duration {
        now.since(self.since) + SILENCE_THRESHOLD
    }
}

/// Tracks whether the bramble has lost its quorum. Clones share the state.
#[derive(Clone, Debug)]
pub(crate) struct StandstillMonitor(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    detected: watch::Sender<Option<DetectedStandstill>>,
    /// When the leader last sent something to this controller, or this controller was itself the leader.
    last_leader_contact: Mutex<Moment>,
    /// The most recent leader other than this node, and the time of its last message.
    last_leader: Mutex<Option<(NodeId, Moment)>>,
    /// The last leader that was replaced because it stopped responding, and the time of its last message. An orderly
    /// leadership transfer is not recorded here.
    lost: Mutex<Option<(NodeId, Moment)>>,
    /// When each node last responded to this controller's probes.
    last_responses: Mutex<BTreeMap<NodeId, Moment>>,
}

impl StandstillMonitor {
    /// Creates the monitor for a controller that starts at `now`.
    pub(crate) fn new(now: Moment) -> Self {
        Self(Arc::new(Inner {
            detected: watch::Sender::default(),
            last_leader_contact: Mutex::new(now),
            last_leader: Mutex::default(),
            lost: Mutex::default(),
            last_responses: Mutex::default(),
        }))
    }

    /// Returns a receiver for the current standstill.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<DetectedStandstill>> {
        self.0.detected.subscribe()
    }

    /// Returns the current standstill, if any.
    pub(crate) fn current(&self) -> Option<DetectedStandstill> {
        self.0.detected.borrow().clone()
    }

    /// Returns whether there is a standstill.
    pub(crate) fn is_active(&self) -> bool {
        self.0.detected.borrow().is_some()
    }

    /// Waits until there is a standstill.
    pub(crate) async fn wait_until_active(&self) {
        // This fails only when the controller stops.
        _ = self.watch().wait_for(Option::is_some).await;
    }

    /// Records that a leader exists at `now`. Called when a leader's message arrives, or while this controller is the
    /// leader.
    pub(crate) fn record_leader_contact(&self, now: Moment) {
        *self.0.last_leader_contact.lock() = now;
    }

    /// Records a message from another node that is the leader.
    pub(crate) fn record_leader_message(&self, leader: NodeId, now: Moment) {
        self.record_leader_contact(now);
        let mut last_leader = self.0.last_leader.lock();
        let previous = last_leader.replace((leader, now));
        if previous
            .is_some_and(|(node, last_contact)| node != leader && now.since(last_contact) > MAX_HANDOVER_GAP)
        {
            *self.0.lost.lock() = previous;
        }
    }

    /// Returns the previous leader if it has been silent long enough to be shown as down. Returns `None` again once the
    /// new leader has had time to update that node's status.
    pub(crate) fn lost_leader(&self, now: Moment) -> Option<NodeId> {
        let (node, last_contact) = (*self.0.lost.lock())?;
        (SILENCE_THRESHOLD..SILENCE_THRESHOLD + SILENCE)
            .contains(&now.since(last_contact))
            .then_some(node)
    }

    /// Returns the most recent leader other than this node, and the time of its last message as leader.
    pub(crate) fn last_leader(&self) -> Option<(NodeId, Moment)> {
        *self.0.last_leader.lock()
    }

    /// Notifies watchers of the latest quorum check's result, and logs when a standstill starts or ends.
    pub(crate) fn publish(&self, detected: Option<DetectedStandstill>) {
        self.0.detected.send_if_modified(|last| {
            if last.is_some() != detected.is_some() {
                match &detected {
                    Some(detected) => warn!("{}", detected.standstill),
                    None => info!("the bramble accepts changes again"),
                }
            }
            let has_changed = *last != detected;
            *last = detected;
            has_changed
        });
    }

    /// Records that `node` responded to a probe.
    pub(crate) fn record_response(&self, node: NodeId, now: Moment) {
        let mut last_responses = self.0.last_responses.lock();
        last_responses.insert(node, now);
    }

    /// Returns the time since `node` last responded. This is only meaningful while this controller is probing.
    pub(crate) fn silence(&self, node: NodeId, now: Moment) -> Duration {
        let last_responses = self.0.last_responses.lock();
        now.since(last_responses.get(&node).copied().unwrap_or_default())
    }

    /// Returns the time since the last contact with a leader.
    pub(crate) fn leader_silence(&self, now: Moment) -> Duration {
        now.since(*self.0.last_leader_contact.lock())
    }
}
