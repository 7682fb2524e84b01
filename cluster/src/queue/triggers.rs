//! Finds the functions whose schedules are due.
//!
//! Runs that were missed without a leader or power are skipped, unless the annotation `bramble.missed-runs` is `once`.

mod preview;
mod status;
#[cfg(test)]
mod tests;

use std::time::Duration;

use api::{FunctionName, Timestamp, queue::schedule::MISSED_RUNS};

use crate::{functions::Function, state::State, time::CLOCK_IS_SET_FROM};
pub use preview::preview;
pub use status::{Clock, Memory, trigger};

/// The maximum delay of a run. A new leader is elected within seconds.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// For times of day, how far the clock must be behind the last run to be treated as set back. After a power cut it may
/// be a few minutes slow, which must not cause a second run.
const SET_BACK_THRESHOLD: Duration = Duration::from_secs(24 * 3600);

impl State {
    /// Whether the state has trigger data that controllers before 0.7 would lose.
    pub(crate) fn has_new_triggers(&self) -> bool {
        let mut functions = self.functions.values();
        self.mqtt.is_some() || functions.any(|function| function.spec.standalone_schedule)
    }
}

/// The scheduled runs that are due.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// The functions that should run now, each with the time to record for the run.
    pub runs: Vec<(FunctionName, Timestamp)>,
    /// When the next run after these is due.
    pub next: Option<Timestamp>,
}

/// Returns the runs that are due at `now`. `zone` is the bramble's time zone.
pub fn due(state: &State, memory: &Memory, now: Timestamp, zone: &str) -> Due {
    let mut due = Due::default();
    for (name, function) in state.functions() {
        let Some(schedule) = function.spec.schedule().filter(|_| !state.is_suspended(name)) else {
            continue;
        };
        let (last, after) = reference_times(state, memory, name, function, now);
        let mut next = schedule.next_after(last, after, zone);
        if let Some(time) = next.filter(|next| *next <= now) {
            let following = |time| schedule.next_after(time, after.map(|_| time), zone);
            // Intervals count from the due time, so that delays do not add up. After an outage they restart from now.
            let is_on_time = now < time.after(MAX_DELAY) && following(time).is_none_or(|next| next > now);
            let time = if is_on_time { time } else { now };
            due.runs.push((name.clone(), time));
            next = following(time);
        }
        due.next = due.next.into_iter().chain(next).min();
    }
    due
}

/// Returns the reference times for a function's next run: one for intervals, and one for times of day. The second is
/// `None` while the clock is not set.
fn reference_times(
    state: &State,
    memory: &Memory,
    name: &FunctionName,
    function: &Function,
    now: Timestamp,
) -> (Timestamp, Option<Timestamp>) {
    // The first run is counted from the deployment.
    let last = state.queue().fired(name).unwrap_or(function.updated);
    // A skipped run replaces the last one, unless the clock was set back in between.
    let skipped = memory.runs(state, name).and_then(|runs| runs.skipped);
    let skipped =
        skipped.filter(|skipped| *skipped <= now && (*skipped > last || last > now.after(MAX_DELAY)));
    let last = skipped.unwrap_or(last);
    let earliest = Timestamp::from_millis(now.millis().saturating_sub(MAX_DELAY.as_secs() * 1000));
    let annotations = &function.spec.annotations;
    let missed_runs = annotations.get(MISSED_RUNS);
    let after = if last > now.after(SET_BACK_THRESHOLD) {
        earliest
    } else if missed_runs.is_some_and(|choice| choice.trim() == "once") {
        // Times before the deployment are not missed runs.
        let deployed = Some(function.updated).filter(|deployed| *deployed <= now);
        last.max(deployed.unwrap_or_default())
    } else {
        last.max(earliest)
    };
    // If the clock was set back, waiting for the old time could take years.
    let is_ahead = last > now.after(MAX_DELAY);
    let last = if is_ahead { Timestamp::default() } else { last };
    (last, (now >= CLOCK_IS_SET_FROM).then_some(after))
}
