//! Plans how to merge another namespace into a pupil's namespace.
//!
//! If both namespaces have a function of the same name, one of the two gets a number, as in `dice-2`. The function that
//! a pupil has worked on keeps the name, because tasks are matched by name. A handed-out copy of a task is dropped if
//! all of its content is also in the other function or in the task. This keeps duplicates from filling the pupil's
//! quota.

mod action;
mod apply;
pub mod drafts;
pub mod leftovers;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{FunctionName, FunctionSpec, Revision, functions::spec::TASK, v1};
use serde::{Deserialize, Serialize};

pub use action::MergeAction;

use crate::{
    functions::{
        Function,
        data::earlier::EarlierFiles,
        secrets::SecretName,
        source::{SourceVersion, earlier::EarlierSources},
        versions::History,
    },
    sealed::Sealed,
    state::{State, command::Actor},
};

/// The maximum length of a function name before a suffix such as `-2` is added. It leaves room for the suffix.
const MAX_STEM: usize = 58;

/// The functions and secrets that a merge moves, with their new names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Merge {
    /// The namespace that is emptied and removed.
    pub from: String,
    /// The namespace of the pupil who receives the functions and secrets.
    pub into: String,
    /// The state revision on which the plan is based.
    pub based_on: Revision,
    /// The functions that move, in order, each with its new name. A function without a new name is dropped.
    pub functions: Vec<(FunctionName, Option<FunctionName>)>,
    /// Maps the name of each secret in `from` to its new name and its value. The value is re-encrypted for the new
    /// name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, (SecretName, Sealed)>,
}

impl Merge {
    /// Plans moving everything in the namespace `from` to the pupil's namespace `into`. `reseal` re-encrypts a secret's
    /// value for the secret's new name.
    ///
    /// # Errors
    /// If `reseal` fails.
    pub fn plan<E>(
        state: &State,
        from: &str,
        into: &str,
        reseal: impl Fn(&SecretName, &SecretName) -> Result<Sealed, E>,
    ) -> Result<Self, E> {
        let all = state.secrets().keys();
        let both = all.filter(|name| [from, into].contains(&name.namespace()));
        let mut used = both.clone().map(|name| name.name().to_owned()).collect();
        let mut secrets = BTreeMap::new();
        for old in both.filter(|name| name.namespace() == from) {
            let mut new = SecretName::new(into, old.name());
            if state.secret(&new).is_some() {
                new = SecretName::new(into, &numbered(old.name(), &mut used));
            }
            let value = reseal(old, &new)?;
            secrets.insert(old.name().to_owned(), (new, value));
        }
        Ok(Self {
            from: from.to_owned(),
            into: into.to_owned(),
            based_on: state.revision(),
            functions: moves(state, from, into),
            secrets,
        })
    }

    /// Returns the old and new names of the functions and secrets that the merge renames.
    pub fn renamed(&self) -> v1::Merged {
        let changed = |old: &str, new: &str| (old != new).then(|| (old.to_owned(), new.to_owned()));
        let (functions, secrets) = (self.functions.iter(), self.secrets.iter());
        v1::Merged {
            renamed: functions
                .filter_map(|(old, new)| changed(old.name(), new.as_ref()?.name()))
                .collect(),
            renamed_secrets: secrets
                .filter_map(|(old, (new, _))| changed(old, new.name()))
                .collect(),
        }
    }
}

/// Appends the lowest number to `name` that gives a name not in `used`. Adds the result to `used` and returns it.
pub(crate) fn numbered(name: &str, used: &mut BTreeSet<String>) -> String {
    let stem: String = name.chars().take(MAX_STEM).collect();
    let mut names = (2..).map(|number: u32| format!("{stem}-{number}"));
    let free = names.find(|name| used.insert(name.clone()));
    free.expect("there are more numbers than names")
}

