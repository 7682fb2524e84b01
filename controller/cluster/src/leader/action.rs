//! The actions that change the leader's bookkeeping.

use std::{collections::BTreeMap, fmt};

use api::{FunctionName, leader::totals::FunctionTotals};
use serde::{Deserialize, Serialize};

use crate::{
    Action,
    roles::{Permission, Requirement},
    state::{
        State,
        action::FeatureAction,
        apply::{Change, Limits},
        outcome::Refusal,
    },
};

/// A change to the leader's bookkeeping.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaderAction {
    /// Checkpoint the invocation totals.
    CheckpointTotals {
        /// The functions whose totals changed, with their complete totals.
        totals: BTreeMap<FunctionName, FunctionTotals>,
    },
    /// Apply an action that the leader has already checked against the namespaces' shares. `apply` then skips its own
    /// overall size limits for source code and restored data.
    Admitted {
        /// The action.
        action: Box<Action>,
        /// For an action that saves source code, the maximum size of its namespace's source code afterwards. The oldest
        /// versions are dropped to make room.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        source_bytes: Option<u64>,
    },
}

impl FeatureAction for LeaderAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::CheckpointTotals { totals } => {
                change.checkpoint_totals(totals);
                Ok(())
            }
            Self::Admitted { action, source_bytes } => {
                change.limits = Limits::Admitted { source_bytes };
                action.apply(change)
            }
        }
    }

    fn requirement<'a>(&'a self, state: &'a State) -> Requirement<'a> {
        match self {
            Self::CheckpointTotals { .. } => Requirement::global(Permission::ChangeNodes),
            Self::Admitted { action, .. } => action.requirement(state),
        }
    }

    fn takes_space(&self) -> bool {
        true
    }
}

impl fmt::Display for LeaderAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CheckpointTotals { totals } => write!(f, "store the totals of {} functions", totals.len()),
            Self::Admitted { action, .. } => action.fmt(f),
        }
    }
}
