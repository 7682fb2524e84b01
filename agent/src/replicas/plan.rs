//! The desired and the actual state of a replica, and the rules for stopping one that differs from its order.
//!
//! The rules are pure, with time passed in. [`crate::memory`] decides when the desired replicas run.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use api::{
    Generation, ReplicaId,
    leader::sync::DesiredReplica,
    queue::runs::{DEFAULT_LIMIT, LIMIT_GRACE},
};

use super::state::ReplicaState;
pub use crate::engine::Step;
use crate::engine::{ObservedReplica, State};

/// The time since the agent started. It is monotonic, because a Pi's clock jumps when it is set.
pub type Now = Duration;

/// How long an unwanted replica keeps serving, so that every gateway has time to stop routing to it. Gateways get new
/// routes through sync requests, which stay open for at most a second.
pub const ROUTES_SETTLE: Duration = Duration::from_millis(1500);

/// The time limit for an unresponsive replica to exit. Such a replica needs no time to finish calls.
pub const UNRESPONSIVE_GRACE: Duration = Duration::from_secs(10);

/// How long a scheduled run may keep a replica busy, unless the function's own time limit is longer.
pub(super) const SCHEDULED_RUN: Duration = DEFAULT_LIMIT.saturating_add(LIMIT_GRACE);

/// The replicas that this node was ordered to run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DesiredSet {
    /// The generation of the leader's orders that contained this set.
    pub generation: Generation,
    /// Every replica that this node should run.
    pub replicas: BTreeMap<ReplicaId, DesiredReplica>,
}

/// The actual state of one replica, from the engine's last listing and the agent's own records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actual {
    /// The replica's entry in the engine's listing, if it has one.
    pub seen: Option<ObservedReplica>,
    pub(super) state: ReplicaState,
    /// No step is tried before this time.
    pub retry_at: Now,
    /// When the replica was first missing from the leader's orders.
    pub unwanted_since: Option<Now>,
    /// Whether a gateway may still send invocations to the replica.
    pub routable: bool,
    /// The number of invocations in flight.
    pub in_flight: u32,
    /// Whether one of them is a scheduled run.
    pub has_scheduled_run: bool,
    /// Whether the replica must be restarted because it stopped responding.
    pub must_restart: bool,
}

impl DesiredSet {
    /// Returns the step that starts `replica`, if it is desired.
    pub(super) fn start(&self, replica: ReplicaId, allows_init: bool) -> Option<Step> {
        Some(Step::Start {
            replica,
            desired: Box::new(self.replicas.get(&replica)?.clone()),
            generation: self.generation,
            allows_init,
        })
    }
}

impl Actual {
    pub(super) fn listed(&self) -> Option<&State> {
        self.seen.as_ref().map(|seen| &seen.state)
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.listed(), Some(State::Running { .. }))
    }

    pub(super) fn is_frozen(&self) -> bool {
        matches!(self.listed(), Some(State::Frozen { .. }))
    }

    /// Returns the address of the replica's process, if it has one.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        match self.listed()? {
            State::Running { address } | State::Frozen { address } => Some(*address),
            State::Created | State::Unloaded | State::Exited(_) => None,
        }
    }

    pub(super) fn set_frozen(&mut self, is_frozen: bool) {
        if let Some(address) = self.address()
            && let Some(seen) = &mut self.seen
        {
            seen.state = if is_frozen {
                State::Frozen { address }
            } else {
                State::Running { address }
            };
        }
    }
}

/// Returns the step that stops `replica`, if one is due.
pub(super) fn stop(
    replica: ReplicaId,
    desired: Option<&DesiredReplica>,
    actual: &Actual,
    now: Now,
) -> Option<Step> {
    let stop_within = |grace| Some(Step::Stop { replica, grace });
    // Cancels a start that is no longer wanted, even while its image is being pulled.
    if actual.state.progress().is_some() && desired.is_none() {
        return stop_within(Duration::ZERO);
    }
    if actual.state.has_step() || now < actual.retry_at {
        return None;
    }
    let seen = actual.seen.as_ref()?;
    match desired {
        Some(desired) if !seen.matches(desired) => stop_within(seen.grace),
        Some(_) if actual.must_restart && actual.is_running() => {
            stop_within(UNRESPONSIVE_GRACE.min(seen.grace))
        }
        Some(_) => None,
        None if !matches!(seen.state, State::Running { .. } | State::Frozen { .. }) => {
            stop_within(seen.grace)
        }
        None => (now >= drained_at(actual, seen.grace, now)).then_some(Step::Stop {
            replica,
            grace: seen.grace,
        }),
    }
}

/// Returns the time at which a running but unwanted replica may be stopped.
pub(crate) fn drained_at(actual: &Actual, grace: Duration, now: Now) -> Now {
    let since = actual.unwanted_since.unwrap_or(now);
    if !actual.routable {
        since
    } else if actual.in_flight == 0 {
        since + ROUTES_SETTLE
    } else if actual.has_scheduled_run {
        since + grace.max(ROUTES_SETTLE + SCHEDULED_RUN)
    } else {
        since + grace.max(ROUTES_SETTLE)
    }
}
