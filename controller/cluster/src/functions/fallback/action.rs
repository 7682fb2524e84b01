//! The actions that keep a function's fallback, and record the progress of its update.

use std::{fmt, sync::Arc};

use api::{FunctionName, FunctionSpec, Message, i18n};
use serde::{Deserialize, Serialize};

use super::Stage;
use crate::{
    Action, FunctionAction,
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change to a function's [`super::Fallback`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FallbackAction {
    /// Apply a deployment, and keep the version that it replaces if that has worked.
    KeepFallback {
        /// The function.
        name: FunctionName,
        /// The deployment.
        action: Box<Action>,
    },
    /// Record the progress of an update.
    JudgeUpdate {
        /// The function.
        name: FunctionName,
        /// The version that was judged, which must be the current one.
        version: u64,
        /// The new stage, or `None` if the update has proved itself.
        stage: Option<Stage>,
        /// Why the update does not work.
        #[serde(flatten, with = "i18n::reason::or_empty")]
        reason: Message,
        /// The spec with which the fallback must be restarted, if its replicas have rights that were withdrawn.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restricted: Option<Arc<FunctionSpec>>,
        /// The [number](crate::functions::Function::number) that was judged, which must be the latest one. Only a
        /// verdict that has it sends new orders.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        number: Option<u64>,
        /// What happens to the proven version behind the fallback, before the other fields apply.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        proven: Option<Proven>,
    },
}

/// A change to [`super::Fallback::proven`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Proven {
    /// It becomes the fallback again, because the unproven version has crashed or no longer serves.
    Restore,
    /// It is dropped, because the fallback has proved itself.
    Drop,
}

/// Returns the function that `action` updates, if its previous version might be worth keeping.
fn updated<'a>(state: &State, action: &'a Action) -> Option<&'a FunctionName> {
    let Action::Function(
        FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
    ) = action
    else {
        return None;
    };
    let function = state.function(&spec.name)?;
    let only_saves_code =
        matches!(action, Action::Function(FunctionAction::DeploySource { .. })) && function.spec == *spec;
    (!only_saves_code).then_some(&spec.name)
}

/// Returns a function that wraps `action`, or any action that contains it, in [`FallbackAction::KeepFallback`]. It changes
/// nothing unless `action` updates a function.
pub fn keep_fallback(state: &State, action: &Action) -> impl FnOnce(Action) -> Action + use<> {
    let name = updated(state, action).cloned();
    |action| match name {
        Some(name) => {
            let action = Box::new(action);
            FallbackAction::KeepFallback { name, action }.into()
        }
        None => action,
    }
}

impl FeatureAction for FallbackAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::KeepFallback { name, action } => change.keep_fallback(&name, *action),
            Self::JudgeUpdate {
                name,
                version,
                stage,
                reason,
                restricted,
                number,
                proven,
            } => {
                change.check_judged(&name, version, number, proven)?;
                change.settle_proven(&name, proven, stage);
                change.judge_update(&name, stage, reason, restricted, number.is_some());
                Ok(())
            }
        }
    }

    fn requirement<'a>(&'a self, state: &'a State) -> Requirement<'a> {
        match self {
            Self::KeepFallback { action, .. } => action.requirement(state),
            Self::JudgeUpdate { .. } => Requirement::global(Permission::ChangeNodes),
        }
    }

    fn takes_space(&self) -> bool {
        matches!(self, Self::KeepFallback { action, .. } if action.takes_space())
    }
}

impl fmt::Display for FallbackAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeepFallback { action, .. } => action.fmt(f),
            Self::JudgeUpdate {
                name, stage: None, ..
            } => write!(f, "confirm the update of {name}"),
            Self::JudgeUpdate {
                name,
                stage: Some(stage),
                ..
            } => write!(f, "mark the update of {name} as {stage:?}"),
        }
    }
}
