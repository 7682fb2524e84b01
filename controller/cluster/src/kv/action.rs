//! The actions that change the key-value store.

use std::{collections::BTreeMap, fmt};

use api::FunctionName;
use serde::{Deserialize, Serialize};

use crate::{
    kv::KeyChanges,
    roles::Requirement,
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A change to the key-value store.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KvAction {
    /// Change functions' data in the key-value store. The whole action is refused if any of that data has changed in
    /// the meantime.
    WriteKeys {
        /// The changes of each function.
        functions: BTreeMap<FunctionName, KeyChanges>,
    },
    /// Delete a function's data in the key-value store, at a user's request.
    DeleteKeys {
        /// The function.
        name: FunctionName,
        /// One key; `None` deletes all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
    },
}

impl FeatureAction for KvAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::WriteKeys { functions } => change.write_keys(functions),
            Self::DeleteKeys { name, key } => change.delete_keys(name, key.as_deref()),
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        match self {
            Self::WriteKeys { functions } => {
                Requirement::functions_in(functions.keys().map(FunctionName::namespace))
            }
            Self::DeleteKeys { name, .. } => Requirement::functions_in([name.namespace()]),
        }
    }

    fn takes_space(&self) -> bool {
        matches!(self, Self::WriteKeys { .. })
    }
}

impl fmt::Display for KvAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WriteKeys { functions } => write!(f, "write keys of {} functions", functions.len()),
            Self::DeleteKeys { name, .. } => write!(f, "delete keys of {name}"),
        }
    }
}
