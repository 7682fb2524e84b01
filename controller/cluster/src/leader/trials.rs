//! What the replicas' reports say about each function's latest version. It is remembered while the function sleeps.

use std::{collections::BTreeMap, time::Duration};

use api::{
    FunctionName, Message, NodeId, ReplicaId,
    leader::sync::{Phase, ReplicaReport, SyncRequest},
};

use super::memory::LeaderMemory;
use crate::{
    functions::{
        Function,
        fallback::{Stage, has_worked},
        versions::Evidence,
    },
    placement::probation::load::{Load, last_error},
    state::State,
    time::Moment,
};

/// How long a replica must have been failing before anybody stops waiting for it. Many replicas recover quickly from a
/// single crash.
pub(crate) const LASTING_FAILURE: Duration = Duration::from_secs(15);

/// The number of restarts after which a replica that was never ready is not waited for either.
const MAX_RESTARTS: u32 = 2;

/// The attempts to start each function's latest version.
#[derive(Clone, Debug, Default)]
pub(super) struct Attempts(BTreeMap<FunctionName, Attempt>);

/// What the replicas of one version have achieved.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attempt {
    number: u64,
    /// Whether a replica has been ready with it.
    pub(crate) has_started: bool,
    /// Why a replica could not load its code.
    pub(crate) load_error: Option<Message>,
    /// Why a replica keeps failing otherwise.
    pub(crate) failure: Option<Message>,
    failing_since: Option<Moment>,
}

fn reports(request: &SyncRequest) -> impl Iterator<Item = (&ReplicaId, &ReplicaReport)> {
    request.replicas.iter().chain(&request.changed_replicas).flatten()
}

impl Attempts {
    /// Records the replicas in a report from the node `from`.
    pub(super) fn record(&mut self, state: &State, from: NodeId, request: &SyncRequest, now: Moment) {
        for (id, report) in reports(request) {
            let Some(replica) = state.replica(*id).filter(|replica| replica.node == from) else {
                continue;
            };
            let name = &replica.function;
            let function = state.function(name);
            let Some(function) = function.filter(|function| function.version == replica.version) else {
                continue;
            };
            let (number, load) = (
                function.number(),
                Load::of(state, function, replica, Some(report)),
            );
            if let Some(attempt) = self.0.get_mut(name).filter(|attempt| attempt.number == number) {
                attempt.record(report, load, now);
            } else {
                let mut attempt = Attempt {
                    number,
                    ..Attempt::default()
                };
                attempt.record(report, load, now);
                self.0.insert(name.clone(), attempt);
            }
        }
    }

    pub(super) fn forget_removed(&mut self, state: &State) {
        self.0.retain(|name, _| state.function(name).is_some());
    }
}

impl Attempt {
    fn record(&mut self, report: &ReplicaReport, load: Load<'_>, now: Moment) {
        match (load, report.phase) {
            (Load::Failed(error), _) => self.load_error = Some(error.clone()),
            (Load::Done, Phase::Ready | Phase::Frozen) => self.has_started = true,
            // An error from loading is about earlier code here.
            (_, Phase::Failing) if last_error(Some(report)).is_none() => {
                let since = *self.failing_since.get_or_insert(now);
                if now.since(since) >= LASTING_FAILURE || report.restarts >= MAX_RESTARTS {
                    self.failure = Some(report.reason.clone());
                }
            }
            _ => {}
        }
    }
}

impl LeaderMemory {
    /// Returns what is known about the latest version of `function`.
    pub(crate) fn attempt(&self, function: &Function) -> Option<&Attempt> {
        let attempt = self.attempts.0.get(&function.spec.name);
        attempt.filter(|attempt| attempt.number == function.number())
    }

    /// Returns the reason if a function without a fallback has code that nothing has been able to load. A replica tries
    /// only once, so a call that has succeeded since counts for more.
    pub(crate) fn unloadable(&self, function: &Function) -> Option<&Message> {
        let attempt = self.attempt(function)?;
        attempt.load_error.as_ref().filter(|_| {
            function.fallback.is_none()
                && !attempt.has_started
                && !self.failures.last_call_succeeded(&function.spec.name, function)
        })
    }

    /// Returns whether the latest version of the function `name` is worth keeping when another replaces it. Returns `None`
    /// if its trial has not shown that, because it may still pass before the change is applied.
    pub fn evidence(&self, state: &State, name: &FunctionName) -> Option<Evidence> {
        let function = state.function(name)?;
        let (number, attempt) = (function.number(), self.attempt(function));
        let has_loaded = function.source.is_some()
            && attempt.is_some_and(|attempt| attempt.has_started && attempt.load_error.is_none());
        if function.fallback.is_none() {
            let works = has_loaded || self.unloadable(function).is_none() && has_worked(state, function);
            return Some(Evidence { number, works });
        }
        let works = (has_loaded || function.source.is_none()) && has_worked(state, function);
        works.then_some(Evidence { number, works })
    }

    /// Whether `request` has a result that a trial is waiting for.
    pub fn has_trial_results(state: &State, request: &SyncRequest) -> bool {
        reports(request).any(|(_, report)| {
            report.tried.as_ref().is_some_and(|tried| {
                state.function(&report.function).is_some_and(|function| {
                    function.stage() == Some(Stage::Starting) && function.is_latest_code(tried.version)
                })
            })
        })
    }
}
