//! Predicts a function's next scheduled runs, either with its own schedule or with one that has not been saved yet.

use std::sync::Arc;

use api::{
    FunctionName, Timestamp, ToMessage,
    queue::schedule::{self, TriggerPreview, local_time},
};

use super::{
    Clock, Memory,
    status::{clock_problem, repetition},
};
use crate::{functions::Function, queue::topics, state::State};

/// The number of runs in a preview.
const RUNS: usize = 3;

/// Returns the next runs of a function as if the schedule `draft` were saved now, or with its own schedule if `draft` is
/// `None`. Returns `None` if the function does not exist.
pub fn preview(
    state: &State,
    memory: &Memory,
    name: &FunctionName,
    draft: Option<&str>,
    clock: Clock,
) -> Option<TriggerPreview> {
    let stored = state.function(name)?;
    let drafted = draft.map(|draft| with_schedule(stored, draft, clock.now));
    let function = drafted.as_ref().unwrap_or(stored);
    let mut preview = TriggerPreview {
        time_zone: clock.zone.to_owned(),
        now: local_time(clock.now, clock.zone),
        is_dormant: function.spec.has_dormant_schedule(),
        has_broker: topics::has_broker(state),
        ..TriggerPreview::default()
    };
    if let Err(error) = function.spec.check_schedule() {
        preview.error = Some(error.message());
    } else if let Some(schedule) = function.spec.schedule() {
        let cursor = memory.cursor(state, name, function, clock.now);
        let runs = Vec::from_iter(cursor.upcoming(&schedule, clock.now, clock.zone).take(RUNS));
        let problem = clock_problem(&schedule, runs.first().copied(), clock);
        preview.warning = problem.or_else(|| repetition(&cursor, &schedule, clock));
        preview.runs = runs
            .into_iter()
            .map(|time| local_time(time, clock.zone))
            .collect();
    }
    Some(preview)
}

/// Returns `function` as it would be if it were deployed at `now` with this schedule.
fn with_schedule(function: &Function, text: &str, now: Timestamp) -> Function {
    let mut function = function.clone();
    function.updated = now;
    let spec = Arc::make_mut(&mut function.spec);
    spec.annotations
        .insert(schedule::ANNOTATION.to_owned(), text.to_owned());
    spec.standalone_schedule = true;
    function
}
