//! Records whether the bramble has lost its quorum (a *standstill*), and this controller's last contact with a leader.
//!
//! The loops that detect a standstill are in `nodes::standstill`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{NodeId, leader::sync::SILENCE};
use cluster::{
    Moment,
    nodes::standstill::{Standstill, UNHEARD},
};
use parking_lot::Mutex;
use tokio::sync::watch;
use tracing::{info, warn};

/// The longest gap between two leaders that still counts as an orderly leadership transfer.
const HANDOVER: Duration = Duration::from_millis(500);

/// A loss of quorum that this controller has detected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Noticed {
    /// When the standstill started.
    pub(crate) since: Moment,
    pub(crate) standstill: Standstill,
}

impl Noticed {
    /// Returns the age of this controller's data at `now`. It includes the time for which a silent leader is still
    /// assumed to be alive.
    pub(crate) fn age(&self, now: Moment) -> Duration {
        now.since(self.since) + UNHEARD
    }
}

/// Tracks whether the bramble has lost its quorum. Clones share the state.
#[derive(Clone, Debug)]
pub(crate) struct StandstillMonitor(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    noticed: watch::Sender<Option<Noticed>>,
    /// When the leader last sent something to this controller, or this controller was itself the leader.
    leader_heard: Mutex<Moment>,
    /// The last other node that was the leader, and when it last sent something.
    followed: Mutex<Option<(NodeId, Moment)>>,
    /// The predecessor of `last_leader` and the time of its last message, if it fell silent instead of handing over.
    lost: Mutex<Option<(NodeId, Moment)>>,
    /// When each node last responded to this controller's probes.
    answered: Mutex<BTreeMap<NodeId, Moment>>,
}

impl StandstillMonitor {
    /// Creates the monitor for a controller that starts at `now`.
    pub(crate) fn new(now: Moment) -> Self {
        Self(Arc::new(Inner {
            noticed: watch::Sender::default(),
            leader_heard: Mutex::new(now),
            followed: Mutex::default(),
            lost: Mutex::default(),
            answered: Mutex::default(),
        }))
    }

    /// Returns a receiver for the current standstill.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<Noticed>> {
        self.0.noticed.subscribe()
    }

    /// Returns the current standstill, if any.
    pub(crate) fn noticed(&self) -> Option<Noticed> {
        self.0.noticed.borrow().clone()
    }

    /// Returns whether there is a standstill.
    pub(crate) fn is_on(&self) -> bool {
        self.0.noticed.borrow().is_some()
    }

    /// Waits until there is a standstill.
    pub(crate) async fn begun(&self) {
        // This fails only when the controller stops.
        _ = self.watch().wait_for(Option::is_some).await;
    }

    /// Records that there is a leader, because it sent something or is this controller.
    pub(crate) fn heard_leader(&self, now: Moment) {
        *self.0.leader_heard.lock() = now;
    }

    /// Records a message from another node that is the leader.
    pub(crate) fn follows(&self, leader: NodeId, now: Moment) {
        self.heard_leader(now);
        let mut followed = self.0.followed.lock();
        let before = followed.replace((leader, now));
        if before.is_some_and(|(node, heard)| node != leader && now.since(heard) > HANDOVER) {
            *self.0.lost.lock() = before;
        }
    }

    /// Returns the previous leader if it has been silent long enough to be shown as down, until its successor has had
    /// time to decide on its status.
    pub(crate) fn lost_leader(&self, now: Moment) -> Option<NodeId> {
        let (node, heard) = (*self.0.lost.lock())?;
        (UNHEARD..UNHEARD + SILENCE)
            .contains(&now.since(heard))
            .then_some(node)
    }

    /// Returns the last other node that was the leader, and the time of its last message as leader.
    pub(crate) fn followed(&self) -> Option<(NodeId, Moment)> {
        *self.0.followed.lock()
    }

    /// Publishes the result of a check, and logs when a standstill starts or ends.
    pub(crate) fn publish(&self, noticed: Option<Noticed>) {
        self.0.noticed.send_if_modified(|last| {
            if last.is_some() != noticed.is_some() {
                match &noticed {
                    Some(noticed) => warn!("{}", noticed.standstill),
                    None => info!("the bramble accepts changes again"),
                }
            }
            let has_changed = *last != noticed;
            *last = noticed;
            has_changed
        });
    }

    /// Records that `node` responded to a probe.
    pub(crate) fn record_answer(&self, node: NodeId, now: Moment) {
        let mut answered = self.0.answered.lock();
        answered.insert(node, now);
    }

    /// Returns the time since `node` last responded. This is only meaningful while this controller is probing.
    pub(crate) fn silence(&self, node: NodeId, now: Moment) -> Duration {
        let answered = self.0.answered.lock();
        now.since(answered.get(&node).copied().unwrap_or_default())
    }

    /// Returns the time since the last contact with a leader.
    pub(crate) fn leader_silence(&self, now: Moment) -> Duration {
        now.since(*self.0.leader_heard.lock())
    }
}
