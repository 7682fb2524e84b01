//! The sync server: receives agents' sync requests, answers them, and turns them into commands.
//!
//! The decisions are made by `cluster::leader::sync`; this module does the waiting. A request is held until there is news for
//! its node, at most [`MAX_WAIT`].

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use api::{
    NodeId,
    sync::{MAX_WAIT, Orders, SyncAnswer, SyncRequest},
};
use cluster::{
    Action, Command, LeaderMemory, Moment, NodeAction, State, leader::sync, nodes::standstill::unheard,
    placement::autoscale,
};
use raft::{Leadership, ProposeError, Raft};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout_at},
};
use tracing::{info, warn};

use crate::{leader::clock::Clock, nodes::standstill::StandstillMonitor};

/// The leader's memory and access to it. Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct SyncServer {
    raft: Raft,
    pub(crate) clock: Clock,
    state: watch::Receiver<Arc<State>>,
    leadership: watch::Receiver<Leadership>,
    memory: Arc<Mutex<LeaderMemory>>,
    /// Notified when the memory changed in a way that a plan may depend on: an invocation waits for a replica.
    pub(crate) wake: Arc<Notify>,
    /// Whether nobody can lead.
    pub(crate) standstill: StandstillMonitor,
}

impl SyncServer {
    pub(crate) fn new(raft: Raft, clock: Clock) -> Self {
        let state = raft.watch();
        let memory = LeaderMemory::new(&state.borrow(), clock.now());
        Self {
            clock,
            state,
            leadership: raft.leadership(),
            raft,
            memory: Arc::new(Mutex::new(memory)),
            wake: Arc::default(),
            standstill: StandstillMonitor::new(clock.now()),
        }
    }

    /// The state as this controller has applied it, now and after every change.
    pub(crate) fn state(&self) -> watch::Receiver<Arc<State>> {
        self.state.clone()
    }

    /// The leader's memory, for a few lines without waiting.
    pub(crate) fn memory(&self) -> MutexGuard<'_, LeaderMemory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How long `node` has been silent: for a leader since its last report, for all others since its last answer, while they ask
    /// around.
    pub(crate) fn silence(&self, node: NodeId, now: Moment) -> Duration {
        let leads = self.leadership.borrow().is_me;
        match leads {
            true => self.memory().liveness.silence(node, now),
            false => self.standstill.silence(node, now),
        }
    }

    /// The nodes that are up in `state`, and silent. A controller that follows another knows that only of the leader before.
    pub(crate) fn silent(&self, state: &State) -> BTreeSet<NodeId> {
        let (leads, now) = (self.leadership.borrow().is_me, self.clock.now());
        // A new leader gives every node a fresh timeout, but knows since when the one before it has been silent.
        let before = self.standstill.followed();
        let before = before.filter(|(node, _)| leads && self.memory().reports.vitals(*node).is_none());
        let silence = |node| match before {
            Some((leader, heard)) if leader == node => now.since(heard),
            _ => self.silence(node, now),
        };
        match leads || self.standstill.is_on() {
            true => unheard(state, silence),
            false => self.standstill.lost_leader(now).into_iter().collect(),
        }
    }

    /// Resets the memory after an election.
    pub(crate) fn clear(&self) {
        self.memory().renew(&self.state.borrow(), self.clock.now());
    }

    /// Takes an agent's report and answers when there is news for it.
    pub(crate) async fn sync(&self, from: NodeId, request: SyncRequest) -> SyncAnswer {
        let deadline = Instant::now() + MAX_WAIT;
        let mut state = self.state.clone();
        if !self.leadership.borrow().is_me {
            return self.not_leader();
        }
        let seen = state.borrow_and_update().clone();
        // Nodes are admitted when they join, and then get a certificate; only the founder never joined.
        if seen.node(from).is_none() && from != self.raft.id() {
            return SyncAnswer::NotAdmitted;
        }
        let received = sync::receive(&seen, &mut self.memory(), from, &request, self.clock.now());
        let Ok(actions) = received else {
            return SyncAnswer::NotAdmitted;
        };
        if request.counters.iter().any(|counters| counters.waiting > 0) {
            self.wake.notify_one();
        }
        // Release the state: an `Arc` held while a command is applied costs a copy of it.
        drop(seen);
        for mut action in actions {
            if let Action::Node(NodeAction::AdmitNode { id, controller, .. }) = &mut action {
                *controller = *id == self.raft.id();
            }
            self.propose(action).await;
        }
        loop {
            let seen = state.borrow_and_update().clone();
            if seen.is_removed(from) {
                return SyncAnswer::NotAdmitted;
            }
            if let Some(mut orders) = sync::answer(&seen, from, &request) {
                self.add_leaders_knowledge(&mut orders, &seen, from);
                return SyncAnswer::Orders(orders);
            }
            match timeout_at(deadline, state.changed()).await {
                Ok(Ok(())) => {}
                // No news, or this controller stops: answer with the present orders.
                Ok(Err(_)) | Err(_) => break,
            }
        }
        if !self.leadership.borrow().is_me {
            return self.not_leader();
        }
        let seen = state.borrow().clone();
        let Some(mut orders) = sync::orders_now(&seen, from, &request) else {
            return SyncAnswer::NotAdmitted;
        };
        self.add_leaders_knowledge(&mut orders, &seen, from);
        SyncAnswer::Orders(orders)
    }

    /// Adds what only the leader knows.
    fn add_leaders_knowledge(&self, orders: &mut Orders, state: &State, to: NodeId) {
        self.memory()
            .complete(orders, state, to, self.clock.lights(state));
    }

    fn not_leader(&self) -> SyncAnswer {
        let state = self.state.borrow();
        let leader = self.leadership.borrow().leader;
        let leader = leader.and_then(|id| Some((id, state.node(id)?.facts.address)));
        SyncAnswer::NotLeader { leader }
    }

    /// Proposes a decision of the bramble itself, unless nobody follows. A refusal is no error: the state has changed, and the next
    /// pass decides again.
    pub(crate) async fn propose(&self, action: Action) {
        let decision = autoscale::decision(&self.state.borrow(), &action);
        let command = Command::by_bramble(self.clock.wall(), action);
        let what = command.to_string();
        let proposed = tokio::select! {
            biased;
            // Who waits would hear no reports meanwhile.
            () = self.standstill.begun() => return,
            proposed = self.raft.propose(command) => proposed,
        };
        match proposed {
            Ok(outcome) => match outcome.into_result() {
                Ok(_) => {
                    info!(%what, "applied");
                    if let Some(decision) = decision {
                        *self.memory().decisions.entry(decision).or_default() += 1;
                    }
                }
                Err(refusal) => info!(%what, %refusal, "refused"),
            },
            Err(ProposeError::NoLeader) => {}
            Err(error) => warn!(%what, error = &error as &dyn std::error::Error, "failed to propose"),
        }
    }
}
