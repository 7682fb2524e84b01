//! Plans how a task's starter reaches a copy on which a pupil has already worked.

use std::sync::Arc;

use api::{
    Message, ToMessage as _,
    functions::source::{Source, database_files},
    v1::EarlierFilesCause as Cause,
};

use super::{
    FileChanges, admit,
    earlier::{EarlierFilesAction, FileSet},
    plan::{FilePlan, Planner},
};
use crate::{
    access::shares::{Resource, Usage},
    functions::source::SourceVersion,
    state::{command::Actor, outcome::Refusal},
};

impl Planner<'_> {
    /// Adds the files of `starter` that the function lacks, and changes no others.
    pub fn add_missing(&self, starter: &SourceVersion) -> Result<FilePlan, Message> {
        let current = self.current()?;
        let exists =
            |path: &String| current.source.files.contains_key(path) || current.data.contains_key(path);
        // A journal would damage another copy of its database.
        let is_missing = |path: &str| !database_files(path).iter().any(exists);
        let (mut changes, mut source) = (FileChanges::default(), Source::clone(&current.source));
        for (path, text) in &starter.source.files {
            if is_missing(path) && path != starter.source.runtime.handler() {
                source.files.insert(path.clone(), text.clone());
            }
        }
        if source != *current.source {
            source.check().map_err(|error| error.message())?;
            changes.source = Some(Arc::new(source));
        }
        for (path, stored) in starter.data.iter().filter(|(path, _)| is_missing(path)) {
            changes.data.insert(path.clone(), Some(stored.file.clone()));
        }
        admit(self.state, self.name(), current, &changes)?;
        Ok(FilePlan {
            action: self.action(changes),
            ..FilePlan::default()
        })
    }

    /// Replaces all files with those of `starter`, and keeps them as earlier files. The code also becomes an earlier
    /// version.
    pub fn start_again(&self, starter: &SourceVersion) -> Result<FilePlan, Message> {
        let current = self.current()?;
        let mut changes = FileChanges {
            is_reset: true,
            ..FileChanges::default()
        };
        if current.source.runtime != starter.source.runtime {
            return Err(Refusal::NoSource(self.name().clone()).message());
        }
        if current.source != starter.source {
            self.check_room_beside_current(&starter.source)?;
            changes.source = Some(Arc::clone(&starter.source));
        }
        let differs = |path: &str| current.file(path) != starter.file(path);
        let pupil = Actor::User(self.name().namespace().to_owned());
        for path in current.data.keys().chain(starter.data.keys()) {
            let new = starter.data.get(path).map(|stored| &stored.file);
            if current
                .data
                .get(path)
                .is_none_or(|old| Some(&old.file) != new || old.by == pupil)
            {
                changes.data.insert(path.clone(), new.cloned());
            }
        }
        admit(self.state, self.name(), current, &changes)?;

        let replaced = current
            .source
            .files
            .keys()
            .chain(current.data.keys())
            .filter(|path| differs(path));
        let set = FileSet::of(current, replaced, Cause::Reset);
        let (texts, has_set) = (self.texts(&set), !set.files.is_empty());
        changes.replaced = has_set.then_some(set);
        Ok(FilePlan {
            action: self.action(changes),
            texts,
            has_set,
            notice: None,
        })
    }

    /// Copies the text files to a set, before a task starts again in another language.
    pub fn set_code_aside(&self) -> Result<FilePlan, Message> {
        let current = self.current()?;
        let set = FileSet::of(current, current.source.files.keys(), Cause::Reset);
        let (name, texts) = (self.name().clone(), self.texts(&set));
        Ok(FilePlan {
            action: Some(EarlierFilesAction::SetFilesAside { name, set }.into()),
            texts,
            has_set: true,
            notice: None,
        })
    }

    /// Checks that the current code will stay in the history, which is otherwise dropped to make room for `new`.
    fn check_room_beside_current(&self, new: &Source) -> Result<(), Message> {
        let namespace = self.name().namespace();
        let functions = self.state.functions_in(namespace);
        let history: usize = functions
            .map(|(_, function)| function.earlier_sources.bytes())
            .sum();
        Usage::of(self.state, Resource::Source)
            .check(namespace, new.bytes().saturating_sub(history) as u64)
            .map_err(|exhausted| exhausted.message())
    }
}
