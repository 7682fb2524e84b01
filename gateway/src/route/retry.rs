//! The retry policy for one call, as a pure state machine.
//!
//! ```text
//! next ──► Attempt ──► failed ──► Retry, or GiveUp
//!   └────► Wait ─────► routes_loaded
//! ```
//!
//! [`Retry`] only makes decisions. `router` chooses the replicas, sends the request and does the waiting.

use std::time::Duration;

use api::ReplicaId;
use tokio::time::Instant;

/// The number of refusals after which a call waits for new routes.
const MAX_REFUSALS: u32 = 2;

/// The retry state of one call.
#[derive(Debug, Default)]
pub(crate) struct Retry {
    /// The replica to skip in the next attempt.
    skip: Option<ReplicaId>,
    refusals: u32,
    /// Whether the call has subscribed to route changes.
    is_subscribed: bool,
    /// The deadline for retrying replicas that other gateways keep busy.
    busy_until: Option<Instant>,
    /// Whether the last attempt found its replica busy or unable to load.
    was_busy: bool,
}

/// The next step of a call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Next<T> {
    /// Send the request to this replica. If that fails, call [`Retry::failed`].
    Attempt(T),
    /// Wait, load the routes again and call [`Retry::routes_loaded`].
    Wait(Wait),
}

/// The event that a call waits for before it loads the routes again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Reload the routes without waiting.
    Nothing,
    /// Wait until the function's concurrency limit lets this call run.
    Turn,
    /// Subscribe to route changes without waiting yet. Reloading the routes between subscribing and waiting ensures
    /// that no change is missed.
    Subscribe { was_refused: bool },
    /// Wait for a replica to become ready, because the function has none.
    Replica,
    /// Wait for new routes or for a short delay, because the replicas refused the call.
    AfterRefusal,
}

/// The reason why an attempt failed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Failure {
    /// The replica did not receive the request.
    Refused,
    /// The connection broke, so the replica may have processed the request.
    Broken,
    /// The call stopped waiting for the replica to load, because there is another.
    Moved,
    /// The replica's own limiter responded with status 429.
    Throttled,
    /// The replica's node reported at `now` that the replica is at its limit. The call may wait for `limit` in total.
    Busy { now: Instant, limit: Duration },
}

/// The circumstances of a failed attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub(crate) replica: ReplicaId,
    /// The number of replicas in the function's route.
    pub(crate) replicas: usize,
    /// Whether the request body is short enough to be sent again.
    pub(crate) is_short: bool,
    /// Whether the request may safely be processed twice.
    pub(crate) is_repeatable: bool,
}

/// The decision after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Continue with [`Retry::next`].
    Retry,
    /// Report the failure to the client.
    GiveUp,
}

impl Retry {
    /// Decides the next step. `choose` receives the replica to skip, and returns a different replica if there is one.
    pub(crate) fn next<T>(
        &mut self,
        has_turn: bool,
        choose: impl FnOnce(Option<ReplicaId>) -> Option<T>,
    ) -> Next<T> {
        if std::mem::take(&mut self.was_busy) {
            return Next::Wait(Wait::Nothing);
        }
        if !has_turn {
            return Next::Wait(Wait::Turn);
        }
        if self.refusals < MAX_REFUSALS
            && let Some(replica) = choose(self.skip)
        {
            return Next::Attempt(replica);
        }
        let was_refused = self.refusals > 0;
        if !std::mem::replace(&mut self.is_subscribed, true) {
            return Next::Wait(Wait::Subscribe { was_refused });
        }
        // After the wait, the call gets at least one more attempt, at any replica.
        self.skip = None;
        self.refusals = self.refusals.min(MAX_REFUSALS - 1);
        Next::Wait(if was_refused {
            Wait::AfterRefusal
        } else {
            Wait::Replica
        })
    }

    /// Records that the routes were loaded again, and now list this many `replicas`.
    pub(crate) fn routes_loaded(&mut self, replicas: usize) {
        match (self.refusals, replicas) {
            // Stop skipping the replica, because it was merely busy and is now the only one.
            (0, 1) => self.skip = None,
            // The leader has noticed the failure too, so the call now waits for a new replica like any other call.
            (1.., 0) => (self.refusals, self.is_subscribed) = (0, false),
            _ => {}
        }
    }

    /// Records a failed attempt, and decides whether to retry.
    pub(crate) fn failed(&mut self, failure: Failure, attempt: Attempt) -> Verdict {
        let (is_first, has_others) = (self.refusals == 0, attempt.replicas > 1);
        let may_retry = match failure {
            Failure::Refused | Failure::Moved => true,
            Failure::Broken => is_first && attempt.is_repeatable,
            Failure::Throttled => is_first && has_others && attempt.is_short,
            Failure::Busy { now, limit } => {
                now < *self.busy_until.get_or_insert(now + limit) && attempt.is_short
            }
        };
        if !may_retry {
            return Verdict::GiveUp;
        }
        if matches!(failure, Failure::Moved) {
            self.skip = None;
            self.was_busy = true;
        } else if matches!(failure, Failure::Busy { .. }) {
            self.skip = has_others.then_some(attempt.replica);
            self.was_busy = true;
        } else {
            self.skip = Some(attempt.replica);
            self.refusals += 1;
        }
        Verdict::Retry
    }
}

#[cfg(test)]
mod tests;
