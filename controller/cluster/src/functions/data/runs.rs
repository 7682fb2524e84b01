//! Decides whether the files of a console run are kept or set aside. It is always all of them, because a program may
//! have moved data from one file to another.

use std::collections::BTreeMap;

use api::{
    Message, ToMessage as _,
    functions::source::{DataFile, DataFiles, RunFiles, check_data_name, database_files, database_of},
    message,
    v1::EarlierFilesCause as Cause,
};

use super::{
    FileChanges, check_path,
    earlier::{Contents, EarlierFilesAction, FileSet},
    plan::{FilePlan, Planner},
};
use crate::{
    access::shares::{Resource, Usage},
    functions::source::SourceVersion,
};

/// Returns the changes of `run` that matter. `written` describes each file that the run wrote or emptied.
pub(super) fn changed_files(run: &RunFiles, written: &DataFiles) -> Contents {
    let paths = run.changes.keys().chain(&run.emptied);
    let mut files: Contents = paths
        .map(|path| (path.clone(), written.get(path).cloned()))
        .collect();
    // Neither Python's cache nor an empty `.lock` is a reason to refuse the run.
    files.retain(|path, file| {
        !path.split('/').any(|part| part == "__pycache__")
            && (check_data_name(path).is_ok() || file.as_ref().is_some_and(|file| file.bytes > 0))
    });
    files
}

pub(super) fn changed_meanwhile(name: &str) -> Message {
    message!(
        "files.changed-meanwhile",
        "{name} was changed while the program was running, so the newer file remains",
        name
    )
}

