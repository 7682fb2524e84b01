//! Reports a candidate's progress in finding its bramble: on the Pi's screen, in the log and on its web page.

use std::{sync::Arc, time::Duration};

use agent::ScreenMessage;
use api::{Message, NodeId, ToMessage, message, nodes::join::Announcement};
use cluster::nodes::bootstrap::{BootstrapTimings, MAX_IN_SIGHT};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::info;
use transport::join::Refusal;
use web::meanwhile::{FoundPi, Joining, Step};

/// The progress of the search for a bramble. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    bramble: Arc<str>,
    timings: BootstrapTimings,
    screen_message: ScreenMessage,
    known: Arc<Mutex<Known>>,
}

#[derive(Debug, Default)]
struct Known {
    /// The last reported message.
    message: Option<Message>,
    /// The discovered nodes and their boards, in order of discovery and starting with this node.
    pis: Vec<(NodeId, String)>,
    link_since: Option<Instant>,
    /// The last response from a bramble, and the node that sent it.
    answer: Option<(NodeId, Step)>,
    was_removed: bool,
    saw_other_key: bool,
}

impl Search {
    /// Creates the search for a node whose card names the bramble `bramble`.
    pub(crate) fn new(bramble: &str, timings: BootstrapTimings, screen_message: ScreenMessage) -> Self {
        screen_message.say(None);
        Self {
            bramble: bramble.into(),
            timings,
            screen_message,
            known: Arc::default(),
        }
    }

    pub(crate) fn bramble(&self) -> &str {
        &self.bramble
    }

    fn tell(&self, message: Message) {
        self.screen_message.say(Some(&message));
        let mut known = self.known.lock();
        // Logged once, since logs are written to the card.
        if known.message.as_ref() != Some(&message) {
            info!("{message}");
        }
        known.message = Some(message);
    }

    pub(crate) fn link(&self, is_up: bool) {
        let mut known = self.known.lock();
        known.link_since = is_up.then(|| known.link_since.unwrap_or_else(Instant::now));
    }

    pub(crate) fn found(&self, seen: &Announcement) {
        let pis = &mut self.known.lock().pis;
        if pis.len() < MAX_IN_SIGHT && pis.iter().all(|(node, _)| *node != seen.node) {
            pis.push((seen.node, seen.board.clone()));
        }
    }

    pub(crate) fn lost(&self, node: NodeId) {
        self.known.lock().pis.retain(|(other, _)| *other != node);
    }

    pub(crate) fn removed_from(&self, bramble: &str) {
        self.known.lock().was_removed = true;
        self.tell(message!("joining.node-removed", "This Pi was removed from the bramble {bramble}. Admit it again in the portal, or reflash its card.", bramble));
    }

    /// Reports that a discovered bramble does not accept this node's key, which may mean that one key is mistyped.
    /// `has_key` is whether that bramble has a key.
    pub(crate) fn saw_other_key(&self, has_key: bool) {
        self.known.lock().saw_other_key = true;
        self.tell(if has_key {
            message!(
                "joining.found-other-key",
                "Found a bramble with a different join key, so this Pi will not join it. If it should, \
                 compare join_key in both bramble.toml files."
            )
        } else {
            message!(
                "joining.found-no-key",
                "Found a bramble without a join key, so this Pi will not join it. If it should, compare \
                 join_key in both bramble.toml files."
            )
        });
    }

    pub(crate) fn waits(&self, at: NodeId, fingerprint: String) {
        self.tell(message!(
            "joining.node-waiting",
            "This Pi is waiting to be admitted. Check that the portal shows the same code: {fingerprint}",
            fingerprint
        ));
        self.known.lock().answer = Some((at, Step::Waiting { fingerprint }));
    }

    pub(crate) fn refused(&self, by: NodeId, reason: Refusal) {
        self.tell(message!(
            "joining.node-not-admitted",
            "This Pi was not admitted: {reason}.",
            reason
        ));
        // Every bramble is busy for its first few seconds, so the page shows that the search continues.
        if reason == Refusal::Busy {
            return;
        }
        let reason = reason.message().sentence();
        self.known.lock().answer = Some((by, Step::Refused { reason }));
    }

    /// Discards the earlier response from `node`.
    pub(crate) fn unreachable(&self, node: NodeId) {
        self.known.lock().answer.take_if(|(by, _)| *by == node);
    }

    /// Returns the page's contents, and the message for programs.
    pub(crate) fn shown(&self) -> (Joining, Message) {
        let known = self.known.lock();
        let step = match (known.link_since, &known.answer) {
            (None, _) => Step::Offline,
            (_, Some((_, step))) => step.clone(),
            _ if known.was_removed => Step::Removed,
            (Some(since), None) => Step::Looking {
                since: since.elapsed(),
                takes: self.takes(since.elapsed()),
            },
        };
        let pi = |(node, board): &(NodeId, String)| FoundPi {
            board: board.clone(),
            tail: node.tail(),
        };
        let joining = Joining {
            step,
            pis: known.pis.iter().map(pi).collect(),
            saw_other_key: known.saw_other_key,
        };
        let looking = || message!("joining.node-searching", "This Pi is looking for its bramble.");
        (joining, known.message.clone().unwrap_or_else(looking))
    }

    /// Estimates how long the search takes. It usually ends within seconds, unless an expected node does not respond.
    fn takes(&self, so_far: Duration) -> Duration {
        let usual = self.timings.lone_founding_delay * 2;
        if so_far <= usual {
            usual
        } else {
            self.timings.solo_founding_delay
        }
    }
}

#[cfg(test)]
mod tests {
    use api::{Memory, nodes::join::Standing};

    use super::*;

    fn pi(number: u128) -> Announcement {
        Announcement {
            node: NodeId::from_number(number),
            standing: Standing::Candidate { key: None },
            board: format!("Pi {number}"),
            memory: Memory::from_mib(1024),
            version: String::new(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn page_reflects_search_progress() {
        let search = Search::new("class-4b", BootstrapTimings::usual(), ScreenMessage::new(None));
        let step = || search.shown().0.step;
        let looking = |since, takes| Step::Looking {
            since: Duration::from_secs(since),
            takes: Duration::from_secs(takes),
        };
        search.found(&pi(9));
        assert_eq!(step(), Step::Offline);
        search.link(true);
        tokio::time::advance(Duration::from_secs(5)).await;
        search.link(true);
        assert_eq!(step(), looking(5, 10));

        [2, 3, 2].into_iter().for_each(|number| search.found(&pi(number)));
        search.lost(pi(3).node);
        let boards: Vec<_> = search.shown().0.pis.into_iter().map(|pi| pi.board).collect();
        assert_eq!(boards, ["Pi 9", "Pi 2"]);
        assert_eq!(step(), looking(5, 10));

        search.waits(pi(2).node, "7avd-3z0g".to_owned());
        search.unreachable(pi(3).node);
        assert!(matches!(step(), Step::Waiting { .. }) && search.shown().1.ends_with("7avd-3z0g"));
        search.unreachable(pi(2).node);
        assert_eq!(step(), looking(5, 10), "the node that could admit it is gone");

        search.refused(pi(2).node, Refusal::Busy);
        assert_eq!(step(), looking(5, 10));
        tokio::time::advance(Duration::from_secs(6)).await;
        assert_eq!(step(), looking(11, 60));
        search.refused(pi(2).node, Refusal::ByPerson);
        assert!(matches!(step(), Step::Refused { reason } if reason.starts_with("This node was refused")));
    }
}
