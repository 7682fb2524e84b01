//! Limits the notices about rejected peers in the activity list: each kind only once in a while, and not too many,
//! since every line is written to the controllers' cards. Pure: time is passed in.

use std::time::Duration;

use api::sync::{RejectedPeer, Wanted};
use tokio::time::Instant;

/// Time before the same notice is repeated.
const AGAIN_AFTER: Duration = Duration::from_secs(600);

/// Maximum number of notices in that time.
const MOST: usize = 12;

/// The latest notices.
#[derive(Debug, Default)]
pub(crate) struct NoticeLimiter(Vec<(Instant, RejectedPeer)>);

impl NoticeLimiter {
    /// The notice about a peer rejected at `now`, unless the limit suppresses it.
    pub(crate) fn tell(&mut self, rejected_peer: &RejectedPeer, now: Instant) -> Option<String> {
        let RejectedPeer {
            from, wanted, why, ..
        } = rejected_peer;
        self.0.retain(|(told, _)| now.duration_since(*told) < AGAIN_AFTER);
        let same = |told: &RejectedPeer| (&told.from, &told.wanted, &told.why) == (from, wanted, why);
        let is_known = self.0.iter().any(|(_, told)| same(told));
        if is_known || self.0.len() >= MOST {
            return None;
        }
        self.0.push((now, rejected_peer.clone()));
        let more = match self.0.len() {
            MOST => " Further attempts are not recorded for ten minutes.",
            _ => "",
        };
        let (who, what) = match wanted {
            Wanted::In => ("A node", "admitted"),
            Wanted::Trust => ("A bramble", "trusted"),
        };
        Some(format!("{who} at {from} was not {what}: {why}.{more}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(number: u8, why: &str) -> RejectedPeer {
        RejectedPeer {
            from: [192, 168, 1, number].into(),
            node: None,
            wanted: Wanted::In,
            why: why.to_owned(),
            why_i18n: None,
        }
    }

    #[test]
    fn each_of_a_kind_is_told_once_in_ten_minutes() {
        let (mut told, now) = (NoticeLimiter::default(), Instant::now());
        let another = at(9, "the join key is another");
        assert_eq!(
            told.tell(&another, now).unwrap(),
            "A node at 192.168.1.9 was not admitted: the join key is another."
        );
        assert_eq!(told.tell(&another, now), None);
        assert!(
            told.tell(&at(9, "it tries to join too often"), now).is_some(),
            "for another reason"
        );
        assert!(
            told.tell(&at(10, "the join key is another"), now).is_some(),
            "somebody else"
        );
        assert!(told.tell(&another, now + AGAIN_AFTER).is_some());
    }

    #[test]
    fn who_was_taken_for_no_bramble_is_told_in_other_words() {
        let pretends = RejectedPeer {
            wanted: Wanted::Trust,
            ..at(9, "it holds another join key")
        };
        assert_eq!(
            NoticeLimiter::default().tell(&pretends, Instant::now()).unwrap(),
            "A bramble at 192.168.1.9 was not trusted: it holds another join key."
        );
    }

    #[test]
    fn a_flood_from_everywhere_is_some_lines() {
        let (mut told, now) = (NoticeLimiter::default(), Instant::now());
        let lines: Vec<_> = (0..=255)
            .filter_map(|number| told.tell(&at(number, "it tries to join too often"), now))
            .collect();
        assert_eq!(lines.len(), MOST);
        assert!(lines.last().unwrap().contains("are not recorded"), "{lines:?}");
        assert!(
            told.tell(&at(1, "it tries to join too often"), now + AGAIN_AFTER)
                .is_some()
        );
    }
}
