//! The actions that control rolling updates of Bramble.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
    updates::UpdateChange,
};

/// An action that controls rolling updates.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateAction {
    /// Update all nodes to another version of Bramble, one at a time.
    ChangeUpdate {
        /// The change.
        change: UpdateChange,
    },
}

impl FeatureAction for UpdateAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::ChangeUpdate {
                change: update_change,
            } => change.change_update(update_change),
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::ChangeNodes)
    }
}

impl fmt::Display for UpdateAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ChangeUpdate { change } => match change {
                UpdateChange::Start { version, .. } => write!(f, "update all nodes to version {version}"),
                UpdateChange::StartSystem { version, .. } => {
                    write!(f, "update all nodes to system {version}")
                }
                UpdateChange::Turn { node, .. } => write!(f, "update node {node}"),
                UpdateChange::Stop { reason, .. } => write!(f, "stop the update: {reason}"),
                UpdateChange::SetAddress { .. } => f.write_str("set the update URL"),
            },
        }
    }
}
