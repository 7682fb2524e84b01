//! Spares the leader during a flood of calls. A node then has news all the time, and replacing a long request for each
//! piece would make a slow leader slower still.

use std::time::Duration;

use api::{
    leader::sync::{BRIEF_WAIT, SyncRequest},
    memory::tuning::PLACEMENTS_IN_FLOOD,
};

/// The time that an overloaded leader gets for each function in a request.
const TIME_PER_FUNCTION: Duration = Duration::from_micros(500);

/// Returns how long `request` must stay open before it is replaced, or `None` if it shows no flood.
pub(super) fn patience(request: &SyncRequest) -> Option<Duration> {
    let waiting = request
        .counters
        .iter()
        .filter(|counters| counters.waiting > 0)
        .count();
    let blocked = request.memory.as_ref().map_or(0, |memory| memory.blocked.len());
    let functions = u32::try_from(request.counters.len()).unwrap_or(u32::MAX);
    // Some of the functions that a gateway may ask for have always just been served.
    (waiting + blocked > PLACEMENTS_IN_FLOOD / 2).then(|| (TIME_PER_FUNCTION * functions).min(BRIEF_WAIT))
}
