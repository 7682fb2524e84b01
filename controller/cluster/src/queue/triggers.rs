//! Finds the functions whose schedules are due.
//!
//! Runs that were missed while the bramble had no leader or no power are only recorded, unless the annotation
//! `bramble.missed-runs` is `once`. [`super::runs`] decides what happens to the runs that are due. `watch`
//! notices changes of the clock and the time zone, and `cursor` has the rules for them.

mod cursor;
mod preview;
mod status;
#[cfg(test)]
mod tests;
mod watch;

use std::{collections::BTreeMap, time::Duration};

use api::{FunctionName, Timestamp, queue::schedule::MISSED_RUNS};

use crate::state::State;
pub(crate) use cursor::Bookmark;
use cursor::MAX_DELAY;
pub use preview::preview;
pub use status::{Clock, Memory, trigger};

/// The number of missed runs that are counted at once.
const MAX_COUNTED: usize = 1000;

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
        let cursor = memory.cursor(state, name, function, now);
        let missed_runs = function.spec.annotations.get(MISSED_RUNS);
        let catches_up = missed_runs.is_some_and(|choice| choice.trim() == "once");
        let mut next = cursor.next(&schedule, catches_up, now, zone);
        let due_at = next.filter(|next| *next <= now);
        let missed = Missed::among(cursor.passed(&schedule, now, zone), due_at.is_some());
        due.missed.extend(missed.map(|missed| (name.clone(), missed)));
        if let Some(time) = due_at {
            let following = |time| {
                let mut cursor = cursor;
                cursor.advance(time);
                cursor.next(&schedule, catches_up, now, zone)
            };
            // Intervals count from the due time, so that delays do not add up. After an outage they restart from now.
            let is_on_time = now < time.after(MAX_DELAY) && following(time).is_none_or(|next| next > now);
            let mut time = if is_on_time { time } else { now };
            // The state shows a run by a change of its time, even if the clock has gone back to that of the last one.
            if time == cursor.last {
                time = time.after(Duration::from_millis(1));
            }
            due.runs.push((name.clone(), time));
            next = following(time);
        }
        due.next = due.next.into_iter().chain(next).min();
    }
    due
}

impl Missed {
    /// Counts the scheduled times that have `passed`. If a run `is_due`, it stands for the latest.
    fn among(passed: impl Iterator<Item = Timestamp>, is_due: bool) -> Option<Self> {
        let mut times: Vec<_> = passed.take(MAX_COUNTED + usize::from(is_due)).collect();
        if is_due {
            times.pop();
        }
        Some(Self {
            first: *times.first()?,
            last: *times.last()?,
            count: u32::try_from(times.len()).ok()?,
        })
    }
}
