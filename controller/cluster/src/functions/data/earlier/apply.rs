//! State transitions for earlier files. Changing any of their limits requires new actions.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{
    FunctionName, Message,
    functions::source::{DataFile, check_data_size, database_files},
    ids::DEFAULT_NAMESPACE,
    message,
    v1::EarlierFilesCause as Cause,
};

use super::{EarlierFiles, FileSet, StoredSet};
use crate::{
    Action,
    access::shares::Tier,
    functions::{
        Function,
        data::{
            origins::{self, Origins},
            storage,
        },
    },
    state::{
        State,
        activity::{About, Event, Kind},
        apply::Change,
        outcome::Refusal,
    },
    time::has_passed,
};

/// The maximum number of sets per function.
const MAX_SETS: usize = 5;

/// The storage for the earlier files of all namespaces except `openfaas-fn`, in bytes.
const POOL: u64 = 256 << 20;

/// The longest pause between uploads that form one set.
const UPLOAD_PAUSE: Duration = Duration::from_secs(60);

impl Change<'_> {
    fn earlier_files(&mut self, name: &FunctionName) -> Option<&mut EarlierFiles> {
        let function = Arc::make_mut(self.state.functions.get_mut(name)?);
        Some(Arc::make_mut(&mut function.earlier_files))
    }

    /// Stores `set`, and removes the older sets that no longer fit.
    pub(crate) fn add_file_set(&mut self, name: &FunctionName, set: FileSet) {
        self.record_once(name, set.notice(name));
        let new = StoredSet {
            id: self.revision,
            at: self.at,
            by: self.actor.clone(),
            set,
        };
        let Some(earlier) = self.earlier_files(name) else {
            return;
        };
        // A repeated request must not push out other sets.
        earlier.sets.retain(|stored| stored.set != new.set);
        match earlier.sets.last_mut() {
            Some(last) if is_same_upload(last, &new) => {
                last.at = new.at;
                last.set.files.extend(new.set.files);
            }
            _ => earlier.sets.push(new),
        }
        while let Some(name) = next_to_shrink(self.state, name) {
            let Some(earlier) = self.earlier_files(&name) else {
                return;
            };
            earlier.sets.remove(0);
            earlier.removed_early = earlier.removed_early.saturating_add(1);
            let text = message!(
                "files.removed-early",
                "The oldest earlier files of {name} were removed early, to make room for newer ones.",
                name
            );
            self.record_once(&name, text);
        }
    }

    pub(crate) fn delete_file_set(&mut self, name: &FunctionName, id: u64) {
        if let Some(earlier) = self.earlier_files(name) {
            earlier.sets.retain(|stored| stored.id != id);
            if earlier.sets.is_empty() {
                earlier.removed_early = 0;
            }
        }
    }

    /// Stores the origins of changed files, and forgets those that no longer apply.
    pub(crate) fn update_origins(&mut self, name: &FunctionName, changed: Origins) {
        let current = self.state.current_source(name).ok().cloned();
        if let Some(earlier) = self.earlier_files(name) {
            earlier.origins.extend(changed);
            origins::prune(&mut earlier.origins, current.as_deref());
        }
    }

    /// Applies `action`, and creates a set for each function in which it replaced files.
    pub(super) fn keep_replaced_files(&mut self, action: Action) -> Result<(), Refusal> {
        let cause = if matches!(action, Action::Task(_)) {
            Cause::Handout
        } else {
            Cause::Code
        };
        let before = Vec::from_iter(self.state.functions.values().cloned());
        self.keeps_files = true;
        action.apply(self)?;
        for old in before {
            if self
                .state
                .functions
                .get(&old.spec.name)
                .is_some_and(|new| !Arc::ptr_eq(new, &old))
            {
                self.keep_files_of(&old, cause);
            }
        }
        Ok(())
    }

    fn keep_files_of(&mut self, old: &Function, cause: Cause) {
        let name = &old.spec.name;
        let (Some(before), Some(function)) = (&old.source, self.state.functions.get_mut(name)) else {
            return;
        };
        let after = &mut Arc::make_mut(function).source;
        // Text that a person wrote is in the history of the source code instead.
        let is_stored = |path: &String| before.data.contains_key(path) || origins::find(old, path).is_some();
        let paths = before.data.keys().chain(before.source.files.keys());
        let replaced: Vec<_> = paths
            .filter(|path| {
                is_stored(path) && before.file(path) != after.as_ref().and_then(|after| after.file(path))
            })
            .collect();
        let cause = if after.is_some() { cause } else { Cause::Image };
        let mut set = FileSet::of(before, replaced.iter().copied(), cause);
        set.files.retain(|path, _| is_stored(path));
        if let Some(after) = after {
            // A text file that replaces a database must not inherit its journals.
            for path in replaced {
                let [database, journals @ ..] = database_files(path);
                if database == *path && !after.data.contains_key(path) {
                    Arc::make_mut(after)
                        .data
                        .retain(|other, _| !journals.contains(other));
                }
            }
        }
        self.update_origins(name, Origins::new());
        if set.bytes() > 0 {
            self.add_file_set(name, set);
        }
    }

    /// Records `text` unless it was recorded recently, so that a series of saves cannot flood the activity list.
    pub(super) fn record_once(&mut self, name: &FunctionName, text: Message) {
        let is_repeat = |event: &Event| event.text == text && self.is_recent(event);
        if !self.state.activity().any(is_repeat) {
            self.record(Kind::Function, About::function(name.clone()), text);
        }
    }
}

/// Whether `new` continues the upload of a folder, which would otherwise use up all sets at once.
fn is_same_upload(last: &StoredSet, new: &StoredSet) -> bool {
    let (taken, count) = (last.set.restored(), last.set.files.len() + new.set.files.len());
    [last.set.cause, new.set.cause] == [Cause::Upload; 2]
        && last.by == new.by
        && !has_passed(last.at, UPLOAD_PAUSE, new.at)
        && !new.set.files.keys().any(|path| taken.contains_key(path))
        && check_data_size(count, last.set.bytes() + new.set.bytes()).is_ok()
}

/// Returns the function that must give up its oldest set after `grown` has gained one. The new set always stays.
fn next_to_shrink(state: &State, grown: &FunctionName) -> Option<FunctionName> {
    if state.function(grown)?.earlier_files.sets.len() > MAX_SETS {
        return Some(grown.clone());
    }
    let oldest_in = |namespace: &str| {
        let sets = state
            .functions_in(namespace)
            .map(|(name, function)| (name, &function.earlier_files.sets));
        let spare = sets.filter(|(name, sets)| sets.len() > usize::from(*name == grown));
        spare
            .min_by_key(|(_, sets)| sets[0].id)
            .map(|(name, _)| name.clone())
    };
    let mut files: BTreeMap<&str, Vec<&DataFile>> = BTreeMap::new();
    for (name, function) in state.functions() {
        files
            .entry(name.namespace())
            .or_default()
            .extend(function.earlier_files.in_sets());
    }
    let share = match Tier::of(state, grown.namespace()) {
        Tier::Default => 128 << 20,
        Tier::Ordinary => 32 << 20,
        Tier::Pupil => 12 << 20,
    };
    if storage(files.get(grown.namespace())?.iter().copied()) > share {
        return oldest_in(grown.namespace());
    }
    files.remove(DEFAULT_NAMESPACE);
    if storage(files.values().flatten().copied()) <= POOL {
        return None;
    }
    let users = files
        .iter()
        .filter_map(|(namespace, files)| Some((storage(files.iter().copied()), oldest_in(namespace)?)));
    users.max().map(|(_, name)| name)
}
