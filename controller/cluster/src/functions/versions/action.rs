//! The action that makes a change to a function one version.

use std::{collections::BTreeSet, fmt, sync::Arc};

use api::{FunctionName, functions::images::ImageFacts};
use serde::{Deserialize, Serialize};

use crate::{
    Action, FunctionAction,
    functions::data::FileChanges,
    roles::Requirement,
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change to a function's versions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VersionAction {
    /// Apply a change to a function, and keep the version that it replaces.
    PutVersion {
        /// The function.
        name: FunctionName,
        /// The change.
        action: Box<Action>,
        /// The rest of the version.
        #[serde(default)]
        extras: Box<Extras>,
        /// What the leader knew about the version that is replaced.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replaced: Option<Evidence>,
    },
}

/// The parts of a version that its deployment's action does not have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Extras {
    /// Where the version comes from.
    pub origin: Origin,
    /// The changes to the data files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<DeployedFiles>,
    /// The image to run, instead of the one that its name now refers to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<Arc<ImageFacts>>,
    /// Identifies the stack file that lists the function, if the origin is a folder that has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
}

/// Where a version comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// The portal or the API.
    #[default]
    Edit,
    /// `bramble up`.
    Folder,
    /// A return to the version with this number.
    Rollback(u64),
    /// A run has written files, which does not make a new version.
    Run,
}

/// The changes to data files that are deployed together with the code.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct DeployedFiles {
    /// The version of the source code that the changes were planned for, or `None` if the function had none.
    pub based_on: Option<u64>,
    /// The changes. Their `source` is ignored, because the deployment has it.
    pub changes: FileChanges,
    /// The data files that came from a folder, and that a later deployment of it may therefore remove.
    pub sent: BTreeSet<String>,
}

/// Whether a version works, according to its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The version's number.
    pub number: u64,
    /// Whether it has started.
    pub works: bool,
}

/// Returns the function whose code, files or settings `action` changes, and whether a run made the change.
pub fn changed_function(action: &Action) -> Option<(&FunctionName, bool)> {
    match action {
        Action::Function(
            FunctionAction::PutFunction { spec, .. } | FunctionAction::DeploySource { spec, .. },
        ) => Some((&spec.name, false)),
        Action::Function(FunctionAction::ChangeSource { name, .. }) => Some((name, false)),
        Action::Function(FunctionAction::ChangeFiles { name, changes, .. }) => Some((name, changes.by_run)),
        _ => None,
    }
}

impl FeatureAction for VersionAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        let Self::PutVersion {
            name,
            action,
            extras,
            replaced,
        } = self;
        change.watch_latest_route(&name);
        change.put_version(&name, *action, *extras, replaced)
    }

    fn requirement<'a>(&'a self, state: &'a State) -> Requirement<'a> {
        let Self::PutVersion { action, .. } = self;
        action.requirement(state)
    }

    fn takes_space(&self) -> bool {
        let Self::PutVersion { action, .. } = self;
        action.takes_space()
    }
}

impl fmt::Display for VersionAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::PutVersion { action, .. } = self;
        action.fmt(f)
    }
}
