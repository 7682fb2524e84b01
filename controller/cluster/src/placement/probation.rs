//! Judges the updates of functions, and so decides when a fallback serves ([`crate::functions::fallback`]).

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{FunctionName, Message, ReplicaId, leader::sync::Phase, message};

use crate::{
    Action, FallbackAction,
    functions::{
        Function,
        fallback::{Fallback, Stage},
    },
    memory::Footprint,
    placement::{
        Replica, capacity,
        plan::Plan,
        schedule::{Draft, PlacementRequest, Reason},
    },
    state::State,
    time::Moment,
};

/// How long a new version must work, from the moment that it is first ready.
const PROBATION: Duration = Duration::from_secs(30);

/// How long a new version may keep failing before that costs anything: its own room, or a restart of the fallback with
/// fewer rights. A start can fail once because a secret is still on its way, and calls give up on a failing function after
/// 15 s.
const LAST_CHANCE: Duration = Duration::from_secs(5);

/// The time between further attempts at an update whose fallback keeps crashing.
const RETRY_INTERVAL: Duration = Duration::from_secs(300);

/// How long calls wait for a replica, unless the bramble's timeout is set.
const DEFAULT_WAIT: Duration = Duration::from_secs(60);

/// The leader's observations of each update that is still on probation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Probation(BTreeMap<FunctionName, Record>);

#[derive(Clone, Debug, Default)]
struct Record {
    version: u64,
    serving_since: Option<Moment>,
    retried_at: Option<Moment>,
    failing_since: Option<Moment>,
    /// The new replicas that have been ready, with the number of restarts that they had then.
    ready: BTreeMap<ReplicaId, u32>,
}

/// The inputs of one pass.
pub(crate) struct Evidence<'a> {
    pub(crate) state: &'a State,
    /// Creates a draft from the nodes' reports. Few passes need one.
    pub(crate) draft: &'a dyn Fn() -> Draft<'a>,
    pub(crate) plan: &'a Plan,
    /// When calls began to wait for each function.
    pub(crate) waiting: &'a BTreeMap<FunctionName, Moment>,
    /// Returns the latest reason that a replica's node has reported.
    pub(crate) reason: &'a dyn Fn(ReplicaId, &Replica) -> Message,
    pub(crate) now: Moment,
}

/// A function's next stage, or `None` if its update has proved itself, and the reason for it.
type Verdict = (Option<Stage>, Message);

impl Probation {
    /// Returns the actions that record the progress of updates.
    pub(crate) fn decide(&mut self, evidence: &Evidence<'_>) -> Vec<Action> {
        let state = evidence.state;
        let mut previous = std::mem::take(&mut self.0);
        let draft = std::cell::LazyCell::new(evidence.draft);
        let mut actions = Vec::new();
        for (name, function) in state.functions() {
            let Some(fallback) = &function.fallback else {
                continue;
            };
            let version = function.version;
            let record = previous.remove(name).filter(|record| record.version == version);
            let mut record = record.unwrap_or_else(|| Record {
                version,
                ..Record::default()
            });
            let verdict = record.judge(&Update::new(evidence, function, fallback), &|| &draft);
            self.0.insert(name.clone(), record);
            let (stage, reason) = verdict.unwrap_or_else(|| (Some(fallback.stage), fallback.reason.clone()));
            let restricted = stage
                .filter(|stage| stage.falls_back())
                .and_then(|_| restriction(state, function, fallback));
            if stage != Some(fallback.stage) || restricted.is_some() {
                let name = name.clone();
                actions.push(
                    FallbackAction::JudgeUpdate {
                        name,
                        version,
                        stage,
                        reason,
                        restricted,
                    }
                    .into(),
                );
            }
        }
        actions
    }
}

/// Returns the spec that the fallback may have, unless its replicas already run with exactly those rights.
fn restriction(state: &State, function: &Function, fallback: &Fallback) -> Option<Arc<api::FunctionSpec>> {
    let spec = state.restrict(&fallback.spec, &function.spec);
    let is_applied = function
        .spec_of(fallback.version)
        .is_some_and(|current| **current == spec)
        && !function.older_egress.contains_key(&fallback.version);
    (!is_applied).then(|| Arc::new(spec))
}

