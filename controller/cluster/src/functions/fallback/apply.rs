//! State transitions of a function's fallback.

use std::sync::Arc;

use api::{FunctionName, FunctionSpec, Message, leader::sync::Phase, message};

use super::{Fallback, Proven, Stage};
use crate::{
    Action,
    functions::{Function, versions::Evidence},
    state::{
        State,
        activity::{About, Event, Kind},
        apply::Change,
        message_ids::stored,
        outcome::{Refusal, Stale},
    },
};

/// Whether the current version of `function` is the best one to return to. A version that is asleep or starting is
/// presumed to work, unless it is itself an update that has never been ready.
pub(crate) fn has_worked(state: &State, function: &Function) -> bool {
    let has = |phase| {
        let mut replicas = state.replicas_of(&function.spec.name);
        replicas.any(|(_, replica)| replica.version == function.version && replica.phase == phase)
    };
    let is_failing = has(Phase::Failing) && !has(Phase::Ready);
    match function.stage() {
        None | Some(Stage::Serving) => !is_failing && !function.lacks_image(),
        Some(Stage::Starting | Stage::Blocked | Stage::NotReady) => has(Phase::Ready),
        Some(Stage::Failed) => false,
    }
}

impl Change<'_> {
    pub(super) fn keep_fallback(&mut self, name: &FunctionName, action: Action) -> Result<(), Refusal> {
        let before = self.state.functions.get(name);
        let before = before
            .filter(|function| has_worked(self.state, function))
            .cloned();
        action.apply(self)?;
        let after = self.state.functions.get_mut(name);
        let Some((before, after)) = before
            .zip(after)
            .filter(|(before, after)| before.version != after.version)
        else {
            return Ok(());
        };
        let after = Arc::make_mut(after);
        after.keep_older(&before);
        after.fallback = Some(Fallback {
            version: before.version,
            spec: Arc::clone(&before.spec),
            stage: Stage::Starting,
            reason: Message::default(),
            number: None,
            proven: None,
        });
        self.forget_old_versions(name);
        Ok(())
    }

    /// Puts the version that has replaced `before` on trial. Without `evidence`, `before` counts as working unless it was on
    /// trial itself.
    pub(crate) fn begin_trial(&mut self, before: &Function, evidence: Option<Evidence>) {
        let name = &before.spec.name;
        // A task's starter code may be broken on purpose, and its teacher's files must not outlast it.
        let is_task = |function: &Function| self.state.is_task(&function.spec);
        let has_task = is_task(before) || self.state.function(name).is_some_and(is_task);
        let Some(after) = self.state.functions.get_mut(name).map(Arc::make_mut) else {
            return;
        };
        let evidence = evidence.filter(|evidence| evidence.number == before.number());
        if has_task {
            after.fallback = None;
        } else if evidence.map_or(before.fallback.is_none(), |evidence| evidence.works) {
            let proven = before.fallbacks().last();
            let proven = proven.filter(|proven| proven.version != before.version);
            after.keep_older(before);
            after
                .older_sources
                .extend(before.source.clone().map(|source| (before.version, source)));
            after.fallback = Some(Fallback {
                version: before.version,
                spec: Arc::clone(&before.spec),
                stage: Stage::Starting,
                reason: Message::default(),
                number: Some(before.number()),
                proven: proven.cloned().map(Box::new),
            });
        } else if after.stage() != Some(Stage::Blocked) {
            after.retry_update();
        }
        self.forget_old_versions(name);
        self.send_orders_of(name);
    }

    /// Sends new orders to the nodes of all the function's replicas, whichever version they run.
    pub(crate) fn send_orders_of(&mut self, name: &FunctionName) {
        let replicas = self.state.replicas_of(name);
        let replicas = replicas.filter(|(_, replica)| !replica.is_draining());
        for node in Vec::from_iter(replicas.map(|(_, replica)| replica.node)) {
            self.desired_changed(node);
        }
    }

    /// Refuses a verdict unless it is about the update that is on trial.
    pub(super) fn check_judged(
        &self,
        name: &FunctionName,
        version: u64,
        number: Option<u64>,
        proven: Option<Proven>,
    ) -> Result<(), Refusal> {
        let holds = |function: &Function| {
            function.version == version
                && number.is_none_or(|number| number == function.number())
                && function.fallbacks().count() > usize::from(proven.is_some())
        };
        if self.state.function(name).is_some_and(holds) {
            Ok(())
        } else {
            Err(Refusal::Stale(Stale::Function(name.clone())))
        }
    }

    /// Applies `change`, just before the update enters the stage `next`.
    pub(super) fn settle_proven(&mut self, name: &FunctionName, change: Option<Proven>, next: Option<Stage>) {
        if let Some(change) = change
            && let Some(function) = self.state.functions.get_mut(name).map(Arc::make_mut)
            && let Some(fallback) = &mut function.fallback
            && let Some(proven) = fallback.proven.take()
            && change == Proven::Restore
        {
            // Unless the update takes over, the unproven version gives way because it has crashed.
            if next.is_some_and(|next| next != Stage::Serving) {
                function.history.mark_failed(fallback.shown_number());
            }
            let stage = fallback.stage;
            *fallback = Fallback { stage, ..*proven };
        }
    }

    pub(super) fn judge_update(
        &mut self,
        name: &FunctionName,
        stage: Option<Stage>,
        reason: Message,
        restricted: Option<Arc<FunctionSpec>>,
        is_numbered: bool,
    ) {
        let Some(function) = self.state.functions.get_mut(name).map(Arc::make_mut) else {
            return;
        };
        let Some(before) = function.fallback.take() else {
            return;
        };
        let reason = stored(reason);
        function.fallback = stage.map(|stage| Fallback {
            stage,
            reason: reason.clone(),
            ..before.clone()
        });
        if let Some(spec) = restricted {
            function.older.insert(before.version, spec);
            function.older_egress.remove(&before.version);
            let replicas = self.state.replicas_of(name);
            let replicas = replicas.filter(|(_, replica)| replica.version == before.version);
            for id in Vec::from_iter(replicas.map(|(id, _)| id)) {
                self.drain(id);
            }
        }
        self.forget_old_versions(name);
        if is_numbered {
            self.send_orders_of(name);
            if self.is_being_edited(name, stage) {
                return;
            }
        }
        let (kind, text) = match stage.filter(|stage| *stage != before.stage) {
            Some(Stage::NotReady | Stage::Failed) if !before.stage.falls_back() => (
                Kind::FunctionReverted,
                message!(
                    "functions.fell-back",
                    "The update of {name} does not work, so its previous version serves: {reason}.",
                    name,
                    reason
                ),
            ),
            Some(Stage::Serving) if before.stage.falls_back() => (
                Kind::Function,
                message!(
                    "functions.update-recovered",
                    "The update of {name} is ready after all.",
                    name
                ),
            ),
            _ => return,
        };
        self.record(kind, About::function(name.clone()), text);
    }

    /// Whether a verdict stays out of the activity list. Errors are a normal part of a lesson, and anybody else's series
    /// of failed saves gets one entry.
    fn is_being_edited(&self, name: &FunctionName, stage: Option<Stage>) -> bool {
        let is_repeat = |event: &Event| {
            event.kind == Kind::FunctionReverted
                && event.function.as_ref() == Some(name)
                && self.is_recent(event)
        };
        self.state.is_in_lesson(name.namespace())
            || stage.is_some_and(Stage::falls_back)
                && self.state.current_source(name).is_ok()
                && self.state.activity().any(is_repeat)
    }
}
