//! Notices a standstill, and asks around meanwhile which nodes are there: their agents report to a leader only.
//!
//! Not here: when nobody leads for too long, and the words for it (`cluster::nodes::standstill`); what is answered then (`http::standstill`).

pub(crate) mod http;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use api::{NodeId, sync::SILENCE};
use cluster::{
    Moment,
    nodes::standstill::{Standstill, StandstillWatch, UNHEARD, missed},
};
use futures_util::future::join_all;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use transport::Peer;

use crate::Controller;

/// Time between two looks.
const LOOK: Duration = Duration::from_millis(250);

/// Silence of the leader after which the other nodes are asked: before a standstill is noticed, and after most elections.
const ASK_AFTER: Duration = Duration::from_secs(2);

/// Time between the last answer and the next question. With the time that an answer may take, less than [`UNHEARD`].
const ASK_EVERY: Duration = Duration::from_millis(500);

/// A leader that hands over leaves a shorter gap than this.
const HANDOVER: Duration = Duration::from_millis(500);

/// A standstill as this controller sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Noticed {
    /// Since when nobody leads.
    pub(crate) since: Moment,
    pub(crate) standstill: Standstill,
}

impl Noticed {
    /// How old that is which this controller knows, at `now`. A leader is counted on for a while after its last sign.
    pub(crate) fn age(&self, now: Moment) -> Duration {
        now.since(self.since) + UNHEARD
    }
}

/// Whether there is a standstill. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct StandstillMonitor(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    noticed: watch::Sender<Option<Noticed>>,
    /// When the leader last sent something to this controller, or this one led.
    leader_heard: Mutex<Moment>,
    /// The last other node that led, and when it last sent something.
    followed: Mutex<Option<(NodeId, Moment)>>,
    /// The same of the one before it, if that fell silent instead of handing over.
    lost: Mutex<Option<(NodeId, Moment)>>,
    /// When each node answered last while this controller asked around.
    answered: Mutex<BTreeMap<NodeId, Moment>>,
}

impl StandstillMonitor {
    /// For a controller that begins at `now`.
    pub(crate) fn new(now: Moment) -> Self {
        Self(Arc::new(Inner {
            noticed: watch::Sender::default(),
            leader_heard: Mutex::new(now),
            followed: Mutex::default(),
            lost: Mutex::default(),
            answered: Mutex::default(),
        }))
    }

