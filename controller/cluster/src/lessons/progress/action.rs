//! The action that stores pupils' results.

use std::{collections::BTreeMap, fmt, sync::Arc};

use api::FunctionName;
use serde::{Deserialize, Serialize};

use super::Progress;
use crate::{
    lessons::Pupil,
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change to pupils' results.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProgressAction {
    /// Replace the results of these functions, even in a class that is paused or closed. Functions that no longer
    /// belong to a pupil are skipped.
    RecordProgress {
        /// The results of each function.
        functions: BTreeMap<FunctionName, Progress>,
    },
}

impl FeatureAction for ProgressAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        let Self::RecordProgress { functions } = self;
        for (name, progress) in functions {
            if change.state.function(&name).is_some()
                && let Some(pupil) = change.owner_of(&name)
            {
                pupil.progress.insert(name.name().to_owned(), Arc::new(progress));
            }
        }
        Ok(())
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::Teach)
    }

    fn takes_space(&self) -> bool {
        true
    }
}

impl fmt::Display for ProgressAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::RecordProgress { functions } = self;
        write!(f, "record the results of {} functions", functions.len())
    }
}

impl Change<'_> {
    fn owner_of(&mut self, name: &FunctionName) -> Option<&mut Pupil> {
        let namespace = self.state.namespaces.get_mut(name.namespace())?;
        Arc::make_mut(namespace).pupil.as_mut()
    }

    /// Removes the results of a function that is being deleted.
    pub(crate) fn forget_progress(&mut self, name: &FunctionName) {
        if super::stored(self.state, name).is_some()
            && let Some(pupil) = self.owner_of(name)
        {
            pupil.progress.remove(name.name());
        }
    }
}
