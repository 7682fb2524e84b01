//! Code that pupils have typed but not saved.
//!
//! Each open editor has its own draft, so two devices never overwrite each other's work. The leader collects changes in
//! [`PendingDrafts`], which also enforces the limits. It then writes all pupils' changes with one [`DraftAction`].

mod pending;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt, sync::Arc};

use api::{FunctionName, Timestamp, functions::source::Source, lessons::drafts::ListedDraft};
use serde::{Deserialize, Serialize};

pub use pending::{DraftError, PendingDrafts};

use crate::{
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// The unsaved code of one function on one device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Draft {
    /// The function's short name, or an empty string if the function does not exist yet.
    pub function: String,
    /// The id of the editor in which the draft was typed.
    pub editor: String,
    /// The version of the source code that the pupil started from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u64>,
    /// The code.
    pub source: Arc<Source>,
    /// When the draft was last changed.
    pub at: Timestamp,
}

impl Draft {
    /// Returns a number that changes whenever the draft does.
    pub fn tag(&self) -> u64 {
        self.at.millis()
    }

    /// Returns the draft as the API shows it.
    pub fn view(&self) -> ListedDraft {
        ListedDraft {
            editor: self.editor.clone(),
            tag: self.tag(),
            function: self.function.clone(),
            based_on: self.based_on,
            source: Source::clone(&self.source),
            at: self.at.to_rfc3339(),
        }
    }

    /// Whether the draft is for a new function, or for a function that still exists in `namespace`.
    fn has_target(&self, state: &State, namespace: &str) -> bool {
        self.function.is_empty()
            || FunctionName::new(&self.function, namespace)
                .is_ok_and(|name| state.current_source(&name).is_ok())
    }
}

/// Changes to one pupil's drafts, by editor. `None` removes a draft.
pub type DraftChanges = BTreeMap<String, Option<Arc<Draft>>>;

/// A change to drafts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DraftAction {
    /// Store and remove drafts. A draft is skipped if its pupil or function no longer exists.
    WriteDrafts {
        /// The changes, by namespace.
        pupils: BTreeMap<String, DraftChanges>,
    },
}

impl DraftAction {
    /// Returns the action that gives new editor ids to the drafts of `from` whose ids `into` also uses, if there are
    /// any. After a merge, a change to one such draft would otherwise replace both.
    pub fn before_merge(state: &State, from: &str, into: &str) -> Option<Self> {
        let (moving, staying) = (stored(state, from), stored(state, into));
        let ids = (1..).map(|number: u32| format!("merged{number}"));
        let free = ids.filter(|id| moving.iter().chain(staying).all(|draft| draft.editor != *id));
        let clashing = moving
            .iter()
            .filter(|draft| staying.iter().any(|other| other.editor == draft.editor));
        let mut changes = DraftChanges::new();
        for (draft, editor) in clashing.zip(free) {
            changes.insert(draft.editor.clone(), None);
            changes.insert(
                editor.clone(),
                Some(Arc::new(Draft {
                    editor,
                    ..Draft::clone(draft)
                })),
            );
        }
        (!changes.is_empty()).then(|| Self::WriteDrafts {
            pupils: [(from.to_owned(), changes)].into(),
        })
    }
}

impl FeatureAction for DraftAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        let Self::WriteDrafts { pupils } = self;
        for (namespace, changes) in pupils {
            let mut drafts = stored(change.state, &namespace).to_vec();
            overlay(&mut drafts, &changes);
            drafts.retain(|draft| draft.has_target(change.state, &namespace));
            change.set_drafts(&namespace, drafts);
        }
        Ok(())
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::Teach)
    }

    fn takes_space(&self) -> bool {
        let Self::WriteDrafts { pupils } = self;
        pupils.values().flat_map(BTreeMap::values).any(Option::is_some)
    }
}

impl fmt::Display for DraftAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::WriteDrafts { pupils } = self;
        write!(f, "store the drafts of {} pupils", pupils.len())
    }
}

impl Change<'_> {
    /// Removes each draft of the function `name` for which `obsolete` returns true.
    pub(crate) fn remove_drafts(&mut self, name: &FunctionName, obsolete: impl Fn(&Draft) -> bool) {
        let mut drafts = stored(self.state, name.namespace()).to_vec();
        drafts.retain(|draft| draft.function != name.name() || !obsolete(draft));
        self.set_drafts(name.namespace(), drafts);
    }

    pub(crate) fn set_drafts(&mut self, namespace: &str, drafts: Vec<Arc<Draft>>) {
        if stored(self.state, namespace) != drafts
            && let Some(namespace) = self.state.namespaces.get_mut(namespace)
            && let Some(pupil) = &mut Arc::make_mut(namespace).pupil
        {
            pupil.drafts = drafts;
        }
    }
}

/// Returns the short name of the function whose code or draft changed last. Returns `None` if the namespace has no
/// code, or if the last change was to a draft of a new function.
pub fn last_edited(state: &State, namespace: &str) -> Option<String> {
    let own = state.functions_in(namespace);
    let saved = own.filter_map(|(name, function)| Some((name.name(), function.source.as_ref()?)));
    // A pupil who joins late gets all tasks in one command, so the copies have the same version number. The order of
    // the tasks breaks the tie.
    let tasks = state.lesson_of(namespace).map_or(&[][..], |lesson| &lesson.tasks);
    let position = |name: &str| tasks.iter().position(|task| task.name() == name);
    let saved = saved.max_by_key(|(name, source)| (source.version, position(name)));
    let draft = stored(state, namespace).last();
    let draft = draft.filter(|draft| saved.is_none_or(|(_, source)| source.at < draft.at));
    let name = draft
        .map(|draft| draft.function.as_str())
        .or(saved.map(|(name, _)| name))?;
    (!name.is_empty()).then(|| name.to_owned())
}

/// Returns the drafts of `namespace` that have been written to the state, oldest first.
pub(crate) fn stored<'a>(state: &'a State, namespace: &str) -> &'a [Arc<Draft>] {
    state.pupil(namespace).map_or(&[], |pupil| &pupil.drafts)
}

fn overlay(drafts: &mut Vec<Arc<Draft>>, changes: &DraftChanges) {
    drafts.retain(|draft| !changes.contains_key(&draft.editor));
    drafts.extend(changes.values().flatten().cloned());
    drafts.sort_by_key(|draft| draft.at);
}
