//! The gateway's part of the memory policy, as pure functions that the simulation also drives.

use std::time::Duration;

use api::memory::{Obstacle, tuning::PATIENCE};

use crate::count::activity::Activity;

/// Returns the depth of a call. `caller` is the local replica that it comes from, if any.
pub fn call_depth(caller: Option<&Activity>) -> u8 {
    match caller {
        Some(caller) if caller.in_flight > 0 => caller.depth.saturating_add(1),
        _ => 0,
    }
}

/// Returns how long a call may wait for a load. The real cause must be reported before the gateway's `timeout`, and
/// before the calling function runs out of time.
pub fn load_limit(timeout: Duration, caller_left: Option<Duration>) -> Duration {
    let own = timeout - timeout / 10;
    caller_left.map_or(own, |left| own.min(left - PATIENCE.min(left / 4)))
}

/// A call that is waiting for a replica to load.
#[derive(Clone, Copy, Debug, Default)]
pub struct WaitingCall {
    /// The result of [`call_depth`].
    pub depth: u8,
    /// The reason why the replica is not running.
    pub obstacle: Obstacle,
    /// The time since the call reached this replica.
    pub waited: Duration,
    /// The part of its [`load_limit`] that the call had left at that point.
    pub limit: Duration,
    /// Whether the replica has left the route, which now lists another.
    pub is_replaced: bool,
    /// Whether the route lists a replica that the call has not waited for yet.
    pub has_untried: bool,
}

/// The next step of a [`WaitingCall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Move {
    /// Keep waiting.
    Stay,
    /// Go to another replica, preferably an untried one.
    Leave,
    /// Report the obstacle to the client.
    Fail,
}

/// Decides the next step of `call`. It tries each replica once and stays with the last, which the leader replaces as
/// soon as any node has room.
pub fn next_move(call: &WaitingCall) -> Move {
    let patience = match call.obstacle {
        Obstacle::Starts => call.limit / 2,
        Obstacle::Memory => PATIENCE.min(call.limit / 2),
        Obstacle::Callers | Obstacle::Engine => Duration::ZERO,
    };
    if call.is_replaced || call.has_untried && call.waited >= patience {
        Move::Leave
    } else if call.waited >= call.limit || call.obstacle == Obstacle::Callers && call.depth > 0 {
        Move::Fail
    } else {
        Move::Stay
    }
}

/// A call whose client left before the end of the response.
#[derive(Clone, Copy, Debug, Default)]
pub struct AbandonedCall {
    /// The time since the client left.
    pub elapsed: Duration,
    /// The function's time limit.
    pub time_limit: Duration,
    /// The number of running handlers, if the replica reports it.
    pub reported: Option<u32>,
    /// Whether the replica has left the route.
    pub is_draining: bool,
}

/// Whether `call` still keeps its replica busy. A guess does not delay an update, because a draining replica has a
/// grace period in which to finish its work.
pub fn is_still_running(call: &AbandonedCall) -> bool {
    call.elapsed < call.time_limit && call.reported.map_or(!call.is_draining, |handlers| handlers > 0)
}
