//! Finds the functions whose calls are failing, from the counters that all gateways report.
//!
//! A status of 500 or above is a failure, and a status below 400 is a success. A 4xx status, including the one recorded
//! when a caller disconnects, is ignored because it does not reflect the function's health.

mod events;
mod health;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::{
    FunctionName, Message, NodeId, Timestamp, ToMessage,
    leader::sync::{CallError, FunctionCounters, SyncRequest},
    message,
};

use crate::{Action, NodeAction, access::shares::Tier, functions::Function, state::State, time::Moment};
use events::{Announced, Budget};
use health::{Health, SETTLE_TIME};

/// The leader's record of failed calls.
#[derive(Clone, Debug)]
pub struct Failures {
    /// When this leader was elected.
    elected_at: Moment,
    /// For each node, the id of its current process and the call counts that this process has reported.
    counted: BTreeMap<NodeId, (u64, BTreeMap<FunctionName, CallCounts>)>,
    functions: BTreeMap<FunctionName, Record>,
    /// Pupils' functions have a separate limit on failure events, so that a class cannot crowd out the events of other
    /// functions.
    pupils_budget: Budget,
    budget: Budget,
}

/// A function's last error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastError {
    /// The explanation, which everyone who can view the function may see.
    pub message: Message,
    /// The start of the response. It may contain a caller's data, so it is only for users who may change the function.
    pub response: Option<String>,
    status: u16,
}

/// One gateway's finished calls to one function.
#[derive(Clone, Debug, Default)]
struct CallCounts {
    created: Timestamp,
    succeeded: u64,
    /// The number of failed calls, by HTTP status.
    failed: BTreeMap<u16, u64>,
}

/// The calls that one gateway has finished since its previous report.
#[derive(Clone, Copy, Debug, Default)]
struct Batch {
    succeeded: u64,
    failed: u64,
    /// The status of one of the failures.
    status: u16,
}

/// The health and last error of one function.
#[derive(Clone, Debug)]
struct Record {
    created: Timestamp,
    /// The version that `health` and `error` describe.
    version: u64,
    health: Health,
    error: Option<LastError>,
    announced: Announced,
}

impl Failures {
    pub(crate) fn new(now: Moment) -> Self {
        Self {
            elected_at: now,
            counted: BTreeMap::new(),
            functions: BTreeMap::new(),
            pupils_budget: Budget::default(),
            budget: Budget::default(),
        }
    }

    /// Records the calls in a report from `node`.
    pub(crate) fn record(&mut self, state: &State, node: NodeId, request: &SyncRequest, now: Moment) {
        if request.brief {
            return;
        }
        let is_first = !self.counted.contains_key(&node);
        let (incarnation, counted) = self.counted.entry(node).or_default();
        if std::mem::replace(incarnation, request.incarnation) != request.incarnation {
            counted.clear();
        }
        for counters in &request.counters {
            let name = &counters.function;
            let Some(function) = state
                .function(name)
                .filter(|function| counters.is_since(function.created))
            else {
                continue;
            };
            let batch = match counted.get_mut(name) {
                Some(known) if known.created == function.created => known.update(counters),
                _ => {
                    let mut new = CallCounts {
                        created: function.created,
                        ..CallCounts::default()
                    };
                    let batch = new.update(counters);
                    counted.insert(name.clone(), new);
                    batch
                }
            };
            if batch.succeeded == 0 && batch.failed == 0 || cannot_start(state, name, function) && !is_first {
                continue;
            }
            let record = self.functions.entry(name.clone());
            let record = record.or_insert_with(|| Record::new(state, name, function));
            record.reset_if_changed(state, name, function);
            if is_first {
                record.inherit(function, batch, counters.error.as_ref(), now)
            } else {
                record.add(batch, counters.error.as_ref(), now)
            }
        }
    }

    /// Updates the health of all functions, and returns the events to record.
    pub(crate) fn evaluate(&mut self, state: &State, now: Moment) -> Vec<Action> {
        // A new leader waits until every gateway has had time to report.
        if now.since(self.elected_at) < SETTLE_TIME {
            return Vec::new();
        }
        let mut actions = Vec::new();
        for (name, record) in &mut self.functions {
            let Some(function) = state.function(name) else {
                continue;
            };
            record.reset_if_changed(state, name, function);
            record.health.evaluate(now);
            let budget = match Tier::of(state, name.namespace()) {
                Tier::Pupil => &mut self.pupils_budget,
                Tier::Default | Tier::Ordinary => &mut self.budget,
            };
            let event = record.event(name, budget, now);
            actions.extend(event.map(|event| NodeAction::note_about(name, event).into()));
        }
        actions
    }

    /// Forgets nodes and functions that are no longer in the bramble.
    pub(crate) fn forget_removed(&mut self, state: &State) {
        self.functions.retain(|name, _| state.function(name).is_some());
        self.counted.retain(|node, _| state.node(*node).is_some());
        for (_, counted) in self.counted.values_mut() {
            counted.retain(|name, _| state.function(name).is_some());
        }
    }

