//! Moves a replica to its next [`ReplicaState`].
//!
//! A step causes a transition when it begins. The other transitions follow from calls, probes and listings.

use api::{Message, memory::Residence};

use super::{
    plan::{Now, Step},
    state::{ReplicaState, Start, Stop},
    tracked::TrackedReplica,
};
use crate::memory::{Claim, Need};

impl TrackedReplica {
    pub(super) fn state(&self) -> &ReplicaState {
        &self.actual.state
    }

    pub(super) fn residence(&self) -> Residence {
        self.state().residence()
    }

    fn enter(&mut self, state: ReplicaState, now: Now) {
        if state.residence() != self.residence() {
            self.since = now;
        }
        self.is_held &= state.residence() == Residence::Frozen;
        self.actual.state = state;
    }

    /// Makes the transition that the beginning of `step` causes. `stop` applies if the step ends the replica's process.
    pub(super) fn enter_step(&mut self, step: &Step, stop: Stop, now: Now) {
        let next = match step {
            Step::Start { .. } => ReplicaState::Loading(Start::Running(Message::default())),
            Step::Freeze { .. } => ReplicaState::Freezing,
            Step::Thaw { .. } => ReplicaState::Thawing,
            Step::Stop { .. } | Step::Unload { .. } if self.residence().holds_memory() => {
                ReplicaState::Unloading(stop)
            }
            Step::Stop { .. } | Step::Unload { .. } => ReplicaState::Clearing(stop),
        };
        self.enter(next, now);
    }

    /// Makes the transition that the latest facts call for, if any.
    pub(super) fn advance(&mut self, now: Now) {
        self.blame_code_for_exit(now);
        self.update_demand(now);
        let next = match self.state() {
            state if !state.has_step() && self.actual.address().is_some() => self.state_with_process(now),
            state if !state.has_step() => self.state_without_process(now),
            ReplicaState::Loading(start) if self.history.is_ready() => ReplicaState::Working(start.clone()),
            _ => {
                self.is_held &= self.residence() == Residence::Frozen;
                return;
            }
        };
        self.enter(next, now);
    }

    fn state_with_process(&self, now: Now) -> ReplicaState {
        if self.actual.is_frozen() && self.history.is_ready() {
            ReplicaState::Frozen
        } else if self.history.is_starting(now) && now >= self.busy_until() {
            ReplicaState::Loading(Start::Done)
        } else if self.need() == Need::Call || self.is_trying_code() || now < self.busy_until() {
            ReplicaState::Working(Start::Done)
        } else {
            ReplicaState::Idle
        }
    }

    fn state_without_process(&self, now: Now) -> ReplicaState {
        let is_needed =
            self.need() == Need::Call || self.must_try_code() || !self.history.is_presumed_ready();
        match self.claim {
            // A reservation outlasts a crash, so the restart does not queue.
            Claim::Reserved if self.residence().holds_memory() => ReplicaState::Loading(Start::Done),
            Claim::Reserved => ReplicaState::Waiting,
            Claim::Cached if is_needed && now >= self.actual.retry_at => ReplicaState::Waiting,
            Claim::Cached | Claim::Leaving => ReplicaState::Unloaded,
        }
    }
}
