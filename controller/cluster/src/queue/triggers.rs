//! Finds the functions whose schedules are due.
//!
//! Runs that were missed while the bramble had no leader or no power are only recorded, unless the annotation
//! `bramble.missed-runs` is `once`. [`super::runs`] decides what happens to the runs that are due.

mod preview;
mod status;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, iter, time::Duration};

use api::{
    FunctionName, Timestamp,
    queue::schedule::{MISSED_RUNS, Schedule},
};

use crate::{functions::Function, state::State, time::CLOCK_IS_SET_FROM};
pub use preview::preview;
pub use status::{Clock, Memory, trigger};

/// How late a scheduled run may start before it counts as missed. This allows for an election, a busy leader or
/// a reboot.
const MAX_DELAY: Duration = Duration::from_secs(300);

/// How far the clocks of two leaders may differ before the earlier one counts as set back.
const CLOCK_SLACK: Duration = Duration::from_secs(60);

/// The number of missed runs that are counted at once.
const MAX_COUNTED: usize = 1000;

/// How far the clock must be behind the last run before a time-of-day schedule assumes that the clock was set back.
/// After a power cut, the clock may be a few minutes slow, and that must not repeat a run.
const SET_BACK_THRESHOLD: Duration = Duration::from_secs(24 * 3600);

/// The scheduled runs that are due.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// The functions that should run now, each with the time to record for the run.
    pub runs: Vec<(FunctionName, Timestamp)>,
    /// The runs that are too late, or that a later one has overtaken.
    pub missed: BTreeMap<FunctionName, Missed>,
    /// The time of the next scheduled run that is not due yet.
    pub next: Option<Timestamp>,
}

/// Consecutive runs that were not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Missed {
    /// When the first was due.
    pub first: Timestamp,
    /// When the last was due.
    pub last: Timestamp,
    /// The number of runs, which is at least one.
    pub count: u32,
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
        let is_due = next.is_some_and(|next| next <= now);
        let missed = missed(&schedule, last, function.updated, is_due, now, zone);
        due.missed.extend(missed.map(|missed| (name.clone(), missed)));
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

/// Returns the scheduled times since the `last` run and the deployment. If a run `is_due`, it stands for the latest.
fn missed(
    schedule: &Schedule,
    last: Timestamp,
    deployed: Timestamp,
    is_due: bool,
    now: Timestamp,
    zone: &str,
) -> Option<Missed> {
    if last < CLOCK_IS_SET_FROM {
        return None;
    }
    let start = if deployed <= now { last.max(deployed) } else { last };
    let following = |time: &Timestamp| {
        schedule
            .next_after(*time, Some(*time), zone)
            .filter(|next| *next <= now)
    };
    let mut times: Vec<_> = iter::successors(following(&start), following)
        .take(MAX_COUNTED + usize::from(is_due))
        .collect();
    if is_due {
        times.pop();
    }
    Some(Missed {
        first: *times.first()?,
        last: *times.last()?,
        count: u32::try_from(times.len()).ok()?,
    })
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
        skipped.filter(|skipped| *skipped <= now && (*skipped > last || last > now.after(CLOCK_SLACK)));
    let last = skipped.unwrap_or(last);
    let before = |time: Timestamp, span: Duration| {
        Timestamp::from_millis(time.millis().saturating_sub(span.as_secs() * 1000))
    };
    let deployed = Some(function.updated).filter(|deployed| *deployed <= now);
    // A deployment does not drop a run that has just become due, but a new schedule has no late runs.
    let earliest = before(now, MAX_DELAY).max(before(deployed.unwrap_or_default(), CLOCK_SLACK));
    let annotations = &function.spec.annotations;
    let missed_runs = annotations.get(MISSED_RUNS);
    let after = if last > now.after(SET_BACK_THRESHOLD) {
        before(now, CLOCK_SLACK)
    } else if missed_runs.is_some_and(|choice| choice.trim() == "once") {
        // Scheduled times before the deployment do not count as missed runs.
        last.max(deployed.unwrap_or_default())
    } else {
        last.max(earliest)
    };
    // Ignore a last run that is in the future. The clock was set back, and reaching that time again could take years.
    let is_ahead = last > now.after(CLOCK_SLACK);
    let last = if is_ahead { Timestamp::default() } else { last };
    (last, (now >= CLOCK_IS_SET_FROM).then_some(after))
}
