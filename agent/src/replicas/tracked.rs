//! The agent's record of one replica, and the effect of steps and listings on it.

use std::{net::SocketAddr, time::Duration};

use api::{Memory, Message, leader::sync::Phase, memory::Residence};

use super::{
    entries::{Demand, Profile},
    history::{History, backoff},
    plan::{Actual, Now, SCHEDULED_RUN, Step},
    runs::RunCounts,
    state::Stop,
    trial::Trial,
};
use crate::{
    engine::{ObservedReplica, State},
    folders::FunctionVersion,
    memory::Claim,
};

#[derive(Clone, Debug, Default)]
pub(super) struct TrackedReplica {
    pub(super) actual: Actual,
    pub(super) history: History,
    pub(super) runs: RunCounts,
    pub(super) trial: Trial,
    /// When its residence last changed.
    pub(super) since: Now,
    pub(super) claim: Claim,
    pub(super) profile: Profile,
    pub(super) demand: Demand,
    pub(super) loaded_at: Option<Now>,
    pub(super) measured: Option<Memory>,
    /// The recent peak that this node has measured for its version.
    pub(super) peak: Option<Memory>,
    /// The most that its version has used in the last minutes, if this node has measured it for that long.
    pub(super) recent_peak: Option<Memory>,
    /// Whether the gateway is holding back the replica's calls.
    pub(super) is_held: bool,
    pub(super) has_outdated_runtime: bool,
    /// When the current run was found, if it began before the agent did.
    pub(super) adopted_at: Option<Now>,
    unload_retry_at: Now,
    /// Whether a freeze has failed. Nothing waits for one, so it is not tried again until the replica or engine restarts.
    pub(super) cannot_freeze: bool,
    /// The number of consecutive failures to resume or unload the replica. They are not the function's fault.
    setbacks: u32,
}

impl TrackedReplica {
    /// Returns the version that the engine has listed for the replica.
    pub(super) fn owner(&self) -> Option<FunctionVersion> {
        self.actual.seen.as_ref().map(|seen| FunctionVersion {
            function: seen.function.clone(),
            version: seen.version,
        })
    }

    /// Records the replica's entry in a listing. `after_gap` is true for the first one since the agent or engine started.
    pub(super) fn observe(&mut self, observed: Option<ObservedReplica>, after_gap: bool, now: Now) {
        // An exit is expected during an unload.
        if self.state().is_evicting() {
            return;
        }
        if self.state().awaits_listing() {
            self.actual.state.settle();
        }
        self.cannot_freeze &= !after_gap;
        if after_gap && let Some(seen) = &observed {
            match seen.state {
                State::Running { .. } if !self.residence().holds_memory() => self.adopted_at = Some(now),
                State::Frozen { .. } => self.actual.retry_at = Now::ZERO,
                _ => {}
            }
        }
        self.history
            .observe(&mut self.actual, observed.as_ref(), after_gap, now);
        self.actual.seen = observed;
        // Replicas that were running before this agent started may be in any gateway's routes.
        self.actual.routable |= after_gap && self.actual.address().is_some();
    }

    /// Records that `step` has begun, and returns it.
    pub(super) fn begin(&mut self, step: Step, now: Now) -> Step {
        if let Step::Start { desired, .. } = &step {
            let probe_delay = Duration::from_millis(desired.spec.readiness().initial_delay_ms);
            self.history.record_start(&mut self.actual, probe_delay, now);
            self.loaded_at = Some(now);
            self.measured = None;
            self.adopted_at = None;
            self.cannot_freeze = false;
            self.has_outdated_runtime = false;
        }
        self.enter_step(&step, Stop::Running { is_retired: false }, now);
        step
    }

    /// Records that `step` has begun to unload this idle replica, and returns it.
    pub(super) fn begin_unload(&mut self, step: Step, now: Now) -> Step {
        if self.residence() == Residence::Loading {
            self.history.record_cancelled_start();
        } else {
            self.history.record_unload(&mut self.actual, now);
        }
        self.enter_step(&step, Stop::Evicting, now);
        step
    }

    /// Records the result of `step`. If that leaves no doubt about the replica's state, nothing waits for a listing.
    pub(super) fn finish(&mut self, step: &Step, result: Result<(), Message>, now: Now) {
        let was_unloading = self.state().is_evicting();
        self.actual.state.await_listing();
        if matches!(step, Step::Start { .. }) && result.is_ok() {
            self.trial.record_start();
        }
        match (step, result) {
            (Step::Freeze { .. }, Ok(())) => self.actual.set_frozen(true),
            (Step::Freeze { .. }, Err(_)) => self.cannot_freeze = true,
            (Step::Thaw { .. }, Ok(())) => {
                self.actual.set_frozen(false);
                self.setbacks = 0;
            }
            (Step::Thaw { .. }, Err(_)) => self.actual.retry_at = self.record_setback(now),
            (Step::Stop { .. }, Ok(())) if was_unloading && self.claim != Claim::Leaving => {
                self.actual.seen = None;
                self.actual.state.settle();
                self.setbacks = 0;
            }
            (_, Err(_)) if was_unloading => self.unload_retry_at = self.record_setback(now),
            (_, result) => {
                self.setbacks = 0;
                self.history.finish_step(&mut self.actual, step, result, now);
            }
        }
        self.advance(now);
    }

    /// Returns the time of the next attempt.
    fn record_setback(&mut self, now: Now) -> Now {
        self.setbacks = self.setbacks.saturating_add(1);
        now + backoff(self.setbacks)
    }

    fn implied_limit(&self) -> Option<Duration> {
        self.actual.seen.as_ref()?.implied_limit
    }

    /// Returns the time limit of a call, if it is known.
    pub(super) fn time_limit(&self) -> Option<Duration> {
        self.profile.time_limit.or(self.implied_limit())
    }

    /// Returns [`api::leader::sync::ReplicaReport::limit_s`].
    pub(super) fn limit_to_report(&self, phase: Phase) -> Option<u32> {
        let limit = match phase {
            Phase::Ready => self.implied_limit(),
            Phase::Starting if self.history.is_stalled() => self.time_limit(),
            _ => None,
        };
        u32::try_from(limit?.as_secs()).ok()
    }

    /// Returns the time until which the replica counts as busy without a known call. It may have failed to unload, or
    /// still be running a handler that began before the agent did.
    pub(super) fn busy_until(&self) -> Now {
        let handlers_end = self
            .adopted_at
            .zip(self.actual.seen.as_ref())
            .map(|(at, seen)| at + self.time_limit().unwrap_or(seen.grace).min(seen.grace));
        let run_ends = self.adopted_at.filter(|_| self.profile.has_long_runs);
        let handlers_end = handlers_end.max(run_ends.map(|at| at + SCHEDULED_RUN));
        self.unload_retry_at.max(handlers_end.unwrap_or_default())
    }

    /// Whether the gateway should accept calls for the replica. Once it stops, waiting calls ask for another replica.
    pub(super) fn takes_calls(&self) -> bool {
        let is_stopping = self.actual.unwanted_since.is_some() && self.residence() == Residence::Unloading;
        let will_load = self.actual.unwanted_since.is_none() && self.history.is_presumed_ready();
        will_load || !is_stopping && self.address().is_some()
    }

    /// Whether the replica should respond to probes.
    pub(super) fn is_probed(&self) -> bool {
        self.actual.is_running() && !matches!(self.residence(), Residence::Frozen | Residence::Unloading)
    }

    /// Returns the address for calls. A replica that was unloaded has none until it responds again.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        if self.state().is_retired() || self.history.is_presumed_ready() {
            return None;
        }
        self.actual.address()
    }
}
