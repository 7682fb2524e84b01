//! Restores pupils whose namespace or name has been taken since the backup was made.
//!
//! Only the teacher knows whether the current owner is the same child. The backed-up pupil therefore
//! returns as a separate member of their class, whom the teacher can merge. The items are rewritten before they reach
//! the log, so that applying them decides nothing.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{FunctionName, Message, functions::source::Source, message};

use super::{Item, SavedFunction};
use crate::{
    access::namespaces::Namespace,
    functions::{Function, secrets::SecretName},
    lessons::Pupil,
    merges::change_author,
    state::State,
};

/// The number of characters of a name that leave room for ` (backup 2)` on the join page.
const MAX_NAME_STEM: usize = 19;

/// The number of characters of a namespace that leave room for `-backup-2`.
const MAX_NAMESPACE_STEM: usize = 50;

/// Where one pupil's work goes.
#[derive(Debug)]
struct Place {
    namespace: String,
    name: String,
    /// The name of the classmate who has taken this pupil's name.
    namesake: Option<String>,
    /// Whether the work was restored and merged before. If so, `namespace` is the namesake's.
    is_merged: bool,
}

/// The pupils who cannot be restored as they were, by their namespace in the backup.
#[derive(Debug)]
pub struct DisplacedPupils(BTreeMap<String, Place>);

impl DisplacedPupils {
    /// Finds a place for each such pupil among `items`. `is_same` compares names as the join page does. Planning the
    /// same backup again finds the same places.
    pub fn plan(state: &State, items: &[&Item], is_same: impl Fn(&str, &str) -> bool) -> Self {
        let saved: BTreeMap<_, _> = items.iter().filter_map(|item| namespace_of(item)).collect();
        let users = items.iter().filter_map(|item| match item {
            Item::User { name, user } => Some((name, &user.password_hash)),
            _ => None,
        });
        let passwords: BTreeMap<_, _> = users.collect();
        let taken = state.namespaces.keys().chain(state.users.keys());
        let mut taken: BTreeSet<String> = taken
            .chain(saved.keys().chain(passwords.keys()).copied())
            .cloned()
            .collect();
        let mut places = BTreeMap::<String, Place>::new();
        for (&old, &stored) in &saved {
            let Some(pupil) = &stored.pupil else { continue };
            let stem = format!("{old:.MAX_NAMESPACE_STEM$}-backup");
            // A namespace keeps its time of creation, which tells pupils of the same name apart.
            let present = state.namespaces.iter().find(|(name, namespace)| {
                namespace.created == stored.created && (*name == old || name.starts_with(&stem))
            });
            if present.is_some_and(|(name, _)| name == old) {
                continue;
            }
            let present = present.map(|(name, _)| name.as_str());
            let namesake = state
                .pupils(&pupil.lesson)
                .find(|(namespace, other)| Some(*namespace) != present && is_same(&other.name, &pupil.name));
            let is_other_user = state
                .users
                .get(old)
                .is_some_and(|user| passwords.get(old).copied() != Some(&user.password_hash));
            let merged = namesake
                .filter(|(into, _)| present.is_none() && was_merged(state, items, (old, pupil), into));
            let namespace = match present.or(merged.map(|(into, _)| into)) {
                Some(namespace) => namespace.to_owned(),
                None if namesake.is_none() && !is_other_user && !state.namespaces.contains_key(old) => {
                    continue;
                }
                None => first_free(&stem, '-', "", |name| taken.insert(name.to_owned())),
            };
            let name = match (state.pupil(&namespace), namesake) {
                (Some(present), _) => present.name.clone(),
                (None, None) => pupil.name.clone(),
                (None, Some(_)) => {
                    let stem = format!("{:.MAX_NAME_STEM$}", pupil.name);
                    first_free(&format!("{} (backup", stem.trim_end()), ' ', ")", |name| {
                        let all = state.namespaces.values().chain(saved.values().copied());
                        let class = all
                            .filter_map(|other| other.pupil.as_ref())
                            .filter(|other| other.lesson == pupil.lesson);
                        let mut names = class
                            .map(|other| &other.name)
                            .chain(places.values().map(|place| &place.name));
                        !names.any(|other| is_same(other, name))
                    })
                }
            };
            let place = Place {
                namespace,
                name,
                namesake: namesake.map(|(_, other)| other.name.clone()),
                is_merged: merged.is_some(),
            };
            places.insert(old.clone(), place);
        }
        Self(places)
    }

    /// Forgets the pupils whose namespace in the backup is not to be restored.
    pub fn retain(&mut self, is_restored: impl Fn(&str) -> bool) {
        self.0.retain(|old, _| is_restored(old));
    }

    /// Returns the name under which the backup's secret `name` is restored.
    pub fn secret(&self, name: &SecretName) -> SecretName {
        SecretName::new(self.namespace(name.namespace()), name.name())
    }

    fn namespace<'a>(&'a self, old: &'a str) -> &'a str {
        self.0.get(old).map_or(old, |place| &place.namespace)
    }

