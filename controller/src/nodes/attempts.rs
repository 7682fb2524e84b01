//! Records rejected peers in the activity list. Repeats are suppressed and the rate is limited, because every entry is written to
//! the controllers' cards.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use api::{
    Message, NodeId,
    leader::sync::{PeerIntent, RejectedPeer},
    message,
};
use cluster::{Action, NodeAction};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::info;

use super::waiting_nodes::MAX_WAITING;
use crate::leader::Bramble;

/// The minimum time between identical notices.
const WINDOW: Duration = Duration::from_secs(600);

/// The maximum number of notices within [`WINDOW`].
const MAX_NOTICES: usize = 12;

/// Tracks recent notices, to suppress repeats and limit the rate.
#[derive(Debug, Default)]
struct NoticeLimiter(Vec<(Instant, RejectedPeer)>);

impl NoticeLimiter {
    /// Returns the notice for a peer that was rejected at `now`, unless it is a repeat or exceeds the rate limit.
    fn notice(&mut self, rejected_peer: &RejectedPeer, now: Instant) -> Option<Message> {
        let RejectedPeer {
            from, wanted, why, ..
        } = rejected_peer;
        self.0
            .retain(|(recorded, _)| now.duration_since(*recorded) < WINDOW);
        let same = |recorded: &RejectedPeer| {
            (&recorded.from, &recorded.wanted, &recorded.why) == (from, wanted, why)
        };
        let is_repeat = self.0.iter().any(|(_, recorded)| same(recorded));
        if is_repeat || self.0.len() >= MAX_NOTICES {
            return None;
        }
        self.0.push((now, rejected_peer.clone()));
        let notice = match wanted {
            PeerIntent::In => message!(
                "nodes.attempt-not-admitted",
                "A node at {from} was not admitted: {reason}.",
                from,
                reason = why
            ),
            PeerIntent::Trust => message!(
                "nodes.attempt-not-trusted",
                "A bramble at {from} was not trusted: {reason}.",
                from,
                reason = why
            ),
        };
        let last = (self.0.len() == MAX_NOTICES).then(|| {
            message!(
                "nodes.attempts-muted",
                "Further attempts are not recorded for ten minutes."
            )
        });
        Some(Message::join(" ", [notice].into_iter().chain(last)))
    }
}

/// Records rejected peers in the activity list. Clones share the limits.
#[derive(Clone, Debug, Default)]
pub(crate) struct RejectedPeers(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
struct Recorded {
    limiter: NoticeLimiter,
    /// The removed or refused nodes that have already been recorded.
    excluded: BTreeSet<NodeId>,
}

impl RejectedPeers {
    /// Records a peer that this or another node rejected, if this controller is the leader and the limits allow it.
    pub(crate) fn record(&self, bramble: &Bramble, rejected_peer: &RejectedPeer) {
        if !bramble.is_leader() {
            return;
        }
        let excluded = rejected_peer.node.filter(|node| {
            let state = bramble.state();
            state.is_removed(*node) || state.is_refused(*node)
        });
        let text = {
            let mut recorded = self.0.lock();
            // Removed nodes keep retrying, so record each one only once.
            if let Some(node) = excluded
                && (recorded.excluded.len() >= MAX_WAITING || !recorded.excluded.insert(node))
            {
                return;
            }
            recorded.limiter.notice(rejected_peer, Instant::now())
        };
        let Some(text) = text else { return };
        info!(from = %rejected_peer.from, why = rejected_peer.why.as_str(), "refused an attempt to join");
        let (bramble, action) = (bramble.clone(), Action::Node(NodeAction::note_attempt(text)));
        tokio::spawn(async move { bramble.propose_and_log(action).await });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected_peer(number: u8, reason: &str) -> RejectedPeer {
        RejectedPeer {
            from: [192, 168, 1, number].into(),
            node: None,
            wanted: PeerIntent::In,
            why: reason.into(),
        }
    }

    #[test]
    fn repeated_join_rejections_are_recorded_once_per_ten_minutes() {
        let (mut limiter, now) = (NoticeLimiter::default(), Instant::now());
        let wrong_key = rejected_peer(9, "the join key is another");
        assert_eq!(
            limiter.notice(&wrong_key, now).unwrap(),
            "A node at 192.168.1.9 was not admitted: the join key is another."
        );
        assert_eq!(limiter.notice(&wrong_key, now), None);
        assert!(
            limiter
                .notice(&rejected_peer(9, "it tries to join too often"), now)
                .is_some(),
            "a different reason is not a repeat"
        );
        assert!(
            limiter
                .notice(&rejected_peer(10, "the join key is another"), now)
                .is_some(),
            "a different address is not a repeat"
        );
        assert!(limiter.notice(&wrong_key, now + WINDOW).is_some());
    }

    #[test]
    fn notice_describes_a_rejected_bramble_as_not_trusted() {
        let impostor = RejectedPeer {
            wanted: PeerIntent::Trust,
            ..rejected_peer(9, "it holds another join key")
        };
        assert_eq!(
            NoticeLimiter::default()
                .notice(&impostor, Instant::now())
                .unwrap(),
            "A bramble at 192.168.1.9 was not trusted: it holds another join key."
        );
    }

    #[test]
    fn join_rejection_notice_is_translatable() {
        let peer = RejectedPeer {
            why: message!("example.too-often", "too many attempts"),
            ..rejected_peer(9, "")
        };
        let notice = NoticeLimiter::default().notice(&peer, Instant::now()).unwrap();
        let id = serde_json::to_value(notice.id()).unwrap();
        assert_eq!(id["id"], "nodes.attempt-not-admitted");
        assert_eq!(id["args"]["reason"]["id"], "example.too-often");
    }

    #[test]
    fn join_rejection_notices_are_rate_limited() {
        let (mut limiter, now) = (NoticeLimiter::default(), Instant::now());
        let lines: Vec<_> = (0..=255)
            .filter_map(|number| limiter.notice(&rejected_peer(number, "it tries to join too often"), now))
            .collect();
        assert_eq!(lines.len(), MAX_NOTICES);
        assert!(lines.last().unwrap().contains("are not recorded"), "{lines:?}");
        assert!(
            limiter
                .notice(&rejected_peer(1, "it tries to join too often"), now + WINDOW)
                .is_some()
        );
    }
}
