//! The actions that change the number and placement of replicas.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use api::{FunctionName, Message, NodeId, ReplicaId, i18n};
use serde::{Deserialize, Serialize};

use crate::{
    placement::{FunctionPrecondition, PhaseChange, Placement, Preconditions},
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, message_ids::stored, outcome::Refusal},
};

/// A change to the number and placement of replicas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PlacementAction {
    /// Set the number of replicas of a function, within the limits of its labels.
    ScaleFunction {
        /// The function.
        name: FunctionName,
        /// The number of replicas, which may be 0.
        replicas: u32,
        /// Describes the load that caused the scaling. Empty if a user set the replica count or a call woke the
        /// function.
        #[serde(flatten, with = "i18n::reason::or_empty")]
        reason: Message,
    },
    /// Scale a function automatically. Refused if the function has changed since the leader decided to scale it, so
    /// that a user's change takes precedence.
    Rescale {
        /// The function.
        name: FunctionName,
        /// The function's state on which the scaling decision was based.
        relies_on: FunctionPrecondition,
        /// The expected value of [`crate::functions::Function::scaled_by_load`].
        scaled_by_load: bool,
        /// The number of replicas, which may be 0.
        replicas: u32,
        /// Describes the load that caused the scaling. Empty if a call woke the function.
        #[serde(flatten, with = "i18n::reason::or_empty")]
        reason: Message,
    },
    /// Place some replicas and drain others, if the plan's preconditions still hold.
    Assign {
        /// The plan's preconditions.
        relies_on: Preconditions,
        /// New replicas.
        place: Vec<Placement>,
        /// Replicas to drain.
        drain: BTreeSet<ReplicaId>,
    },
    /// Update the state of a node's replicas to match the node's report.
    ReplicaPhases {
        /// The node that reports; replicas elsewhere are not affected.
        node: NodeId,
        /// Phases that changed.
        changes: BTreeMap<ReplicaId, PhaseChange>,
        /// Draining replicas that no longer exist.
        gone: BTreeSet<ReplicaId>,
    },
}

impl PlacementAction {
    /// Creates a [`Self::ScaleFunction`].
    pub fn scale(name: FunctionName, replicas: u32, reason: impl Into<Message>) -> Self {
        Self::ScaleFunction {
            name,
            replicas,
            reason: stored(reason.into()),
        }
    }
}

impl FeatureAction for PlacementAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::ScaleFunction {
                name,
                replicas,
                reason,
            } => change.scale_function(&name, replicas, &reason),
            Self::Rescale {
                name,
                relies_on,
                scaled_by_load,
                replicas,
                reason,
            } => {
                change.check_unchanged(&name, relies_on, scaled_by_load)?;
                change.scale_function(&name, replicas, &reason)
            }
            Self::Assign {
                relies_on,
                place,
                drain,
            } => change.assign(&relies_on, place, &drain),
            Self::ReplicaPhases { node, changes, gone } => change.replica_phases(node, changes, &gone),
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        match self {
            Self::ScaleFunction { name, .. } | Self::Rescale { name, .. } => {
                Requirement::functions_in([name.namespace()])
            }
            Self::Assign { .. } | Self::ReplicaPhases { .. } => Requirement::global(Permission::ChangeNodes),
        }
    }
}

impl fmt::Display for PlacementAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ScaleFunction { name, replicas, .. } | Self::Rescale { name, replicas, .. } => {
                write!(f, "scale {name} to {replicas}")
            }
            Self::Assign { place, drain, .. } => {
                write!(f, "place {} replicas and drain {}", place.len(), drain.len())
            }
            Self::ReplicaPhases { node, changes, gone } => {
                write!(
                    f,
                    "node {node}: {} replicas changed, {} gone",
                    changes.len(),
                    gone.len()
                )
            }
        }
    }
}
