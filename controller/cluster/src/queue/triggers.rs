//! Finds the functions whose schedules are due.
//!
//! Runs that were missed while the bramble had no leader or no power are skipped, unless the annotation
//! `bramble.missed-runs` is `once`.

mod preview;
mod status;
#[cfg(test)]
mod tests;

use std::time::Duration;

use api::{FunctionName, Timestamp, queue::schedule::MISSED_RUNS};

use crate::{functions::Function, state::State, time::CLOCK_IS_SET_FROM};
pub use preview::preview;
pub use status::{Clock, Memory, trigger};

/// How late a scheduled run may start before it counts as missed. This allows for a leader election, which takes
/// seconds.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// How far the clock must be behind the last run before a time-of-day schedule assumes that the clock was set back.
/// After a power cut, the clock may be a few minutes slow, and that must not repeat a run.
const SET_BACK_THRESHOLD: Duration = Duration::from_secs(24 * 3600);

/// The scheduled runs that are due.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// The functions that should run now, each with the time to record for the run.
    pub runs: Vec<(FunctionName, Timestamp)>,
    /// The time of the next scheduled run that is not due yet.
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

/// Returns the two times from which a function's next run is calculated: one for interval schedules, and one for
/// time-of-day schedules. The second is `None` while the clock is not set.
fn reference_times(
    state: &State,
    memory: &Memory,
    name: &FunctionName,
    function: &Function,
    now: Timestamp,
) -> (Timestamp, Option<Timestamp>) {
    // If the function has never run, count from its deployment time.
    let last = state.queue().fired(name).unwrap_or(function.updated);
    // A skipped run counts as the most recent run, unless the clock has been set back since.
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
        // Scheduled times before the deployment do not count as missed runs.
        let deployed = Some(function.updated).filter(|deployed| *deployed <= now);
        last.max(deployed.unwrap_or_default())
    } else {
        last.max(earliest)
    };
    // Ignore a last run that is in the future. The clock was set back, and reaching that time again could take years.
    let is_ahead = last > now.after(MAX_DELAY);
    let last = if is_ahead { Timestamp::default() } else { last };
    (last, (now >= CLOCK_IS_SET_FROM).then_some(after))
}
