//! The versions that a function has had.

use std::{collections::BTreeSet, sync::Arc};

use api::FunctionName;
use serde::{Deserialize, Serialize};

use super::Origin;
use crate::{
    functions::Function,
    state::{apply::Change, command::Actor},
};

/// What is known about a function's versions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The number of the latest version that was recorded. A handout, for example, makes a later one without a record.
    pub number: u64,
    /// Where that version came from.
    pub origin: Origin,
    /// Who made it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<Actor>,
    /// The data files that came from a folder, and that nobody has uploaded since.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sent: BTreeSet<String>,
    /// The last deployment of a folder, even if it changed nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<LastFolder>,
}

/// A function's last deployment of a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastFolder {
    /// The number of the version that matched the folder.
    pub number: u64,
    /// Identifies the stack file that listed the function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
}

impl History {
    /// Whether nothing has been recorded.
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}

impl Change<'_> {
    /// Records a change that followed `before`. It `is_new` unless it has changed nothing.
    pub(super) fn record_version(
        &mut self,
        name: &FunctionName,
        before: Option<&Function>,
        is_new: bool,
        origin: Origin,
        sent: Option<BTreeSet<String>>,
    ) {
        let Some(function) = self.state.functions.get_mut(name).map(Arc::make_mut) else {
            return;
        };
        let file = |function: &Function, path: &str| function.source.as_ref()?.file(path);
        function.history.sent = sent.unwrap_or_else(|| {
            let is_unchanged =
                |path: &&String| file(function, path) == before.and_then(|old| file(old, path));
            function
                .history
                .sent
                .iter()
                .filter(is_unchanged)
                .cloned()
                .collect()
        });
        if is_new {
            let history = &mut function.history;
            (history.number, history.origin) = (self.revision, origin);
            history.by = Some(self.actor.clone());
        }
    }
}
