//! Proposes the changes that users request, after checking permissions, resource shares and the controllers' versions.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionName, FunctionSpec, Revision,
    memory::tuning::{PATIENCE, SLOW_STEP},
    message,
    v1::UpdatePhase,
};
use cluster::{
    AccessAction, Action, Command, FunctionAction, LessonAction, ProtectionAction, QueueAction, Refusal,
    State, VersionAction,
    access::permissions,
    functions::{
        fallback::keep_fallback,
        images::limit_deployment,
        versions::{Extras, Origin, changed_function},
    },
    leader::{admission::admit, replaced_files::keep_replaced},
    migrate,
    state::release::outdated_controllers,
    updates,
};
use http::StatusCode;
use raft::ProposeError;
use tokio::time::{Instant, sleep};

use super::Bramble;
use crate::http::ApiError;

impl Bramble {
    /// Proposes a change requested by `user`; returns when this controller has applied it.
    pub(crate) async fn change(&self, user: &str, action: impl Into<Action>) -> Result<Revision, ApiError> {
        Ok(self.try_change(user, action.into()).await??)
    }

    /// Like [`Self::change`], but returns a refusal separately for callers that inspect it.
    pub(crate) async fn try_change(
        &self,
        user: &str,
        action: Action,
    ) -> Result<Result<Revision, Refusal>, ApiError> {
        self.try_deploy(user, action, None).await
    }

    /// Like [`Self::try_change`], for a deployment that has `extras`. They need current controllers.
    pub(crate) async fn try_deploy(
        &self,
        user: &str,
        action: Action,
        extras: Option<Extras>,
    ) -> Result<Result<Revision, Refusal>, ApiError> {
        let action = self.authorise(&self.state(), user, action)?;
        if let Action::Function(
            FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
        ) = &action
        {
            self.make_way_for(spec).await;
        }
        let preparations = self.state().before_erasing(&action);
        for preparation in preparations {
            self.change_as(user, preparation.into()).await?;
        }
        self.propose_as(user, action, extras).await
    }

    /// Checks that `user` may make a change, and adapts it to their rights and quota.
    fn authorise(&self, state: &State, user: &str, mut action: Action) -> Result<Action, ApiError> {
        permissions::check(state, user, &action)?;
        if let Action::Function(
            FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
        ) = &action
        {
            state.check_grants(user, spec).map_err(ApiError::bad_request)?;
            limit_deployment(state, &self.memory().reports, user, &mut action)
                .map_err(ApiError::forbidden)?;
        }
        let action = state.retaining_rules(action, || self.controllers_are_current());
        Ok(state.adjust_for_quota(action))
    }

    /// Returns what [`Self::try_deploy`] would make of `state`, without changing anything. `action` deploys `name`.
    pub(crate) fn dry_run(
        &self,
        state: &State,
        user: &str,
        name: &FunctionName,
        action: Action,
        extras: Extras,
    ) -> Result<State, ApiError> {
        let action = self.authorise(state, user, action)?;
        if action.is_new() {
            self.require_current_controllers()?;
        }
        let (mut after, at) = (state.clone(), self.clock.wall());
        if let Action::Function(
            FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
        ) = &action
        {
            for scaling in state.all_making_way(spec) {
                after.apply(Command::by_bramble(at, scaling));
            }
        }
        let mut action = admit(&after, &[], action)?.action;
        if extras.files.is_none() {
            action = keep_replaced(&after, action);
        }
        let action = VersionAction::PutVersion {
            name: name.clone(),
            action: Box::new(action),
            extras: Box::new(extras),
            replaced: None,
        };
        after.apply(Command::by_user(user, at, action)).into_result()?;
        Ok(after)
    }

    /// Commits the [`migrate::switches`] that are due. The reconciler does so too, but a change may get there first.
    pub(crate) async fn turn_on_switches(&self) -> Result<(), ApiError> {
        let switches = migrate::switches(&self.state());
        for action in switches {
            self.propose(action).await.map_err(|error| self.explain(error))?;
        }
        Ok(())
    }

    fn explain(&self, error: ProposeError) -> ApiError {
        explain_failure(
            error,
            self.raft.is_card_stalled(),
            &self.state().node_name(self.id),
        )
    }

