//! The action that merges another namespace into a pupil's namespace.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Merge;
use crate::{
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change that moves work between namespaces.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MergeAction {
    /// Move the contents of another namespace to a pupil, and remove the emptied namespace.
    MergePupil {
        /// The code of the class.
        code: String,
        /// The planned moves.
        merge: Merge,
    },
}

impl FeatureAction for MergeAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        let Self::MergePupil { code, merge } = self;
        change.merge_pupil(&code, merge)
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::Teach)
    }
}

impl fmt::Display for MergeAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("merge work into a pupil's namespace")
    }
}