    /// The present standstill, now and at each change.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<Noticed>> {
        self.0.noticed.subscribe()
    }

    /// The present standstill.
    pub(crate) fn noticed(&self) -> Option<Noticed> {
        self.0.noticed.borrow().clone()
    }

    /// Whether there is one.
    pub(crate) fn is_on(&self) -> bool {
        self.0.noticed.borrow().is_some()
    }

    /// Returns once there is one.
    pub(crate) async fn begun(&self) {
        // Fails only when the controller ends.
        _ = self.watch().wait_for(Option::is_some).await;
    }

    /// Notes that somebody leads: the leader sent something, or is this controller.
    pub(crate) fn heard_leader(&self, now: Moment) {
        *self.0.leader_heard.lock().unwrap_or_else(PoisonError::into_inner) = now;
    }

    /// Notes that another node, which leads, sent something.
    pub(crate) fn follows(&self, leader: NodeId, now: Moment) {
        self.heard_leader(now);
        let mut followed = self.0.followed.lock().unwrap_or_else(PoisonError::into_inner);
        let before = followed.replace((leader, now));
        if before.is_some_and(|(node, heard)| node != leader && now.since(heard) > HANDOVER) {
            *self.0.lost.lock().unwrap_or_else(PoisonError::into_inner) = before;
        }
    }

    /// The leader that fell silent, from when people have to see that until its successor has decided on it.
    pub(crate) fn lost_leader(&self, now: Moment) -> Option<NodeId> {
        let (node, heard) = (*self.0.lost.lock().unwrap_or_else(PoisonError::into_inner))?;
        (UNHEARD..UNHEARD + SILENCE)
            .contains(&now.since(heard))
            .then_some(node)
    }

    /// The last other node that led, and when this controller last heard it do so.
    pub(crate) fn followed(&self) -> Option<(NodeId, Moment)> {
        *self.0.followed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_answer(&self, node: NodeId, now: Moment) {
        let mut answered = self.0.answered.lock().unwrap_or_else(PoisonError::into_inner);
        answered.insert(node, now);
    }

    /// How long `node` has not answered; only of use while this controller asks around.
    pub(crate) fn silence(&self, node: NodeId, now: Moment) -> Duration {
        let answered = self.0.answered.lock().unwrap_or_else(PoisonError::into_inner);
        now.since(answered.get(&node).copied().unwrap_or_default())
    }

    /// How long nobody has led, as far as this controller heard.
    pub(crate) fn leader_silence(&self, now: Moment) -> Duration {
        now.since(*self.0.leader_heard.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Controller {
    /// Why nothing can be changed, in words, while nobody can lead.
    pub fn standstill(&self) -> Option<String> {
        let noticed = self.sync_server.standstill.noticed();
        noticed.map(|noticed| noticed.standstill.to_string())
    }

    /// Whether somebody leads, as far as this controller can tell.
    fn is_led(&self, now: Moment) -> bool {
        let monitor = &self.sync_server.standstill;
        let leads = self.raft.leadership().borrow().is_me;
        if leads {
            let is_followed = self.raft.has_majority();
            if is_followed {
                monitor.heard_leader(now);
            }
            return is_followed;
        }
        monitor.leader_silence(now) < UNHEARD
    }

    fn look(&self, watch: &mut StandstillWatch) -> Option<Noticed> {
        let now = self.clock.now();
        if self.is_led(now) {
            watch.look(true, false, now);
            return None;
        }
        let (members, state) = (self.raft.members(), self.state());
        if members.voters.is_empty() {
            // This controller is new, and waits for its first message.
            return None;
        }
        let is_silent = |id: &NodeId| self.sync_server.silence(*id, now) >= UNHEARD;
        let (missed, too_few) = missed(&members, is_silent);
        let since = watch.look(false, too_few, now)?;
        let mut names: Vec<String> = missed.into_iter().map(|id| state.node_name(id)).collect();
        names.sort();
        Some(Noticed {
            since,
            standstill: Standstill::new(too_few, names, now.since(since)),
        })
    }
}

/// Looks for a standstill until `stop`.
pub(crate) async fn run(controller: &Controller, stop: &CancellationToken) {
    let server = &controller.sync_server;
    let mut watch = StandstillWatch::new(controller.clock.now());
    while stop.run_until_cancelled(sleep(LOOK)).await.is_some() {
        let noticed = controller.look(&mut watch);
        server.memory().standstill = noticed.is_some();
        server.standstill.0.noticed.send_if_modified(|last| {
            if last.is_some() != noticed.is_some() {
                match &noticed {
                    Some(noticed) => warn!("{}", noticed.standstill),
                    None => info!("the bramble can be changed again"),
                }
            }
            let is_news = *last != noticed;
            *last = noticed;
            is_news
        });
    }
}

/// Asks all nodes whether they are there, while this controller hears no leader; until `stop`.
pub(crate) async fn ask_around(controller: &Controller, stop: &CancellationToken) {
    let server = &controller.sync_server;
    while stop.run_until_cancelled(sleep(ASK_EVERY)).await.is_some() {
        let (now, leads) = (
            controller.clock.now(),
            controller.raft.leadership().borrow().is_me,
        );
        if leads || server.standstill.leader_silence(now) < ASK_AFTER {
            continue;
        }
        server.standstill.record_answer(controller.id, now);
        let ask = |peer: Peer| async move {
            if controller.bulk.is_there(peer).await {
                server.standstill.record_answer(peer.id, controller.clock.now());
            }
        };
        let asked = join_all(controller.other_nodes(|_| true).into_iter().map(ask));
        _ = stop.run_until_cancelled(asked).await;
    }
}