    /// Returns `item` as it must be restored, or `None` if its owner already has it.
    pub fn relocate(&self, mut item: Item) -> Option<Item> {
        let moved = |old: &String| self.namespace(old).to_owned();
        match &mut item {
            Item::Namespace { name, namespace } => {
                if let Some(place) = self.0.get(name.as_str())
                    && let Some(pupil) = &mut Arc::make_mut(namespace).pupil
                {
                    name.clone_from(&place.namespace);
                    pupil.name.clone_from(&place.name);
                    // A merge would otherwise let the old devices open the namesake's work without approval.
                    if place.namesake.is_some() {
                        pupil.forget_sign_in();
                    }
                }
            }
            Item::Lesson { lesson, .. } => {
                // A class is private unless its teacher is known to have shared it.
                Arc::make_mut(lesson).is_private = !lesson.is_shared;
            }
            Item::User { name, user } => {
                *name = moved(name);
                user.namespaces = user
                    .namespaces
                    .as_ref()
                    .map(|all| all.iter().map(moved).collect());
            }
            Item::Lock { lock, .. } => Arc::make_mut(lock).namespace = moved(&lock.namespace),
            Item::Wheel { wheel, .. } => {
                Arc::make_mut(wheel).downloaded_for = wheel.downloaded_for.as_ref().map(moved);
            }
            Item::Function(saved) => {
                let old = saved.spec.name.clone();
                if let Some(place) = self.0.get(old.namespace()) {
                    if place.is_merged {
                        return None;
                    }
                    Arc::make_mut(&mut saved.spec).name = FunctionName::new(old.name(), &place.namespace)
                        .expect("the suffix keeps a namespace valid");
                    let fallbacks = saved.fallbacks.iter_mut().filter_map(|kept| kept.source.as_mut());
                    change_author(
                        fallbacks.chain(&mut saved.source),
                        &mut saved.earlier_sources,
                        &mut saved.earlier_files,
                        &mut saved.history,
                        old.namespace(),
                        &place.namespace,
                    );
                }
            }
            _ => {}
        }
        Some(item)
    }

    /// Tells the teacher where each pupil's work is, and how to merge it.
    pub fn notices(&self) -> Vec<Message> {
        let separate = self.0.iter().filter(|(_, place)| !place.is_merged);
        separate.map(|(old, place)| match &place.namesake {
            Some(namesake) => message!(
                "backup.pupil-rejoined",
                "{namesake} has joined again since this backup, so the old work is restored as the pupil “{name}”. If both are the same person, open Classes, select {namesake}, and choose “{name}” under “Merge or give back work”.",
                namesake,
                name = place.name
            ),
            None => message!(
                "backup.pupil-moved",
                "The work of {name} is restored to namespace {namespace}, because {old} was taken. To give it to a classmate, open Classes, select that pupil, then “Merge or give back work”.",
                name = place.name,
                namespace = place.namespace,
                old
            ),
        }).collect()
    }
}

fn namespace_of(item: &Item) -> Option<(&String, &Arc<Namespace>)> {
    match item {
        Item::Namespace { name, namespace } => Some((name, namespace)),
        _ => None,
    }
}

/// Joins `stem` and `end`, with the lowest number between them that is needed to make the result free.
fn first_free(stem: &str, separator: char, end: &str, mut is_free: impl FnMut(&str) -> bool) -> String {
    let numbered = (2..).map(|number: u32| format!("{stem}{separator}{number}{end}"));
    let mut names = [format!("{stem}{end}")].into_iter().chain(numbered);
    names
        .find(|name| is_free(name))
        .expect("there are more numbers than names")
}

/// Whether the pupil `into` has received the backed-up pupil's work, and still has all of it. A merge leaves no record,
/// but it keeps the times at which code was saved.
fn was_merged(state: &State, items: &[&Item], (old, pupil): (&String, &Pupil), into: &str) -> bool {
    let saved = items.iter().filter_map(|item| item.function());
    let saved: Vec<_> = saved.filter(|saved| saved.spec.name.namespace() == old).collect();
    let versions: Vec<_> = state
        .functions_in(into)
        .flat_map(|(_, function)| function.sources())
        .collect();
    let has_code = |code: &Arc<Source>| {
        let mut drafts = state.pupil(into).into_iter().flat_map(|pupil| &pupil.drafts);
        drafts.any(|draft| draft.source == *code) || versions.iter().any(|version| version.source == *code)
    };
    // Code from before `into` joined can only have arrived in a merge.
    let joined = state.namespaces.get(into).map(|namespace| namespace.created);
    let mut sources = saved.iter().filter_map(|saved| saved.source.as_ref());
    sources.any(|source| Some(source.at) < joined && versions.iter().any(|version| version.at == source.at))
        && pupil.drafts.iter().all(|draft| has_code(&draft.source))
        && saved.iter().all(|saved| {
            state
                .functions_in(into)
                .any(|(_, function)| holds(state, function, saved))
        })
}

/// Whether `function` has the code of `saved` among its versions, and the same data.
fn holds(state: &State, function: &Function, saved: &SavedFunction) -> bool {
    let keys = state.keys(&function.spec.name);
    function.spec.image == saved.spec.image
        && (saved.keys.is_empty() || keys.is_some_and(|keys| keys.values == saved.keys))
        && saved.source.as_ref().is_none_or(|source| {
            function.sources().any(|version| version.source == source.source)
                && function
                    .source
                    .as_ref()
                    .is_some_and(|current| current.data_files() == source.data_files())
        })
}