type Replicas<'a> = Vec<(ReplicaId, &'a Replica)>;

/// One update, with the replicas of both versions that are on nodes that are up.
struct Update<'a, 'e> {
    evidence: &'e Evidence<'a>,
    function: &'a Function,
    fallback: &'a Fallback,
    new: Replicas<'a>,
    old: Replicas<'a>,
}

impl<'a, 'e> Update<'a, 'e> {
    fn new(evidence: &'e Evidence<'a>, function: &'a Function, fallback: &'a Fallback) -> Self {
        let state = evidence.state;
        let is_up = |replica: &Replica| state.is_up(replica.node);
        let of = |version| {
            let replicas = state.replicas_of(&function.spec.name);
            replicas
                .filter(|(_, replica)| replica.version == version && !replica.is_draining() && is_up(replica))
                .collect()
        };
        Self {
            evidence,
            function,
            fallback,
            new: of(function.version),
            old: of(fallback.version),
        }
    }

    /// Returns a new replica that is in `phase`.
    fn find(&self, phase: Phase) -> Option<(ReplicaId, &'a Replica)> {
        self.new
            .iter()
            .copied()
            .find(|(_, replica)| replica.phase == phase)
    }

    /// Returns a new replica if calls have spent this many quarters of their time waiting for one. The rest is left for the
    /// fallback to start.
    fn late(&self, quarters: u32) -> Option<(ReplicaId, &'a Replica)> {
        let Evidence {
            state, waiting, now, ..
        } = *self.evidence;
        let spec = &self.function.spec;
        let patience = state.gateway().upstream_timeout().unwrap_or(DEFAULT_WAIT) * quarters / 4;
        let waited = now.since(*waiting.get(&spec.name)?);
        let is_late = waited >= patience + Duration::from_millis(spec.readiness().initial_delay_ms);
        self.new.first().copied().filter(|_| is_late)
    }

    /// Returns the verdict `stage`, with the reason that this replica gives.
    fn blame(&self, stage: Stage, (id, replica): (ReplicaId, &Replica)) -> Verdict {
        let reason = (self.evidence.reason)(id, replica);
        let reason = match replica.phase {
            Phase::Ready => message!(
                "functions.update-crashed",
                "it stopped soon after it became ready"
            ),
            _ if reason.is_empty() => message!("functions.update-slow", "it is taking too long to start"),
            _ => reason,
        };
        (Some(stage), reason)
    }

    fn has_crashing_fallback(&self) -> bool {
        let crashes = |(_, replica): &(_, &Replica)| replica.phase == Phase::Failing && replica.restarts > 0;
        !self.old.is_empty() && self.old.iter().all(crashes)
    }
}

fn enter(stage: Stage) -> Option<Verdict> {
    Some((Some(stage), Message::default()))
}

