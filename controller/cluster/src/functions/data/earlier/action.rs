//! The actions that create and delete earlier files.

use std::fmt;

use api::{FunctionName, message};
use serde::{Deserialize, Serialize};

use super::FileSet;
use crate::{
    Action,
    roles::Requirement,
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change to earlier files. [`crate::FunctionAction::ChangeFiles`] carries its own set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EarlierFilesAction {
    /// Store a run's files without changing the current ones.
    SetFilesAside {
        /// The function.
        name: FunctionName,
        /// The run's files.
        set: FileSet,
    },
    /// Apply a deployment or a handout, and keep the files that it replaces.
    KeepReplacedFiles {
        /// The action.
        action: Box<Action>,
    },
    /// Delete a set, if it still exists.
    DeleteEarlierFiles {
        /// The function.
        name: FunctionName,
        /// The set.
        id: u64,
    },
    /// Record that a run's files could be neither saved nor set aside.
    ReportUnsavedRun {
        /// The function.
        name: FunctionName,
    },
}

impl FeatureAction for EarlierFilesAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::SetFilesAside { name, .. } | Self::ReportUnsavedRun { name }
                if change.state.function(&name).is_none() =>
            {
                return Err(Refusal::NoSuchFunction(name));
            }
            Self::SetFilesAside { name, set } => change.add_file_set(&name, set),
            Self::KeepReplacedFiles { action } => change.keep_replaced_files(*action)?,
            Self::DeleteEarlierFiles { name, id } => change.delete_file_set(&name, id),
            Self::ReportUnsavedRun { name } => {
                let text = message!(
                    "files.run-unsaved",
                    "Files that a run of {name} wrote may be missing, because they exceeded a limit or could not be collected.",
                    name
                );
                change.record_once(&name, text);
            }
        }
        Ok(())
    }

    fn requirement<'a>(&'a self, state: &'a State) -> Requirement<'a> {
        match self {
            Self::KeepReplacedFiles { action } => action.requirement(state),
            Self::SetFilesAside { name, .. }
            | Self::DeleteEarlierFiles { name, .. }
            | Self::ReportUnsavedRun { name } => Requirement::functions_in([name.namespace()]),
        }
    }

    fn takes_space(&self) -> bool {
        match self {
            Self::KeepReplacedFiles { action } => action.takes_space(),
            _ => matches!(self, Self::SetFilesAside { .. }),
        }
    }
}

impl fmt::Display for EarlierFilesAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetFilesAside { name, .. } => write!(f, "set aside a run's files of {name}"),
            Self::KeepReplacedFiles { action } => action.fmt(f),
            Self::DeleteEarlierFiles { name, id } => write!(f, "delete the earlier files {id} of {name}"),
            Self::ReportUnsavedRun { name } => write!(f, "report an unsaved run of {name}"),
        }
    }
}
