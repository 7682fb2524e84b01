//! Records rejected peers until they are reported to the leader, which shows them in the activity list. Entries are
//! deduplicated and limited in number, so that an attacker cannot flood the list.

use std::{sync::Arc, time::Duration};

use api::leader::sync::RejectedPeer;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The time for which repeats of a rejection are ignored.
const AGAIN_AFTER: Duration = Duration::from_secs(600);

/// The maximum number of recorded peers.
const MOST: usize = 12;

/// How long each peer is reported, so that a new leader also learns of it if the old one fails.
const REPORTED_FOR: Duration = Duration::from_secs(15);

/// The peers that this node rejected. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct RejectedPeers(Arc<Mutex<Vec<Noted>>>);

#[derive(Debug)]
struct Noted {
    rejected_peer: RejectedPeer,
    at: Instant,
    /// When it was first due to be reported to the leader.
    reported: Option<Instant>,
}

impl RejectedPeers {
    /// Records a rejected peer. Returns whether it should appear in the log and the activity list.
    pub fn note(&self, rejected_peer: RejectedPeer) -> bool {
        self.note_at(rejected_peer, Instant::now())
    }

    fn note_at(&self, rejected_peer: RejectedPeer, now: Instant) -> bool {
        let mut noted = self.0.lock();
        noted.retain(|noted| noted.reported.is_none() || now.duration_since(noted.at) < AGAIN_AFTER);
        let worth = noted.len() < MOST && noted.iter().all(|noted| noted.rejected_peer != rejected_peer);
        if worth {
            let (at, reported) = (now, None);
            noted.push(Noted {
                rejected_peer,
                at,
                reported,
            });
        }
        worth
    }

    /// Returns the rejected peers that should currently be reported to the leader.
    pub(crate) fn to_report(&self) -> Vec<RejectedPeer> {
        self.to_report_at(Instant::now())
    }

    fn to_report_at(&self, now: Instant) -> Vec<RejectedPeer> {
        let mut noted = self.0.lock();
        noted
            .iter_mut()
            .filter_map(|noted| {
                let reported = *noted.reported.get_or_insert(now);
                (now.duration_since(reported) < REPORTED_FOR).then(|| noted.rejected_peer.clone())
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use api::leader::sync::Wanted;

    use super::*;

    fn at(number: u8) -> RejectedPeer {
        RejectedPeer {
            from: [192, 168, 1, number].into(),
            node: None,
            wanted: Wanted::In,
            why: "it tries to join too often".into(),
        }
    }

    #[test]
    fn reporting_period_starts_at_the_first_report() {
        let (rejected_peers, noted) = (RejectedPeers::default(), Instant::now());
        assert!(rejected_peers.note_at(at(1), noted));
        let reported = noted + Duration::from_secs(3600);
        assert_eq!(
            rejected_peers.to_report_at(reported),
            [at(1)],
            "the node did not belong to a bramble before"
        );
        assert_eq!(
            rejected_peers.to_report_at(reported + Duration::from_secs(5)),
            [at(1)]
        );
        assert_eq!(rejected_peers.to_report_at(reported + REPORTED_FOR), []);
    }

    #[test]
    fn repeats_are_ignored_for_ten_minutes_and_floods_are_capped() {
        let (rejected_peers, now) = (RejectedPeers::default(), Instant::now());
        assert!(rejected_peers.note_at(at(1), now) && !rejected_peers.note_at(at(1), now));
        let more = (2..=255).filter(|number| rejected_peers.note_at(at(*number), now));
        assert_eq!(more.count(), MOST - 1);
        assert_eq!(rejected_peers.to_report_at(now).len(), MOST);
        assert!(rejected_peers.note_at(at(1), now + AGAIN_AFTER));
        assert_eq!(rejected_peers.to_report_at(now + AGAIN_AFTER), [at(1)]);
    }
}