fn moves(state: &State, from: &str, into: &str) -> Vec<(FunctionName, Option<FunctionName>)> {
    let both = state.functions_in(from).chain(state.functions_in(into));
    let mut used = both.map(|(name, _)| name.name().to_owned()).collect();
    let named = |name: &str| FunctionName::new(name, into).expect("a number keeps a name valid");
    let mut moves = Vec::new();
    for (old, incoming) in state.functions_in(from) {
        let mut new = Some(named(old.name()));
        if let Some(own) = state.function(&named(old.name())) {
            let task = state.lesson_of(into).and_then(|class| {
                let task = class.tasks.iter().find(|task| task.name() == old.name());
                state.function(task?)
            });
            let mut numbered_name = || Some(named(&numbered(old.name(), &mut used)));
            if is_redundant(state, incoming, own, task) {
                new = None;
            } else if is_redundant(state, own, incoming, task) {
                moves.push((own.spec.name.clone(), None));
            } else if is_edited(state, incoming) && !is_edited(state, own) {
                moves.push((own.spec.name.clone(), numbered_name()));
            } else {
                new = numbered_name();
            }
        }
        moves.push((old.clone(), new));
    }
    moves
}

/// Credits the code and data files of the user `from` to `into`, so that they still count as the pupil's own work in
/// another namespace.
pub(crate) fn change_author<'a>(
    in_use: impl Iterator<Item = &'a mut Arc<SourceVersion>>,
    earlier: &mut EarlierSources,
    files: &mut Arc<EarlierFiles>,
    history: &mut History,
    from: &str,
    into: &str,
) {
    let (former, owner) = (Actor::User(from.to_owned()), Actor::User(into.to_owned()));
    let credit = |author: &mut Actor| {
        if *author == former {
            author.clone_from(&owner);
        }
    };
    let credit_code = |version: &mut Arc<SourceVersion>| {
        let version = Arc::make_mut(version);
        let files = version.data.values_mut().map(|file| &mut file.by);
        files.chain([&mut version.by]).for_each(credit);
    };
    let mut versions = earlier.versions();
    versions.iter_mut().for_each(credit_code);
    *earlier = versions.into();
    in_use.for_each(credit_code);
    let sets = Arc::make_mut(files).sets.iter_mut();
    sets.map(|stored| &mut stored.by).for_each(credit);
    history.authors_mut().for_each(credit);
}

/// Whether the function's owner has edited the function or has a draft for it.
fn is_edited(state: &State, function: &Function) -> bool {
    let name = &function.spec.name;
    let owner = Actor::User(name.namespace().to_owned());
    let mut drafts = state
        .pupil(name.namespace())
        .into_iter()
        .flat_map(|pupil| &pupil.drafts);
    let mut data = function.source.iter().flat_map(|source| source.data.values());
    function.source.is_none()
        || function.sources().any(|version| version.by == owner)
        || data.any(|file| file.by == owner)
        || drafts.any(|draft| draft.function == name.name())
}

/// Whether `copy` can be dropped: it has been neither edited nor reviewed, and its code, files and settings also exist
/// in `other` or `task`. The contents are compared because a teacher may have changed `copy` while helping the pupil.
fn is_redundant(state: &State, copy: &Function, other: &Function, task: Option<&Function>) -> bool {
    let retained: Vec<_> = [other]
        .into_iter()
        .chain(task)
        .flat_map(Function::sources)
        .collect();
    let survives = copy.sources().all(|version| {
        // Compare file by file, because a pupil's copy of a task lacks the teacher-only files.
        let has_text = |(path, text)| {
            retained
                .iter()
                .any(|retained| retained.source.files.get(path) == Some(text))
        };
        let has_data = |(path, file)| {
            retained
                .iter()
                .any(|retained| retained.data_files().get(&path) == Some(&file))
        };
        version.source.files.iter().all(has_text) && version.data_files().into_iter().all(has_data)
    });
    let has_settings = |model: &Function| has_settings_of(state, copy, model);
    survives
        && (has_settings(other) || task.is_some_and(has_settings))
        && !is_edited(state, copy)
        && state.review(&copy.spec.name).is_none()
        && copy
            .earlier_files
            .sets
            .iter()
            .all(|stored| stored.set.cause == v1::EarlierFilesCause::Handout)
        && state.keys(&copy.spec.name).is_none()
}

/// Whether `copy` has the variables, schedule and other settings that a new copy of `model` would have.
fn has_settings_of(state: &State, copy: &Function, model: &Function) -> bool {
    let mut spec = FunctionSpec::clone(&model.spec);
    if state.is_task(&spec) {
        spec.annotations.remove(TASK);
        spec.secrets.clear();
    }
    spec.name = copy.spec.name.clone();
    *state.with_memory_bounds(Arc::new(spec)) == *copy.spec
}