    /// Scales idle functions to zero if `spec` needs their quota. Waits briefly for those that are starting or running.
    async fn make_way_for(&self, spec: &FunctionSpec) {
        let deadline = Instant::now() + SLOW_STEP;
        while Instant::now() < deadline {
            let actions = {
                let state = self.state();
                self.memory().make_way_for(&state, spec, self.clock.now())
            };
            if let Some(actions) = actions {
                for action in actions {
                    self.propose_and_log(action).await;
                }
                return;
            }
            sleep(PATIENCE).await;
        }
    }

    /// Like [`Self::change`], for callers that were authorised without an account.
    pub(crate) async fn change_as(&self, name: &str, action: Action) -> Result<Revision, ApiError> {
        Ok(self.propose_as(name, action, None).await??)
    }

    async fn propose_as(
        &self,
        name: &str,
        action: Action,
        extras: Option<Extras>,
    ) -> Result<Result<Revision, Refusal>, ApiError> {
        self.turn_on_switches().await?;
        let with_fallback = keep_fallback(&self.state(), &action);
        let changed = changed_function(&action).map(|(name, by_run)| (name.clone(), by_run));
        let changed = changed.filter(|_| extras.is_some() || self.controllers_are_current());
        let (mut action, reservation) = self.claims.admit(|| self.state(), action)?;
        let before = self.state();
        let mut extras = extras.unwrap_or_default();
        if extras.files.is_none() {
            action = keep_replaced(&before, action);
        }
        let action = match changed {
            Some((name, by_run)) => {
                if by_run {
                    extras.origin = Origin::Run;
                }
                Action::from(VersionAction::PutVersion {
                    replaced: self.memory().evidence(&before, &name),
                    name,
                    action: Box::new(action),
                    extras: Box::new(extras),
                })
            }
            None => with_fallback(action),
        };
        if action.is_new() {
            self.require_current_controllers()?;
        }
        let removes_functions = matches!(
            action,
            Action::Function(FunctionAction::RemoveFunction { .. })
                | Action::Protection(
                    ProtectionAction::RemoveProtectedFunction { .. }
                        | ProtectionAction::RemoveRestrictedFunction { .. }
                )
                | Action::Access(AccessAction::RemoveNamespace { .. })
                | Action::Lesson(LessonAction::EndLesson { .. })
        );
        let before = removes_functions.then_some(before);
        let command = Command::by_user(name, self.clock.wall(), action);
        let (bramble, copy) = (self.clone(), command.clone());
        // Propose in a separate task that continues if the client disconnects. Otherwise the reservation would be
        // released early, and the queued calls of removed functions would not be deleted.
        let proposed = tokio::spawn(async move {
            let in_progress = bramble.user_changes.read().await;
            let proposed = bramble.commit(command).await;
            drop((reservation, in_progress));
            if let Some(before) = before {
                bramble.delete_orphaned_calls(&before).await;
            }
            proposed
        });
        let proposed = proposed.await.unwrap_or(Err(ProposeError::Unconfirmed));
        let result = proposed.map_err(|error| self.explain(error))?.into_result();
        Ok(result.map_err(|refusal| refusal.with_message_id(&self.state(), copy)))
    }

    /// Returns whether data that is new in this release may be written.
    pub(crate) fn controllers_are_current(&self) -> bool {
        self.require_current_controllers().is_ok()
    }

    /// Refuses a request unless every controller is current, and no update could roll one of them back.
    pub(crate) fn require_current_controllers(&self) -> Result<(), ApiError> {
        let (state, members) = (self.state(), self.raft.members());
        let update = updates::view(&state, &self.memory().reports, &members, self.clock.now());
        check_controllers(&state, update.phase)
    }

    /// Deletes the queued calls of functions that existed in `before` and have since been removed. Any calls that are
    /// missed, for example because the leader is lost, are abandoned at their next attempt.
    async fn delete_orphaned_calls(&self, before: &State) {
        let state = self.state();
        let was_removed = |name| before.function(name).is_some() && state.function(name).is_none();
        let orphans = state
            .queue()
            .calls()
            .filter(|(_, call, _)| was_removed(&call.function));
        let orphans: BTreeSet<u64> = orphans.map(|(number, ..)| number).collect();
        if !orphans.is_empty() {
            _ = self.propose(delete_calls(orphans)).await;
        }
    }
}