impl Record {
    /// Returns a verdict if the update leaves its stage.
    fn judge<'a: 'd, 'd>(
        &mut self,
        update: &Update<'a, '_>,
        draft: &dyn Fn() -> &'d Draft<'a>,
    ) -> Option<Verdict> {
        let Evidence { state, now, plan, .. } = *update.evidence;
        let (function, stage) = (update.function, update.fallback.stage);
        let name = &function.spec.name;
        let failing = update.find(Phase::Failing);
        self.failing_since = failing.and(self.failing_since.or(Some(now)));
        let keeps_failing = failing.filter(|_| {
            self.failing_since
                .is_some_and(|since| now.since(since) >= LAST_CHANCE)
        });
        if stage != Stage::Serving {
            self.ready.clear();
            self.serving_since = None;
        }
        let ready = update
            .new
            .iter()
            .filter(|(_, replica)| replica.phase == Phase::Ready);
        for (id, replica) in ready {
            self.ready.entry(*id).or_insert(replica.restarts);
        }
        match stage {
            Stage::Serving => self.judge_serving(update),
            Stage::NotReady | Stage::Failed if update.new.is_empty() && update.has_crashing_fallback() => {
                if self.retried_at.is_some_and(|at| now.since(at) < RETRY_INTERVAL) {
                    return None;
                }
                self.retried_at = Some(now);
                enter(Stage::Starting)
            }
            Stage::Failed => None,
            _ if update.find(Phase::Ready).is_some() => enter(Stage::Serving),
            Stage::NotReady if update.new.is_empty() => {
                let serves = update
                    .old
                    .iter()
                    .any(|(_, replica)| replica.phase == Phase::Ready);
                let has_no_room =
                    || draft().refusals(PlacementRequest::of_current(function)).len() == state.nodes().len();
                let is_settled = state.replicas_of(name).all(|(_, replica)| !replica.is_draining());
                (serves && is_settled && has_no_room())
                    .then(|| (Some(Stage::Failed), update.fallback.reason.clone()))
            }
            Stage::NotReady => {
                let mut refusals = plan.refusals.get(name).into_iter().flatten();
                let is_in_the_way = refusals.any(|(_, reason)| reason.is_temporary());
                let culprit = keeps_failing.or(update.late(3)).filter(|_| is_in_the_way)?;
                Some(update.blame(Stage::Failed, culprit))
            }
            Stage::Starting | Stage::Blocked if update.new.is_empty() => {
                let is_needed = state.wanted(function) > 0 || update.evidence.waiting.contains_key(name);
                let lacks_image = function
                    .image
                    .as_ref()
                    .is_some_and(|image| image.problem.is_some());
                // The stage of a sleeping function does not follow the free room, which changes all the time.
                let is_blocked = lacks_image || is_needed && is_blocked(draft(), function);
                enter(if is_blocked {
                    Stage::Blocked
                } else {
                    Stage::Starting
                })
            }
            Stage::Blocked => enter(Stage::Starting),
            Stage::Starting => {
                let costs_a_restart =
                    !update.old.is_empty() && restriction(state, function, update.fallback).is_some();
                let culprit = if costs_a_restart { keeps_failing } else { failing };
                Some(update.blame(Stage::NotReady, culprit.or(update.late(2))?))
            }
        }
    }

    fn judge_serving(&mut self, update: &Update<'_, '_>) -> Option<Verdict> {
        let now = update.evidence.now;
        let mut were_ready = update
            .new
            .iter()
            .copied()
            .filter(|(id, _)| self.ready.contains_key(id));
        let failed = were_ready
            .clone()
            .find(|(id, replica)| replica.phase == Phase::Failing || replica.restarts > self.ready[id]);
        // A replica that never starts on one node says little about a version that works on another.
        let only_failing = update
            .find(Phase::Failing)
            .filter(|_| update.find(Phase::Ready).is_none());
        if let Some(culprit) = failed.or(only_failing) {
            return Some(update.blame(Stage::Failed, culprit));
        }
        // It is too early to tell whether a replica that has stopped responding is busy or hangs.
        let all_respond = were_ready.all(|(_, replica)| replica.phase == Phase::Ready);
        let has_passed = now.since(*self.serving_since.get_or_insert(now)) >= PROBATION;
        (has_passed && all_respond).then(Verdict::default)
    }
}

/// Whether no node could take the current version, even once its older replicas and idle functions had made way.
fn is_blocked(draft: &Draft<'_>, function: &Function) -> bool {
    let (state, spec) = (draft.state, &function.spec);
    let refusals = draft.refusals(PlacementRequest::of_current(function));
    let stays = |replica: &Replica| {
        !replica.is_draining()
            && replica.function != spec.name
            && !capacity::footprint(state, replica).may_sleep
    };
    state.nodes().keys().all(|node| match refusals.get(node) {
        None | Some(Reason::ImageUnknown | Reason::ShortOfMemory) => false,
        Some(reason) if reason.is_temporary() => {
            !capacity::room(state, *node, stays).fits(&Footprint::of(state, spec))
        }
        Some(_) => true,
    })
}
