//! Reports this node's progress in finding a bramble: on the Pi's screen, in the log and on the node's web page.

use std::{sync::Arc, time::Duration};

use agent::ScreenMessage;
use api::{Message, NodeId, ToMessage, message, nodes::join::Announcement};
use cluster::nodes::bootstrap::{BootstrapTimings, MAX_SEEN_NODES};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::info;
use transport::join::Refusal;
use web::meanwhile::{FoundPi, Joining, Step};

/// The progress of the search for a bramble, shared by all clones.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    bramble: Arc<str>,
    timings: BootstrapTimings,
    screen_message: ScreenMessage,
    state: Arc<Mutex<SearchState>>,
}

#[derive(Debug, Default)]
struct SearchState {
    /// The last reported message.
    message: Option<Message>,
    /// The discovered nodes and their boards, in order of discovery and starting with this node.
    pis: Vec<(NodeId, String)>,
    link_since: Option<Instant>,
    /// The last response from a bramble, and the node that sent it.
    response: Option<(NodeId, Step)>,
    was_removed: bool,
    saw_other_key: bool,
}

impl Search {
    /// Creates the search state. `bramble` is the name that is configured on this node's SD card.
    pub(crate) fn new(bramble: &str, timings: BootstrapTimings, screen_message: ScreenMessage) -> Self {
        screen_message.show(None);
        Self {
            bramble: bramble.into(),
            timings,
            screen_message,
            state: Arc::default(),
        }
    }

    pub(crate) fn bramble(&self) -> &str {
        &self.bramble
    }

    fn report(&self, message: Message) {
        self.screen_message.show(Some(&message));
        let mut state = self.state.lock();
        // Log the message only when it changes, to limit writes to the SD card.
        if state.message.as_ref() != Some(&message) {
            info!("{message}");
        }
        state.message = Some(message);
    }

    pub(crate) fn set_link_up(&self, is_up: bool) {
        let mut state = self.state.lock();
        state.link_since = is_up.then(|| state.link_since.unwrap_or_else(Instant::now));
    }

    pub(crate) fn found(&self, seen: &Announcement) {
        let pis = &mut self.state.lock().pis;
        if pis.len() < MAX_SEEN_NODES && pis.iter().all(|(node, _)| *node != seen.node) {
            pis.push((seen.node, seen.board.clone()));
        }
    }

    pub(crate) fn lost(&self, node: NodeId) {
        self.state.lock().pis.retain(|(other, _)| *other != node);
    }

    pub(crate) fn removed_from(&self, bramble: &str) {
        self.state.lock().was_removed = true;
        self.report(message!("joining.node-removed", "This Pi was removed from the bramble {bramble}. Admit it again in the portal, or reflash its card.", bramble));
    }

    /// Reports that a discovered bramble does not accept this node's key, which may mean that one key is mistyped.
    /// `has_key` is whether that bramble has a key.
    pub(crate) fn saw_other_key(&self, has_key: bool) {
        self.state.lock().saw_other_key = true;
        self.report(if has_key {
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

    pub(crate) fn waiting(&self, at: NodeId, fingerprint: String) {
        self.report(message!(
            "joining.node-waiting",
            "This Pi is waiting to be admitted. Check that the portal shows the same code: {fingerprint}",
            fingerprint
        ));
        self.state.lock().response = Some((at, Step::Waiting { fingerprint }));
    }

    pub(crate) fn refused(&self, by: NodeId, reason: Refusal) {
        self.report(message!(
            "joining.node-not-admitted",
            "This Pi was not admitted: {reason}.",
            reason
        ));
        // Every new bramble responds with `Busy` for its first few seconds, so keep showing the search as in progress
        // instead of as refused.
        if reason == Refusal::Busy {
            return;
        }
        let reason = reason.message().sentence();
        self.state.lock().response = Some((by, Step::Refused { reason }));
    }

    /// Discards the earlier response from `node`.
    pub(crate) fn unreachable(&self, node: NodeId) {
        self.state.lock().response.take_if(|(by, _)| *by == node);
    }

    /// Returns the contents of the status page for browsers, and the status message for other clients.
    pub(crate) fn status(&self) -> (Joining, Message) {
        let state = self.state.lock();
        let step = match (state.link_since, &state.response) {
            (None, _) => Step::Offline,
            (_, Some((_, step))) => step.clone(),
            _ if state.was_removed => Step::Removed,
            (Some(since), None) => Step::Looking {
                since: since.elapsed(),
                takes: self.expected_duration(since.elapsed()),
            },
        };
        let pi = |(node, board): &(NodeId, String)| FoundPi {
            board: board.clone(),
            tail: node.tail(),
        };
        let joining = Joining {
            step,
            pis: state.pis.iter().map(pi).collect(),
            saw_other_key: state.saw_other_key,
        };
        let looking = || message!("joining.node-searching", "This Pi is looking for its bramble.");
        (joining, state.message.clone().unwrap_or_else(looking))
    }

    /// Estimates how long the search takes. It usually ends within seconds, unless an expected node does not respond.
    fn expected_duration(&self, elapsed: Duration) -> Duration {
        let usual = self.timings.lone_founding_delay * 2;
        if elapsed <= usual {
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
    async fn status_page_shows_the_progress_of_joining_a_bramble() {
        let search = Search::new("class-4b", BootstrapTimings::usual(), ScreenMessage::new(None));
        let step = || search.status().0.step;
        let looking = |since, takes| Step::Looking {
            since: Duration::from_secs(since),
            takes: Duration::from_secs(takes),
        };
        search.found(&pi(9));
        assert_eq!(step(), Step::Offline);
        search.set_link_up(true);
        tokio::time::advance(Duration::from_secs(5)).await;
        search.set_link_up(true);
        assert_eq!(step(), looking(5, 10));

        [2, 3, 2].into_iter().for_each(|number| search.found(&pi(number)));
        search.lost(pi(3).node);
        let boards: Vec<_> = search.status().0.pis.into_iter().map(|pi| pi.board).collect();
        assert_eq!(boards, ["Pi 9", "Pi 2"]);
        assert_eq!(step(), looking(5, 10));

        search.waiting(pi(2).node, "7avd-3z0g".to_owned());
        search.unreachable(pi(3).node);
        assert!(matches!(step(), Step::Waiting { .. }) && search.status().1.ends_with("7avd-3z0g"));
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
