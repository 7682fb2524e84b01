//! Reports the status of a function's triggers, including why they do not fire.

use std::collections::BTreeMap;

use api::{
    FunctionName, FunctionSpec, Message, Timestamp, ToMessage, message,
    queue::{
        schedule::{Schedule, local_time},
        topic,
    },
    v1::{DroppedRuns, Trigger},
};

use super::{cursor::Cursor, watch::Watch};
use crate::{
    queue::topics::{self, Session},
    state::State,
    time::CLOCK_IS_SET_FROM,
};

/// The leader's unreplicated data about triggers.
#[derive(Clone, Debug, Default)]
pub struct Memory {
    /// The session at the MQTT broker, or `None` until this controller has taken over the session as leader.
    pub session: Option<Session>,
    /// Whether the leader is connected to the broker.
    pub is_connected: bool,
    /// Why the last connection to the broker failed or ended.
    pub connection_error: Option<Message>,
    pub(super) runs: BTreeMap<FunctionName, Runs>,
    pub(super) watch: Watch,
}

/// Details of a function's runs that are not in the state.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs {
    /// Distinguishes the function from an earlier one with the same name.
    created: Timestamp,
    /// The progress of the schedule.
    pub(super) cursor: Option<Cursor>,
    /// A run that has been dealt with since the cursor was stored.
    pub(super) handled: Option<Timestamp>,
    /// When an MQTT message or an event last triggered the function.
    message: Option<Timestamp>,
    dropped: Option<DroppedRuns>,
}

impl Memory {
    /// Returns the connection problem, if the broker is not connected.
    pub fn broker_problem(&self) -> Option<Message> {
        let connecting = || message!("mqtt.connecting", "this bramble is connecting to the broker");
        (!self.is_connected).then(|| self.connection_error.clone().unwrap_or_else(connecting))
    }

    /// Records that a call was queued for a message or an event.
    pub fn note_message(&mut self, state: &State, name: &FunctionName, now: Timestamp) {
        self.runs_mut(state, name).message = Some(now);
    }

    /// Counts a message or an event for which no call could be queued.
    pub fn note_dropped(
        &mut self,
        state: &State,
        name: &FunctionName,
        now: Timestamp,
        reason: impl Into<Message>,
    ) {
        let dropped = &mut self.runs_mut(state, name).dropped;
        *dropped = Some(DroppedRuns {
            count: dropped.as_ref().map_or(0, |dropped| dropped.count) + 1,
            last: now.to_rfc3339(),
            reason: reason.into(),
        });
    }

    /// Records that the run at `due` has been dealt with, although the state may not say so yet. The schedule continues
    /// with the next run.
    pub(crate) fn note_handled(&mut self, state: &State, name: &FunctionName, due: Timestamp) {
        self.runs_mut(state, name).handled = Some(due);
    }

    pub(super) fn runs(&self, state: &State, name: &FunctionName) -> Option<&Runs> {
        let created = state.function(name)?.created;
        self.runs.get(name).filter(|runs| runs.created == created)
    }

    pub(super) fn runs_mut(&mut self, state: &State, name: &FunctionName) -> &mut Runs {
        let created = |name: &FunctionName| state.function(name).map(|function| function.created);
        if self.runs(state, name).is_none() {
            self.runs.retain(|name, runs| created(name) == Some(runs.created));
        }
        self.runs.entry(name.clone()).or_insert_with(|| Runs {
            created: created(name).unwrap_or_default(),
            ..Runs::default()
        })
    }
}

/// The leader's clock.
#[derive(Clone, Copy, Debug)]
pub struct Clock<'a> {
    /// The current time.
    pub now: Timestamp,
    /// The bramble's time zone.
    pub zone: &'a str,
    /// Whether the clock was only restored to the time of the last shutdown, because no time server has responded yet.
    pub is_restored: bool,
}

/// The messages that make up a function's trigger status.
#[derive(Default)]
struct Findings {
    by: Vec<Message>,
    problems: Vec<Message>,
    notices: Vec<Message>,
}

