//! Judges the updates of functions, and so decides when a fallback serves ([`crate::functions::fallback`]).

pub(crate) mod load;
#[cfg(test)]
mod tests;
mod watch;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{
    FunctionName, Message, NodeId, ReplicaId,
    leader::sync::{Phase, ReplicaReport},
    message,
};

use self::{
    load::{Load, last_error},
    watch::{End, Watch},
};
use crate::{
    Action, FallbackAction,
    functions::{
        Function,
        fallback::{Fallback, Proven, Stage},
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
    number: u64,
    retried_at: Option<Moment>,
    failing_since: Option<Moment>,
    /// The version that serves on probation: the fallback if it is unproven, and otherwise the update.
    watch: Watch,
}

/// The inputs of one pass.
pub(crate) struct Evidence<'a> {
    pub(crate) state: &'a State,
    /// Creates a draft from the nodes' reports. Few passes need one.
    pub(crate) draft: &'a dyn Fn() -> Draft<'a>,
    pub(crate) plan: &'a Plan,
    /// When calls began to wait for each function.
    pub(crate) waiting: &'a BTreeMap<FunctionName, Moment>,
    /// Returns a node's latest report about a replica.
    pub(crate) report: &'a dyn Fn(NodeId, ReplicaId) -> Option<&'a ReplicaReport>,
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
            let number = function.number();
            let mut record = previous.remove(name).unwrap_or_default();
            if record.number != number {
                record = Record {
                    number,
                    watch: record.watch,
                    ..Record::default()
                };
            }
            actions.extend(record.decide(&Update::new(evidence, function, fallback), &|| &draft));
            self.0.insert(name.clone(), record);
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

    fn report(&self, (id, replica): (ReplicaId, &Replica)) -> Option<&'a ReplicaReport> {
        (self.evidence.report)(replica.node, id)
    }

    fn load(&self, new: (ReplicaId, &Replica)) -> Load<'a> {
        Load::of(self.evidence.state, self.function, new.1, self.report(new))
    }

    /// Whether a new replica serves the latest version.
    fn is_ready(&self) -> bool {
        let mut new = self.new.iter().copied();
        new.any(|new| new.1.phase == Phase::Ready && self.load(new) == Load::Done)
    }

    /// Returns a new replica that fails with the latest version. A phase may still be about code that has been replaced.
    fn failing(&self) -> Option<(ReplicaId, &'a Replica)> {
        self.new.iter().copied().find(|&new| {
            let is_about_latest = |report: &ReplicaReport| {
                report.phase == Phase::Failing
                    && (last_error(Some(report)).is_none() || self.load(new).error().is_some())
            };
            new.1.phase == Phase::Failing
                && (self.function.source.is_none() || self.report(new).is_some_and(is_about_latest))
        })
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
    fn blame(&self, stage: Stage, culprit: (ReplicaId, &Replica)) -> Verdict {
        if let Some(error) = self.load(culprit).error() {
            return (Some(stage), error.clone());
        }
        let replica = culprit.1;
        let report = self
            .report(culprit)
            .filter(|report| report.phase == replica.phase);
        let reason = report.map_or(&replica.reason, |report| &report.reason).clone();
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

    /// Returns a verdict if a code update has passed or failed. Nodes also report code that takes its replica down.
    fn judge_code(&self) -> Option<Verdict> {
        if self.fallback.stage == Stage::Failed {
            return None;
        }
        let replicas = || self.new.iter().copied();
        if let Some(error) = replicas().find_map(|new| self.load(new).error()) {
            return Some((Some(Stage::Failed), error.clone()));
        }
        let has_loaded = |new: (ReplicaId, &Replica)| self.load(new) == Load::Done;
        let all_agree = replicas().all(|new| new.1.phase == Phase::Failing || has_loaded(new));
        (all_agree && replicas().any(has_loaded)).then(Verdict::default)
    }

    fn has_broken_fallback(&self) -> bool {
        let is_broken = |old: (ReplicaId, &Replica)| {
            old.1.phase == Phase::Failing && old.1.restarts > 0 || last_error(self.report(old)).is_some()
        };
        !self.old.is_empty() && self.old.iter().copied().all(is_broken)
    }
}

fn enter(stage: Stage) -> Option<Verdict> {
    Some((Some(stage), Message::default()))
}

impl Record {
    /// Returns the action that records the update's progress, if it has made any.
    fn decide<'a: 'd, 'd>(
        &mut self,
        update: &Update<'a, '_>,
        draft: &dyn Fn() -> &'d Draft<'a>,
    ) -> Option<Action> {
        let (function, fallback) = (update.function, update.fallback);
        let is_unproven = fallback.proven.is_some();
        let (watched, replicas) = if is_unproven {
            (fallback.version, &update.old)
        } else {
            (function.version, &update.new)
        };
        if self.watch.version != watched || !is_unproven && fallback.stage != Stage::Serving {
            self.watch = Watch::new(watched);
        }
        self.watch.observe(replicas);

        let is_code_update = function.fallback_code().is_some();
        let verdict = if is_code_update {
            update.judge_code()
        } else {
            self.judge_settings(update, draft)
        };
        let (stage, reason) = verdict.unwrap_or_else(|| (Some(fallback.stage), fallback.reason.clone()));
        let proven = is_unproven.then(|| self.judge_unproven(update, stage)).flatten();
        let restored = fallback
            .proven
            .as_deref()
            .filter(|_| proven == Some(Proven::Restore));
        let stage = match stage {
            // A code update becomes the settings update that it had interrupted. The editor needs a replica of that.
            None if restored.is_some() => Some(Stage::Serving),
            Some(Stage::Failed) if restored.is_some() && is_code_update => Some(Stage::NotReady),
            stage => stage,
        };
        let next = restored.unwrap_or(fallback);
        let restricted = stage
            .filter(|stage| stage.falls_back() && next.version != function.version)
            .and_then(|_| restriction(update.evidence.state, function, next));
        if stage == Some(fallback.stage) && restricted.is_none() && proven.is_none() {
            return None;
        }
        Some(Action::from(FallbackAction::JudgeUpdate {
            name: function.spec.name.clone(),
            version: function.version,
            stage,
            reason,
            restricted,
            number: function.has_numbered_versions().then_some(self.number),
            proven,
        }))
    }

    /// Decides between an unproven fallback and the version behind it, while the update enters or stays in `stage`.
    fn judge_unproven(&mut self, update: &Update<'_, '_>, stage: Option<Stage>) -> Option<Proven> {
        if matches!(stage, None | Some(Stage::Serving)) {
            return Some(Proven::Restore);
        }
        self.watch.restart_if_absent(&update.old);
        Some(match self.watch.judge(&update.old, update.evidence.now)? {
            End::Crashed(..) => Proven::Restore,
            End::Passed => Proven::Drop,
        })
    }

    /// Returns a verdict if a settings update leaves its stage.
    fn judge_settings<'a: 'd, 'd>(
        &mut self,
        update: &Update<'a, '_>,
        draft: &dyn Fn() -> &'d Draft<'a>,
    ) -> Option<Verdict> {
        let Evidence { state, now, plan, .. } = *update.evidence;
        let (function, stage) = (update.function, update.fallback.stage);
        let name = &function.spec.name;
        let failing = update.failing();
        self.failing_since = failing.and(self.failing_since.or(Some(now)));
        let is_lasting = self
            .failing_since
            .is_some_and(|since| now.since(since) >= LAST_CHANCE);
        let keeps_failing = failing.filter(|&new| is_lasting || update.load(new).error().is_some());
        match stage {
            Stage::Serving => Some(match self.watch.judge(&update.new, now)? {
                End::Crashed(id, replica) => update.blame(Stage::Failed, (id, replica)),
                End::Passed => Verdict::default(),
            }),
            Stage::NotReady | Stage::Failed if update.new.is_empty() && update.has_broken_fallback() => {
                if self.retried_at.is_some_and(|at| now.since(at) < RETRY_INTERVAL) {
                    return None;
                }
                self.retried_at = Some(now);
                enter(Stage::Starting)
            }
            Stage::Failed => None,
            _ if update.is_ready() => enter(Stage::Serving),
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
}

/// Whether no node could take the current version, even once its older replicas and idle functions had made way.
pub(crate) fn is_blocked(draft: &Draft<'_>, function: &Function) -> bool {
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