/// Returns the action that deletes these calls.
pub(crate) fn delete_calls(done: BTreeSet<u64>) -> Action {
    let failed = BTreeMap::new();
    QueueAction::settle(done, failed).into()
}

/// Explains why a change failed. If this node's card is the cause, the message includes the node's `name`, because the user may
/// be connected to another node.
fn explain_failure(error: ProposeError, is_card_stalled: bool, name: &str) -> ApiError {
    let (status, message) = match error {
        ProposeError::Full => (
            StatusCode::INSUFFICIENT_STORAGE,
            message!(
                "leader.card-full",
                "the card in {name} is full: remove unused functions or images, then try again",
                name
            ),
        ),
        ProposeError::Unconfirmed if is_card_stalled => (
            StatusCode::SERVICE_UNAVAILABLE,
            message!(
                "leader.card-stalled",
                "the card in {name} is not responding, so the change may or may not have been saved. Functions keep running. If this continues, replace the card",
                name
            ),
        ),
        error => return error.into(),
    };
    ApiError::with_status(status, message)
}

/// Decides [`Bramble::require_current_controllers`]. The status is not 409, which would suggest a concurrent change.
fn check_controllers(state: &State, update: UpdatePhase) -> Result<(), ApiError> {
    let outdated = outdated_controllers(state).join(", ");
    if !outdated.is_empty() {
        return Err(ApiError::unavailable(message!(
            "leader.controllers-outdated",
            "this change cannot be saved until these controllers are updated: {outdated}",
            outdated
        )));
    }
    // Once the state has new data, there is no way back to protect.
    if update == UpdatePhase::Running && !state.has_new_data() {
        return Err(ApiError::unavailable(message!(
            "leader.update-in-progress",
            "this change cannot be saved during an update, because the previous version may not support it: try again when the update has finished"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use api::{NodeFacts, NodeId, Timestamp, release::OLDEST_PEER, updates::Version};
    use cluster::NodeAction;

    use super::*;

    #[test]
    fn error_names_the_node_with_a_full_or_stalled_card() {
        let explain = |error, is_card_stalled| explain_failure(error, is_card_stalled, "window").into_parts();
        let (status, message) = explain(ProposeError::Full, false);
        assert_eq!(status, StatusCode::INSUFFICIENT_STORAGE);
        assert!(message.starts_with("the card in window is full"), "{message}");
        let (status, message) = explain(ProposeError::Unconfirmed, true);
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(
            message.starts_with("the card in window is not responding"),
            "{message}"
        );
        let (_, message) = explain(ProposeError::Unconfirmed, false);
        assert!(message.starts_with("too few controllers"), "{message}");
        let id = serde_json::to_value(message.id()).unwrap();
        assert_eq!(id["args"]["error"]["id"], "leader.unconfirmed");
    }

    #[test]
    fn new_data_waits_for_outdated_controllers_and_for_a_running_update() {
        let mut state = State::default();
        let mut admit = |number, version: Version, controller| {
            let facts = NodeFacts {
                name: format!("pi-{number}"),
                version: version.to_string(),
                ..fixtures::facts()
            };
            let admit = NodeAction::AdmitNode {
                id: NodeId::from_number(number),
                facts: Box::new(facts),
                controller,
                awaited: false,
            };
            state.apply(Command::by_bramble(Timestamp::default(), admit));
            [UpdatePhase::Done, UpdatePhase::Running]
                .map(|update| check_controllers(&state, update).map_err(ApiError::into_parts))
        };
        assert!(admit(1, Version::current(), true)[0].is_ok());
        let [done, running] = admit(2, OLDEST_PEER, false);
        assert!(done.is_ok(), "only controllers read the log");
        assert!(running.unwrap_err().1.contains("during an update"));
        let [done, _] = admit(3, OLDEST_PEER, true);
        let (status, message) = done.unwrap_err();
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert!(message.ends_with("are updated: pi-3"), "{message}");
    }
}