    /// Returns the function's last error, if the function is failing or no call has succeeded since that error.
    pub fn last_error(&self, name: &FunctionName, function: &Function) -> Option<&LastError> {
        let Record { health, error, .. } = self.current(name, function)?;
        error
            .as_ref()
            .filter(|_| health.is_failing() || health.last_call_failed())
    }

    /// Whether the last call to the function's current version is known to have succeeded.
    pub(crate) fn last_call_succeeded(&self, name: &FunctionName, function: &Function) -> bool {
        self.current(name, function)
            .is_some_and(|record| record.health.last_call_succeeded())
    }

    /// Returns an explanation if the function's calls are failing.
    pub(crate) fn failing(&self, name: &FunctionName, function: &Function) -> Option<Message> {
        let record = self.current(name, function)?;
        let error = record.error.as_ref().filter(|_| record.health.is_failing())?;
        Some(message!(
            "status.calls-failing",
            "Calls are failing. Last error: {error}",
            error = error.message
        ))
    }

    fn current(&self, name: &FunctionName, function: &Function) -> Option<&Record> {
        let record = self.functions.get(name);
        record.filter(|record| record.version == last_change(function).0)
    }
}

/// Returns the revision and time of the last deployment or change to the source code.
fn last_change(function: &Function) -> (u64, Timestamp) {
    let saved = function.source.as_ref().map(|source| (source.version, source.at));
    saved
        .unwrap_or_default()
        .max((function.version, function.updated))
}

/// Whether calls fail through no fault of the function, for example because its lesson is paused or no node has room.
fn cannot_start(state: &State, name: &FunctionName, function: &Function) -> bool {
    let is_unplaced = state.wanted(function) > 0 && state.replicas_of(name).next().is_none();
    is_unplaced || state.start_blocker(function).is_some()
}

impl CallCounts {
    /// Stores newer counts, and returns the difference. A report that arrives out of order adds nothing.
    fn update(&mut self, counters: &FunctionCounters) -> Batch {
        let advance = |known: &mut u64, count: u64| {
            let new = count.saturating_sub(*known);
            *known += new;
            new
        };
        let mut batch = Batch {
            succeeded: advance(&mut self.succeeded, counters.succeeded()),
            ..Batch::default()
        };
        for (status, count) in counters.finished.range(500..) {
            let new = advance(self.failed.entry(*status).or_default(), *count);
            if new > 0 {
                (batch.failed, batch.status) = (batch.failed.saturating_add(new), *status);
            }
        }
        batch
    }
}

impl Record {
    fn new(state: &State, name: &FunctionName, function: &Function) -> Self {
        Self {
            created: function.created,
            version: last_change(function).0,
            health: Health::default(),
            error: None,
            announced: Announced::read(state, name, function),
        }
    }

    /// Resets the record if the function has been changed or replaced.
    fn reset_if_changed(&mut self, state: &State, name: &FunctionName, function: &Function) {
        let (version, _) = last_change(function);
        if self.created != function.created {
            *self = Self::new(state, name, function);
        } else if self.version != version {
            (self.version, self.health, self.error) = (version, Health::default(), None);
        }
    }

    /// Records a batch of new calls. A gateway reports an `error` only if its last call failed, so `error` shows
    /// whether the batch ended with failures or successes.
    fn add(&mut self, batch: Batch, error: Option<&CallError>, now: Moment) {
        let last = error.map_or(0, |error| error.in_a_row.max(1).min(batch.failed));
        self.health.failed(batch.failed - last, now);
        self.health.succeeded(batch.succeeded, now);
        self.health.failed(last, now);
        let is_known = error.is_none()
            && self
                .error
                .as_ref()
                .is_some_and(|last_error| last_error.status == batch.status);
        if batch.failed > 0 && !is_known {
            self.error = Some(LastError {
                message: error.map_or_else(|| CallError::status_message(batch.status), ToMessage::message),
                response: error.and_then(|error| error.response.clone()),
                status: batch.status,
            });
        }
    }

    /// Initialises the record after an election, from `all` calls that a gateway has counted so far. Failures from
    /// before the function's last change or recovery are ignored.
    fn inherit(&mut self, function: &Function, all: Batch, error: Option<&CallError>, now: Moment) {
        if all.succeeded > 0 && !self.announced.is_failing {
            self.health.succeeded_earlier(now);
        }
        let (_, changed) = last_change(function);
        let since = changed.max(self.announced.recovered_at.unwrap_or_default());
        if let Some(error) = error.filter(|error| error.at >= since) {
            let current = Batch {
                succeeded: 0,
                failed: error.in_a_row.max(1).min(all.failed),
                ..all
            };
            self.add(current, Some(error), now);
        }
    }

    /// Returns the event to record now, if any. A new version has recovered only once a call to it succeeds.
    fn event(&mut self, name: &FunctionName, budget: &mut Budget, now: Moment) -> Option<Message> {
        if self.health.is_failing() {
            let error = self.error.as_ref()?;
            let is_due = self.announced.fail(budget, now);
            is_due.then(|| events::failing(name, &error.message))
        } else {
            let is_due = self.health.last_call_succeeded() && self.announced.recover(now);
            is_due.then(|| events::recovered(name))
        }
    }
}
