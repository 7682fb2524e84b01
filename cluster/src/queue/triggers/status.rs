//! Reports the status of a function's triggers, including why they do not fire.

use std::collections::BTreeMap;

use api::{
    FunctionName, FunctionSpec, Timestamp, topic,
    v1::{DroppedRuns, Trigger},
};

use super::since;
use crate::{
    queue::topics::{self, Session},
    state::State,
};

/// The leader's unreplicated data about triggers.
#[derive(Clone, Debug, Default)]
pub struct Memory {
    /// The session at the MQTT broker; `None` until this controller has taken it over.
    pub session: Option<Session>,
    /// Whether the leader is connected to the broker.
    pub is_connected: bool,
    /// Why the last connection to the broker failed or ended.
    pub connection_error: Option<String>,
    pub(super) runs: BTreeMap<FunctionName, Runs>,
}

/// Details of a function's runs that are not in the state.
#[derive(Clone, Debug, Default)]
pub(super) struct Runs {
    /// Distinguishes the function from an earlier one with the same name.
    created: Timestamp,
    /// The last scheduled run that was dropped.
    pub(super) skipped: Option<Timestamp>,
    /// The last run for a message.
    message: Option<Timestamp>,
    dropped: Option<DroppedRuns>,
}

impl Memory {
    /// Returns the connection problem, if the broker is not connected.
    pub fn broker_problem(&self) -> Option<String> {
        let connecting = || "this bramble is connecting to the broker".to_owned();
        (!self.is_connected).then(|| self.connection_error.clone().unwrap_or_else(connecting))
    }

    /// Notes that a call was queued for a message.
    pub fn note_message(&mut self, state: &State, name: &FunctionName, now: Timestamp) {
        self.runs_mut(state, name).message = Some(now);
    }

    /// Counts a run for which no call could be queued.
    pub fn note_dropped(&mut self, state: &State, name: &FunctionName, now: Timestamp, reason: String) {
        let dropped = &mut self.runs_mut(state, name).dropped;
        *dropped = Some(DroppedRuns {
            count: dropped.as_ref().map_or(0, |dropped| dropped.count) + 1,
            last: now.to_rfc3339(),
            reason,
            reason_i18n: None,
        });
    }

    /// Counts a scheduled run for which no call could be queued. The schedule continues with the next run.
    pub fn note_skipped(&mut self, state: &State, name: &FunctionName, due: Timestamp, reason: String) {
        self.note_dropped(state, name, due, reason);
        self.runs_mut(state, name).skipped = Some(due);
    }

    pub(super) fn runs(&self, state: &State, name: &FunctionName) -> Option<&Runs> {
        let created = state.function(name)?.created;
        self.runs.get(name).filter(|runs| runs.created == created)
    }

    fn runs_mut(&mut self, state: &State, name: &FunctionName) -> &mut Runs {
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
    /// The time that it shows.
    pub now: Timestamp,
    /// The bramble's time zone.
    pub zone: &'a str,
    /// Whether it merely continued from the last shutdown, because no time server has answered yet.
    pub is_restored: bool,
}

/// The parts of a status.
#[derive(Default)]
struct Findings {
    by: Vec<String>,
    problems: Vec<String>,
    notices: Vec<String>,
}

/// Returns the status of the function's triggers, or `None` if it has none.
pub fn trigger(state: &State, memory: &Memory, name: &FunctionName, clock: Clock) -> Option<Trigger> {
    let function = state.function(name)?;
    let (spec, runs) = (&function.spec, memory.runs(state, name));
    let mut found = Findings::default();
    let mut next = None;
    if let Some(schedule) = spec.written_schedule() {
        found.by.push(format!("the schedule {schedule}"));
    }
    if let Err(error) = spec.check_schedule() {
        found.problems.push(error.to_string());
    } else if spec.has_dormant_schedule() {
        let problem = "the schedule is off, because it was deployed without the topic cron-function before Bramble 0.7: deploy the \
                       function again to turn it on";
        found.problems.push(problem.to_owned());
    }
    if let Some(schedule) = spec.schedule() {
        let (last, after) = since(state, memory, name, function, clock.now);
        next = schedule.next_after(last, after.map(|after| after.max(clock.now)), clock.zone);
        let problem = if !schedule.needs_clock() {
            None
        } else if after.is_none() {
            Some("the clock of the Pi that leads is not set yet: it needs the Internet for that")
        } else if next.is_none() && found.problems.is_empty() {
            Some("the schedule never runs, because daylight saving time skips its hour: choose another hour")
        } else {
            clock.is_restored.then_some(
                "the leader's clock was only restored from its last shutdown, so the schedule may run at the wrong time: connect \
                 the bramble to the Internet to set the clock",
            )
        };
        found.problems.extend(problem.map(str::to_owned));
    }
    found.add_topics(state, memory, spec);
    if found.by.is_empty() && found.problems.is_empty() {
        return None;
    }
    if let Some(suspension) = state.suspension(name) {
        found.problems.push(suspension.to_string());
    }
    let sentences = |parts: Vec<String>| (!parts.is_empty()).then(|| parts.join(". "));
    let last = state.queue().fired(name).max(runs.and_then(|runs| runs.message));
    Some(Trigger {
        by: match &found.by[..] {
            [schedule, topics] => format!("{schedule}, and by {topics}"),
            [one] => one.clone(),
            _ => "the cron topic".to_owned(),
        },
        by_i18n: None,
        last: last.map(Timestamp::to_rfc3339),
        next: next.map(Timestamp::to_rfc3339),
        problem: sentences(found.problems),
        problem_i18n: None,
        notice: sentences(found.notices),
        notice_i18n: None,
        dropped: runs.and_then(|runs| runs.dropped.clone()),
    })
}

impl Findings {
    fn add_topics(&mut self, state: &State, memory: &Memory, spec: &FunctionSpec) {
        let topics: Vec<_> = spec.topics().collect();
        // Stored topics may contain control characters, which a terminal would act on.
        let list = topics.join(", ").replace(char::is_control, "\u{FFFD}");
        let named = match topics.len() {
            0 => return,
            1 => format!("topic {list}"),
            _ => format!("topics {list}"),
        };
        if !topics::has_broker(state) {
            let secret = topics::BROKER;
            self.by.push(format!(
                "the {named} of a connector, or of MQTT once there is the secret {secret}"
            ));
            let notice = "no MQTT broker is configured, so only an external connector can deliver messages";
            self.notices.push(notice.to_owned());
            return;
        }
        self.by.push(format!("the MQTT {named}"));
        let session = memory.session.as_ref().filter(|_| memory.is_connected);
        for filter in topics {
            if let Err(error) = topic::check(filter) {
                self.problems.push(error.to_string());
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