/// Returns the status of the function's triggers, or `None` if it has none.
pub fn trigger(state: &State, memory: &Memory, name: &FunctionName, clock: Clock) -> Option<Trigger> {
    let function = state.function(name)?;
    let (spec, runs) = (&function.spec, memory.runs(state, name));
    let mut found = Findings::default();
    let mut next = None;
    if let Some(schedule) = spec.schedule_annotation() {
        found.by.push(message!(
            "triggers.by-schedule",
            "the schedule {schedule}",
            schedule
        ));
    }
    if let Err(error) = spec.check_schedule() {
        found.problems.push(error.message());
    } else if spec.has_dormant_schedule() {
        let problem = message!(
            "triggers.schedule-dormant",
            "the schedule is disabled, because the function was deployed without the topic cron-function: redeploy the function to enable it"
        );
        found.problems.push(problem);
    }
    if let Some(schedule) = spec.schedule() {
        let cursor = memory.cursor(state, name, function, clock.now);
        next = cursor.upcoming(&schedule, clock.now, clock.zone).next();
        found.notices.extend(repetition(&cursor, &schedule, clock));
        if found.problems.is_empty() {
            found.problems.extend(clock_problem(&schedule, next, clock));
        }
    }
    found.add_topics(state, memory, spec);
    found.add_events(spec);
    if found.by.is_empty() && found.problems.is_empty() {
        return None;
    }
    if let Some(suspension) = state.suspension(name) {
        found.problems.push(suspension.message());
    }
    // The time in `fired` may be that of a skipped run.
    let last = match state
        .queue()
        .runs
        .get(name)
        .filter(|_| spec.schedule_annotation().is_some())
    {
        Some(history) => history.last_started(),
        None => state.queue().fired(name),
    };
    let last = last.max(runs.and_then(|runs| runs.message));
    let by = found.by.into_iter().reduce(|schedule, topics| {
        message!(
            "triggers.by-both",
            "{schedule}, and by {topics}",
            schedule,
            topics
        )
    });
    let by = by.unwrap_or_else(|| message!("triggers.by-cron-topic", "the cron topic"));
    Some(Trigger {
        by,
        last: last.map(Timestamp::to_rfc3339),
        next: next.map(Timestamp::to_rfc3339),
        problem: joined(found.problems),
        notice: joined(found.notices),
        dropped: runs.and_then(|runs| runs.dropped.clone()),
    })
}

/// Returns any clock problem that could stop `schedule` from running at its specified times. `next` is the schedule's
/// next run.
pub(super) fn clock_problem(schedule: &Schedule, next: Option<Timestamp>, clock: Clock) -> Option<Message> {
    if !schedule.needs_clock() {
        None
    } else if clock.now < CLOCK_IS_SET_FROM {
        Some(message!(
            "triggers.clock-not-set",
            "the leader's clock is not set yet: an admin can set it under Settings or with `bramble clock --set`"
        ))
    } else if next.is_none() {
        Some(message!(
            "triggers.hour-skipped",
            "the schedule never runs, because daylight saving time skips its hour: choose another hour"
        ))
    } else if clock.is_restored {
        Some(message!(
            "triggers.clock-restored",
            "the leader's clock has continued from its last shutdown, so the schedule may run at the wrong time: an admin can set it under Settings or with `bramble clock --set`"
        ))
    } else {
        None
    }
}

/// Explains why a fixed time is about to pass without a run, if one is.
pub(super) fn repetition(cursor: &Cursor, schedule: &Schedule, clock: Clock) -> Option<Message> {
    let until = cursor.repeats_until(schedule, clock.now, clock.zone)?;
    Some(message!(
        "triggers.time-repeated",
        "the local time has gone back, so runs at fixed times up to {time} are not repeated",
        time = local_time(until, clock.zone)
    ))
}

/// Joins `parts` into one message. Returns `None` if the result is empty.
fn joined(parts: Vec<Message>) -> Option<Message> {
    Some(Message::join(". ", parts)).filter(|text| !text.is_empty())
}

impl Findings {
    fn add_events(&mut self, spec: &FunctionSpec) {
        if spec.has_dormant_events() {
            self.by
                .push(message!("triggers.by-dormant-events", "the bramble's events"));
            self.problems.push(message!("triggers.events-dormant", "event triggers are disabled, because the function was deployed before they were available; redeploy it to enable them"));
        }
        if spec.events.is_empty() {
            return;
        }
        let names: Vec<_> = spec.events.iter().map(|kind| kind.name()).collect();
        self.by.push(message!(
            "triggers.by-events",
            ["the event {list}", "the events {list}"],
            count = names.len(),
            list = names.join(", ")
        ));
    }

    fn add_topics(&mut self, state: &State, memory: &Memory, spec: &FunctionSpec) {
        let topics: Vec<_> = spec.topics().collect();
        // Stored topics may contain control characters, which a terminal would act on.
        let list = topics.join(", ").replace(char::is_control, "\u{FFFD}");
        let count = topics.len();
        if count == 0 {
            return;
        }
        if !topics::has_broker(state) {
            self.by.push(message!(
                "triggers.by-connector",
                [
                    "the topic {list} (through a connector, or through MQTT once the secret {secret} exists)",
                    "the topics {list} (through a connector, or through MQTT once the secret {secret} exists)"
                ],
                count,
                list,
                secret = topics::BROKER
            ));
            self.notices.push(message!(
                "mqtt.no-broker",
                "no MQTT broker is configured, so only an external connector can deliver messages"
            ));
            return;
        }
        self.by.push(message!(
            "triggers.by-mqtt",
            ["the MQTT topic {list}", "the MQTT topics {list}"],
            count,
            list
        ));
        let session = memory.session.as_ref().filter(|_| memory.is_connected);
        for filter in topics {
            if let Err(error) = topic::check(filter) {
                self.problems.push(error.message());
            } else if let Some(session) = session {
                self.problems.extend(session.problem(filter));
                self.notices.extend(session.notice(filter));
            } else {
                let problem = memory.broker_problem();
                self.problems
                    .extend(problem.filter(|problem| !self.problems.contains(problem)));
            }
        }
    }
}
