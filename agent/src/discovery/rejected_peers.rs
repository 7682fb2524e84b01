//! Records rejected peers until they are reported to the leader, which shows them in the activity list. Entries are
//! deduplicated and limited in number, so that an attacker cannot flood the list.

use std::{sync::Arc, time::Duration};

use api::leader::sync::RejectedPeer;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The time for which repeats of a rejection are ignored.
const DEDUP_WINDOW: Duration = Duration::from_secs(600);

/// The maximum number of recorded peers.
const MAX_ENTRIES: usize = 12;

/// How long a rejected peer stays in this node's reports, so that a new leader also learns about the peer if the
/// current leader fails.
const REPORTED_FOR: Duration = Duration::from_secs(15);

/// The peers that this node rejected. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct RejectedPeers(Arc<Mutex<Vec<Entry>>>);

#[derive(Debug)]
struct Entry {
    rejected_peer: RejectedPeer,
    at: Instant,
    /// When this peer was first included in a report for the leader.
    reported: Option<Instant>,
}

impl RejectedPeers {
    /// Records a rejected peer. Returns whether it should appear in the log and the activity list.
    pub fn record(&self, rejected_peer: RejectedPeer) -> bool {
        self.record_at(rejected_peer, Instant::now())
    }

    fn record_at(&self, rejected_peer: RejectedPeer, now: Instant) -> bool {
        let mut recorded = self.0.lock();
        recorded
            .retain(|recorded| recorded.reported.is_none() || now.duration_since(recorded.at) < DEDUP_WINDOW);
        let should_record = recorded.len() < MAX_ENTRIES
            && recorded
                .iter()
                .all(|recorded| recorded.rejected_peer != rejected_peer);
        if should_record {
            let (at, reported) = (now, None);
            recorded.push(Entry {
                rejected_peer,
                at,
                reported,
            });
        }
        should_record
    }

    /// Returns the rejected peers that should currently be reported to the leader.
    pub(crate) fn to_report(&self) -> Vec<RejectedPeer> {
        self.to_report_at(Instant::now())
    }

    fn to_report_at(&self, now: Instant) -> Vec<RejectedPeer> {
        let mut recorded = self.0.lock();
        recorded
            .iter_mut()
            .filter_map(|recorded| {
                let reported = *recorded.reported.get_or_insert(now);
                (now.duration_since(reported) < REPORTED_FOR).then(|| recorded.rejected_peer.clone())
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use api::leader::sync::PeerIntent;

    use super::*;

    fn peer(number: u8) -> RejectedPeer {
        RejectedPeer {
            from: [192, 168, 1, number].into(),
            node: None,
            wanted: PeerIntent::In,
            why: "it tries to join too often".into(),
        }
    }

    #[test]
    fn rejected_peer_is_reported_for_a_limited_time() {
        let (rejected_peers, recorded) = (RejectedPeers::default(), Instant::now());
        assert!(rejected_peers.record_at(peer(1), recorded));
        let reported = recorded + Duration::from_secs(3600);
        assert_eq!(
            rejected_peers.to_report_at(reported),
            [peer(1)],
            "the node did not belong to a bramble before"
        );
        assert_eq!(
            rejected_peers.to_report_at(reported + Duration::from_secs(5)),
            [peer(1)]
        );
        assert_eq!(rejected_peers.to_report_at(reported + REPORTED_FOR), []);
    }

    #[test]
    fn rejections_are_deduplicated_and_limited_in_number() {
        let (rejected_peers, now) = (RejectedPeers::default(), Instant::now());
        assert!(rejected_peers.record_at(peer(1), now) && !rejected_peers.record_at(peer(1), now));
        let more = (2..=255).filter(|number| rejected_peers.record_at(peer(*number), now));
        assert_eq!(more.count(), MAX_ENTRIES - 1);
        assert_eq!(rejected_peers.to_report_at(now).len(), MAX_ENTRIES);
        assert!(rejected_peers.record_at(peer(1), now + DEDUP_WINDOW));
        assert_eq!(rejected_peers.to_report_at(now + DEDUP_WINDOW), [peer(1)]);
    }
}
