//! The state transition that makes a change to a function one version.

use std::sync::Arc;

use api::FunctionName;

use super::{Evidence, Extras, Origin, history::LastFolder};
use crate::{
    Action,
    functions::{
        Function,
        data::{FileChanges, check_folders, check_path},
        fallback::Stage,
        source::SourceVersion,
    },
    state::{
        apply::Change,
        outcome::{Refusal, Stale},
    },
};

fn source_version(function: Option<&Function>) -> Option<u64> {
    Some(function?.source.as_ref()?.version)
}

impl Change<'_> {
    pub(super) fn put_version(
        &mut self,
        name: &FunctionName,
        action: Action,
        extras: Extras,
        replaced: Option<Evidence>,
    ) -> Result<(), Refusal> {
        let before = self.state.functions.get(name).cloned();
        let code_before = source_version(before.as_deref());
        let Extras {
            origin,
            files,
            image,
            stack,
        } = extras;
        if files.as_ref().is_some_and(|files| files.based_on != code_before) {
            return Err(Refusal::Stale(Stale::Function(name.clone())));
        }
        self.has_planned_files = files.is_some();
        action.apply(self)?;
        if origin == Origin::Run {
            if let Some(before) = before {
                self.share_run_files(&before);
            }
            return Ok(());
        }
        let (mut changes, sent) = files.map(|files| (files.changes, files.sent)).unzip();
        let unchanged = changes.take_if(|changes| {
            changes.source = None;
            changes.is_empty() && changes.replaced.is_none()
        });
        let Some(function) = self.state.function(name) else {
            return Ok(());
        };
        // Deploying a version again gives it another trial, because its cause may have been outside the function.
        let has_failed = matches!(function.stage(), Some(Stage::NotReady | Stage::Failed))
            || replaced.is_some_and(|replaced| replaced.number == function.number() && !replaced.works);
        let is_retry =
            has_failed && function.version != self.revision && source_version(Some(function)) == code_before;
        if let Some(current) = source_version(Some(function))
            && let Some(changes) = changes.or_else(|| is_retry.then(FileChanges::default))
        {
            // This cannot be refused, since no text changes.
            self.change_files(name, current, changes)?;
        } else if self.has_planned_files {
            self.update_origins(name, unchanged.map_or_default(|changes| changes.origins));
        }
        let Some(function) = self.state.functions.get_mut(name) else {
            return Ok(());
        };
        let is_new = function.version == self.revision || source_version(Some(function)) != code_before;
        if image.is_some() {
            Arc::make_mut(function).image = image;
        }
        if is_new && let Some(before) = &before {
            self.begin_trial(before, replaced);
        }
        self.record_sent(name, before.as_deref(), sent);
        if is_new {
            self.record_version(name, before.as_deref(), origin, replaced);
        }
        if origin == Origin::Folder
            && let Some(function) = self.state.functions.get_mut(name).map(Arc::make_mut)
        {
            let number = function.number();
            function.history.folder = Some(LastFolder { number, stack });
        }
        Ok(())
    }

    /// Gives the older versions that may still serve the files that a run has written since `before`.
    fn share_run_files(&mut self, before: &Function) {
        let name = &before.spec.name;
        let Some(function) = self.state.functions.get_mut(name).map(Arc::make_mut) else {
            return;
        };
        function.history.number = before.number();
        let (Some(old), Some(new)) = (&before.source, &function.source) else {
            return;
        };
        for other in function.older_sources.values_mut() {
            copy_changes(old, new, Arc::make_mut(other));
        }
        if !function.older_sources.is_empty() {
            self.send_orders_of(name);
        }
    }
}

/// Changes the files of `other` in the way that `new` differs from `old`, unless that would break its code.
fn copy_changes(old: &SourceVersion, new: &SourceVersion, other: &mut SourceVersion) {
    let paths = [old, new].map(|version| version.source.files.keys().chain(version.data.keys()));
    for path in paths.into_iter().flatten() {
        let (text, data) = (new.source.files.get(path), new.data.get(path));
        if (text, data) == (old.source.files.get(path), old.data.get(path)) {
            continue;
        }
        let names = other.source.files.keys().chain(other.data.keys());
        if check_path(&other.source, path).is_err() || check_folders(names.chain([path])).is_err() {
            continue;
        }
        other.data.remove(path);
        other.data.extend(data.map(|data| (path.clone(), data.clone())));
        if other.source.files.get(path) != text {
            let files = &mut Arc::make_mut(&mut other.source).files;
            files.remove(path);
            files.extend(text.map(|text| (path.clone(), text.clone())));
        }
    }
    other.saved_as = Some(other.first_version());
    other.version = new.version;
}
