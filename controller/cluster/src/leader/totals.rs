//! Counts each function's calls since its first deployment.
//!
//! Gateways report their counters since process start, and `api::leader::totals` merges them so that lost messages and
//! restarts neither drop nor duplicate calls.
//!
//! The state holds a checkpoint, written at most once per [`CHECKPOINT_INTERVAL`]. Newer totals are sent to the nodes,
//! where a new leader can recover them. They are lost only if all those nodes lose power at once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{
    FunctionName, NodeId,
    leader::{
        sync::FunctionCounters,
        totals::{FunctionTotals, Totals},
    },
};

use crate::{
    LeaderAction,
    functions::Function,
    nodes::NodePhase,
    state::{State, action::Action, apply::Change},
    time::Moment,
};

/// The time between checkpoints while there are calls. A commit writes about 8 KB to an SD card, so even a bramble that
/// is never idle writes only about 1 MB a day for this.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(600);

/// The number of nodes that get a copy of the newest totals, in addition to the controllers.
const COPIES: usize = 32;

/// Whether the leader sends `node` a copy of the call totals that are not in the Raft log yet.
pub(super) fn are_sent_to(state: &State, node: NodeId) -> bool {
    let mut up = state
        .nodes()
        .range(..node)
        .filter(|(_, other)| other.phase == NodePhase::Up);
    up.nth(COPIES - 1).is_none() || state.node(node).is_some_and(|node| node.controller)
}

/// The leader's up-to-date call totals for each function.
#[derive(Clone, Debug, Default)]
pub struct LiveTotals {
    functions: BTreeMap<FunctionName, FunctionTotals>,
    checkpointed: Moment,
}

impl LiveTotals {
    /// Continues from the checkpoint in `state`.
    pub fn new(state: &State, now: Moment) -> Self {
        let mut live = Self {
            functions: BTreeMap::new(),
            checkpointed: now,
        };
        for (name, totals) in state.totals() {
            live.join(state, name, totals);
        }
        live
    }

    /// Merges the call totals that a node received from a leader and has sent back.
    pub fn merge(&mut self, state: &State, received: &Totals) {
        for (name, totals) in &received.0 {
            self.join(state, name, totals);
        }
    }

    fn join(&mut self, state: &State, name: &FunctionName, received: &FunctionTotals) {
        if let Some(function) = state.function(name)
            && received.is_since(function.created)
        {
            self.totals_mut(name, function).merge(received);
        }
    }

    /// Merges the call counts that `node` has reported. `incarnation` identifies the node's process.
    pub fn observe(&mut self, state: &State, node: NodeId, incarnation: u64, counters: &[FunctionCounters]) {
        for counted in counters {
            if let Some(function) = state.function(&counted.function)
                && counted.is_since(function.created)
                && counted.ended() > 0
            {
                self.totals_mut(&counted.function, function)
                    .observe(node, incarnation, counted.ended());
            }
        }
    }

    /// Returns the totals of `function`, resetting them if they belong to an earlier function with the same name.
    fn totals_mut(&mut self, name: &FunctionName, function: &Function) -> &mut FunctionTotals {
        let created = Some(function.created);
        let totals = self.functions.entry(name.clone()).or_default();
        if totals.created != created {
            *totals = FunctionTotals {
                created,
                ..FunctionTotals::default()
            };
        }
        totals
    }

    /// Returns the total number of calls to the function `name`. Controllers other than the leader know only the
    /// checkpoint.
    pub fn total(&self, state: &State, name: &FunctionName) -> u64 {
        let Some(function) = state.function(name) else {
            return 0;
        };
        let checkpoint = state.totals().get(name).map(Arc::as_ref);
        let known = self.functions.get(name).into_iter().chain(checkpoint);
        let current = known.filter(|totals| totals.is_since(function.created));
        current.map(FunctionTotals::total).max().unwrap_or(0)
    }

    /// Returns a checkpoint if [`CHECKPOINT_INTERVAL`] has passed and any totals have changed.
    pub fn due(&mut self, state: &State, now: Moment) -> Option<Action> {
        if now.since(self.checkpointed) < CHECKPOINT_INTERVAL {
            return None;
        }
        self.checkpointed = now;
        self.checkpoint(state)
    }

    /// Returns an action that saves the totals that have changed since the last checkpoint in `state`. Use it before a
    /// planned shutdown.
    pub fn checkpoint(&self, state: &State) -> Option<Action> {
        let Totals(totals) = self.unsaved(state);
        (!totals.is_empty()).then_some(Action::Leader(LeaderAction::CheckpointTotals { totals }))
    }

    /// Returns the totals that have changed since the checkpoint in `state`.
    pub fn unsaved(&self, state: &State) -> Totals {
        let is_new = |name: &FunctionName, totals: &FunctionTotals| {
            let function = state.function(name);
            function.is_some_and(|function| totals.is_since(function.created))
                && state.totals().get(name).map(Arc::as_ref) != Some(totals)
        };
        let news = self
            .functions
            .iter()
            .filter(|(name, totals)| is_new(name, totals));
        Totals(
            news.map(|(name, totals)| (name.clone(), totals.clone()))
                .collect(),
        )
    }

    /// Forgets functions that were removed.
    pub(crate) fn forget_removed(&mut self, state: &State) {
        self.functions.retain(|name, _| state.function(name).is_some());
    }
}

impl State {
    /// Invocations of each function, as of the last checkpoint.
    pub fn totals(&self) -> &BTreeMap<FunctionName, Arc<FunctionTotals>> {
        &self.totals
    }
}

impl Change<'_> {
    /// Stores a checkpoint of the call totals, skipping functions that were removed in the meantime.
    pub(crate) fn checkpoint_totals(&mut self, totals: BTreeMap<FunctionName, FunctionTotals>) {
        for (name, totals) in totals {
            if self.state.functions.contains_key(&name) {
                self.state.totals.insert(name, Arc::new(totals));
            }
        }
    }
}
