//! Carries out a merge. Quotas and storage shares are not checked, because a merge does not increase the amount of
//! stored data.

use std::sync::Arc;

use api::{FunctionName, message};

use super::{Merge, change_author, is_edited};
use crate::{
    functions::{Function, secrets::Secret},
    state::{
        State,
        activity::{About, Kind},
        apply::Change,
        outcome::Refusal,
    },
};

impl Merge {
    /// Whether the planned merge is still safe in `state`: it must move everything, drop no newer work, and overwrite
    /// nothing.
    fn is_still_valid(&self, state: &State) -> bool {
        let moves = |name: &FunctionName| self.functions.iter().any(|(old, _)| old == name);
        let is_possible = |(old, new): &(FunctionName, Option<FunctionName>)| {
            state.function(old).is_some_and(|function| match new {
                Some(new) => state.function(new).is_none() || moves(new),
                None => {
                    function.sources().all(|source| source.version <= self.based_on.0)
                        && !is_edited(state, function)
                        && state.keys(old).is_none()
                }
            })
        };
        let mut secrets = state
            .secrets()
            .iter()
            .filter(|(name, _)| name.namespace() == self.from);
        state.functions_in(&self.from).all(|(name, _)| moves(name))
            && self.functions.iter().all(is_possible)
            && secrets.all(|(name, secret)| {
                secret.version <= self.based_on.0 && self.secrets.contains_key(name.name())
            })
            && self.secrets.values().all(|(new, _)| state.secret(new).is_none())
    }
}

impl Change<'_> {
    pub(crate) fn merge_pupil(&mut self, code: &str, merge: Merge) -> Result<(), Refusal> {
        let title = self.state.check_pupil(code, &merge.into)?;
        self.check_namespace(&merge.from)?;
        let source = self.state.pupil(&merge.from).cloned();
        let is_elsewhere = source.as_ref().is_some_and(|pupil| pupil.lesson != code);
        if is_elsewhere || merge.from == merge.into || !merge.is_still_valid(self.state) {
            return Err(Refusal::MergeOutdated);
        }
        for (old, new) in &merge.functions {
            self.move_results(old, new.as_ref());
            match new {
                Some(new) => self.merge_function(old, new, &merge),
                None => self.delete_function(old),
            }
        }
        if let Some(source) = source {
            // The remaining drafts belong to functions that have not been created yet.
            let drafts = self.state.pupil(&merge.from).map(|rest| rest.drafts.clone());
            self.with_pupil(&merge.into, |pupil| {
                pupil.drafts.extend(drafts.into_iter().flatten());
                pupil.drafts.sort_by_key(|draft| draft.at);
                pupil.pictures = pupil.pictures.or(source.pictures);
                source
                    .devices
                    .into_iter()
                    .for_each(|device| pupil.add_device(device));
                pupil.locked_devices.extend(source.locked_devices);
            });
        }
        for (name, value) in merge.secrets.into_values() {
            let version = self.revision;
            self.state
                .secrets
                .insert(name, Arc::new(Secret { version, value }));
        }
        self.erase(&merge.from);
        let text = message!("lessons.work-merged", "Work was merged in {title}.", title);
        self.record(Kind::Class, About::bramble(), text);
        Ok(())
    }

    /// Moves the drafts, the progress and the review of the function `old`, or drops them if it has no `new` name.
    pub(crate) fn move_results(&mut self, old: &FunctionName, new: Option<&FunctionName>) {
        let (mut drafts, mut progress, mut review) = (Vec::new(), None, None);
        self.with_pupil(old.namespace(), |pupil| {
            drafts.extend(pupil.drafts.extract_if(.., |draft| draft.function == old.name()));
            progress = pupil.progress.remove(old.name());
            review = pupil.reviews.remove(old.name());
        });
        let Some(new) = new else { return };
        for draft in &mut drafts {
            new.name().clone_into(&mut Arc::make_mut(draft).function);
        }
        self.with_pupil(new.namespace(), |pupil| {
            pupil.drafts.extend(drafts);
            pupil
                .progress
                .extend(progress.map(|progress| (new.name().to_owned(), progress)));
            pupil
                .reviews
                .extend(review.map(|review| (new.name().to_owned(), review)));
        });
    }

    fn merge_function(&mut self, old: &FunctionName, new: &FunctionName, merge: &Merge) {
        let requires_auth = self.state.requires_auth(&merge.from);
        self.move_function(old, new, |function| {
            if old.namespace() == merge.from {
                let renamed = |name: &String| {
                    merge
                        .secrets
                        .get(name)
                        .map_or(name.as_str(), |(new, _)| new.name())
                        .to_owned()
                };
                for spec in function.specs_mut() {
                    spec.secrets = spec.secrets.iter().map(renamed).collect();
                }
            }
            if requires_auth {
                Arc::make_mut(&mut function.spec).require_auth();
            }
            change_author(
                function.older_sources.values_mut().chain(&mut function.source),
                &mut function.earlier_sources,
                &mut function.earlier_files,
                &mut function.history,
                &merge.from,
                &merge.into,
            );
        });
    }

    /// Moves a function with its history, fallbacks, data files and key-value data. The moved function sleeps until it is called.
    pub(crate) fn move_function(
        &mut self,
        old: &FunctionName,
        new: &FunctionName,
        adapt: impl FnOnce(&mut Function),
    ) {
        let Some(mut function) = self.state.function(old).cloned() else {
            return;
        };
        let keys = self.state.kv.get(old).cloned();
        self.delete_function(old);
        Arc::make_mut(&mut function.spec).name = new.clone();
        adapt(&mut function);
        // A function without a history loses its fallback, because stored commands must keep their result.
        let kept = if function.history.is_unused() {
            Vec::new()
        } else {
            function.kept_versions()
        };
        let mut function = Function {
            version: self.revision,
            wanted: 0,
            scaled_by_load: false,
            // The new creation time resets the function's totals and schedules.
            created: self.at,
            ..function
        };
        self.state.adopt_versions(&mut function, kept);
        self.state.functions.insert(new.clone(), Arc::new(function));
        self.state.kv.extend(keys.map(|keys| (new.clone(), keys)));
        self.route_changed(new);
        self.announce_policy(new, None);
    }
}