impl Planner<'_> {
    /// Saves the files of `run`, or sets them aside. `written` describes each file that the run wrote or emptied.
    pub fn run(&self, run: &RunFiles, written: &DataFiles) -> FilePlan {
        self.plan_run(run, written, self.refusal_of_task())
    }

    pub(super) fn refusal_of_task(&self) -> Option<Message> {
        self.state.task(self.name()).map(|_| {
            message!(
                "files.run-of-task",
                "a run does not change a task's files, because every pupil and every check starts with them"
            )
        })
    }

    /// Sets the files of `run` aside for `reason`, without any change to the function's current files.
    pub fn refuse_run(&self, run: &RunFiles, written: &DataFiles, reason: Message) -> FilePlan {
        self.plan_run(run, written, Some(reason))
    }

    fn plan_run(&self, run: &RunFiles, written: &DataFiles, refusal: Option<Message>) -> FilePlan {
        let files = changed_files(run, written);
        if files.is_empty() {
            return FilePlan::default();
        }
        let base = self.function.sources().find(|saved| saved.covers(run.base));
        // If the base version is no longer in the history, any text file may have been edited.
        let is_edited = |current: &SourceVersion, path: &str| {
            current.source.files.get(path) != base.as_ref().and_then(|base| base.source.files.get(path))
                || current
                    .data
                    .get(path)
                    .is_some_and(|stored| stored.version > run.base)
        };
        let kept = match refusal {
            Some(reason) => Err((Cause::Refused, reason)),
            None => self.keep(run, &files, &run.changes, is_edited),
        };
        kept.unwrap_or_else(|(cause, reason)| {
            let files = self.with_valid_names(files);
            self.set_aside(FileSet { cause, files }, reason)
        })
    }

    /// Plans to store `files`. A text file stays source code only if `texts` has its new contents.
    pub(super) fn keep(
        &self,
        run: &RunFiles,
        files: &Contents,
        texts: &BTreeMap<String, Option<Vec<u8>>>,
        is_edited: impl Fn(&SourceVersion, &str) -> bool,
    ) -> Result<FilePlan, (Cause, Message)> {
        let refused = |reason: Message| (Cause::Refused, reason);
        let current = self.current().map_err(refused)?;
        if run.lost {
            return Err(refused(message!(
                "files.run-incomplete",
                "some of them are missing"
            )));
        }
        let mut changes = FileChanges {
            by_run: true,
            ..FileChanges::default()
        };
        // Skip unchanged files. This also makes a repeated request harmless.
        for (path, file) in files.iter().filter(|(path, file)| current.file(path) != **file) {
            check_path(&current.source, path).map_err(refused)?;
            if let Some(name) = database_files(path)
                .into_iter()
                .find(|member| is_edited(current, member))
            {
                return Err((Cause::Conflict, changed_meanwhile(&name)));
            }
            // SQLite empties its journals on purpose.
            if run.emptied.contains(path) && current.file(path).is_some() && database_of(path) == path {
                let reason = message!(
                    "files.run-unfinished",
                    "the changes to `{name}` were not kept, because the program was killed before it had written the file",
                    name = path.as_str()
                );
                return Err((Cause::Unfinished, reason));
            }
            changes.write(
                current,
                path,
                file.clone(),
                texts.get(path).and_then(Option::as_deref),
            );
        }
        if let Some(source) = &changes.source {
            // Earlier versions of the namespace's source code make room for text files that grow.
            let namespace = self.name().namespace();
            let functions = self.state.functions_in(namespace);
            let history: usize = functions
                .map(|(_, function)| function.earlier_sources.bytes())
                .sum();
            let needed = source.bytes().saturating_sub(current.source.bytes() + history);
            let fits = Usage::of(self.state, Resource::Source).check(namespace, needed as u64);
            fits.map_err(|exhausted| refused(exhausted.message()))?;
        }
        // Many programs always end with Stop. If each of those runs made a set, they would push out the useful ones.
        let is_shortened = |(path, file): (&String, &Option<DataFile>)| {
            let bytes = file.as_ref().map_or(0, |file| file.bytes);
            database_of(path) == path && current.file(path).is_some_and(|old| bytes < old.bytes)
        };
        let may_be_damaged = run.killed || (run.failed && files.iter().any(is_shortened));
        self.change(changes, may_be_damaged.then_some(Cause::Killed))
            .map_err(refused)
    }

    fn set_aside(&self, set: FileSet, reason: Message) -> FilePlan {
        if set.present().next().is_none() {
            let notice = message!(
                "files.not-deleted",
                "the files that the program deleted remain: {reason}",
                reason
            );
            return FilePlan {
                notice: Some(notice),
                ..FilePlan::default()
            };
        }
        let (name, texts) = (self.name().clone(), self.texts(&set));
        FilePlan {
            action: Some(EarlierFilesAction::SetFilesAside { name, set }.into()),
            texts,
            has_set: true,
            notice: Some(message!(
                "files.set-aside",
                "the program's files were set aside, and can be restored from the earlier files: {reason}",
                reason
            )),
        }
    }

    /// Renames the files that could not be restored under their own names, and drops deletions that have no effect.
    fn with_valid_names(&self, mut files: Contents) -> Contents {
        let current = self.function.source.as_ref();
        files.retain(|path, file| {
            file.is_some() || current.is_some_and(|current| current.file(path).is_some())
        });
        let is_valid = |path: &str| {
            current
                .map_or_else(
                    || check_data_name(path),
                    |current| check_path(&current.source, path),
                )
                .is_ok()
        };
        let (mut valid, invalid): (Contents, Contents) =
            files.into_iter().partition(|(path, _)| is_valid(path));
        for (path, file) in invalid.into_iter().filter(|(_, file)| file.is_some()) {
            let (name, suffix) = path.split_at(database_of(&path).len());
            let name = name
                .trim_start_matches('.')
                .replace(|c: char| c.is_control() || "/\\".contains(c), "_");
            let (mut renamed, mut number) = (format!("_{name:.45}{suffix}"), 1);
            while valid.contains_key(&renamed) {
                number += 1;
                renamed = format!("{number}_{name:.45}{suffix}");
            }
            valid.insert(renamed, file);
        }
        valid
    }
}
