//! Earlier files: sets of a function's files that were replaced or set aside, and that the user can restore.

mod action;
mod apply;

use std::{collections::BTreeMap, time::Duration};

use api::{
    FunctionName, Message, Timestamp,
    functions::source::{DataFile, database_files, is_file_name},
    message,
    v1::{EarlierFilesCause as Cause, TrialResult},
};
use serde::{Deserialize, Serialize};

use super::{is_code, origins::Origins};
use crate::{
    Moment,
    functions::{Function, source::SourceVersion, versions::history::Version},
    state::{State, command::Actor},
};
pub use action::EarlierFilesAction;

/// How long a set is kept, unless newer sets need its place.
pub const LIFETIME: Duration = Duration::from_secs(14 * 24 * 3600);

/// The contents of some of a function's files, with `None` for a file that does not exist.
pub type Contents = BTreeMap<String, Option<DataFile>>;

/// Files that belong together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSet {
    /// Why the files are not the current ones.
    pub cause: Cause,
    /// The files. A database has no journals other than those listed.
    pub files: Contents,
}

impl FileSet {
    /// Returns the files at `paths` as they are in `source`, together with their databases and journals.
    pub(super) fn of<'a>(
        source: &SourceVersion,
        paths: impl IntoIterator<Item = &'a String>,
        cause: Cause,
    ) -> Self {
        let mut files = Contents::new();
        for path in paths {
            let related = database_files(path).map(|member| (source.file(&member), member));
            let related = related
                .into_iter()
                .filter(|(file, member)| file.is_some() || member == path);
            files.extend(related.map(|(file, member)| (member, file)));
        }
        Self { cause, files }
    }

    /// Returns the files that exist.
    pub fn present(&self) -> impl Iterator<Item = (&String, &DataFile)> {
        self.files
            .iter()
            .filter_map(|(path, file)| Some((path, file.as_ref()?)))
    }

    /// Whether the file `path` becomes part of the code again when the set is restored to `current`.
    pub fn holds_code(&self, current: &SourceVersion, path: &str) -> bool {
        matches!(self.cause, Cause::Reset | Cause::Restore)
            && is_file_name(path)
            && is_code(&current.source, path)
            && !current.data.contains_key(path)
    }

    /// Returns the total size of the files.
    pub fn bytes(&self) -> u64 {
        self.present().map(|(_, file)| file.bytes).sum()
    }

    /// Returns the contents that restoring the set gives the function. They include the removal of other journals.
    pub(crate) fn restored(&self) -> Contents {
        let related = self.files.keys().flat_map(|path| database_files(path));
        let mut files: Contents = related.map(|path| (path, None)).collect();
        files.extend(self.files.clone());
        files
    }

    /// Explains the cause. It names no file, because the activity list has more readers than the files do.
    pub(crate) fn sentence(&self) -> Message {
        match self.cause {
            Cause::Conflict => message!(
                "files.cause-conflict",
                "A run's files were set aside, because one of them was changed during the run."
            ),
            Cause::Refused => message!(
                "files.cause-refused",
                "A run's files were set aside, because they could not all be saved."
            ),
            Cause::Unfinished => message!(
                "files.cause-unfinished",
                "A run's files were set aside, because it was killed before it had written them."
            ),
            Cause::Killed => message!(
                "files.cause-killed",
                "An interrupted run replaced files, and may not have finished writing them."
            ),
            Cause::Upload => message!("files.cause-upload", "An upload or edit replaced files."),
            Cause::Code => message!("files.cause-code", "New source code replaced files."),
            Cause::Image => message!(
                "files.cause-image",
                "An image replaced the source code and its files."
            ),
            Cause::Handout => message!("files.cause-handout", "A teacher's copy replaced files."),
            Cause::Reset => message!("files.cause-reset", "Starting the task again replaced files."),
            Cause::Restore => message!(
                "files.cause-restore",
                "Restoring earlier files replaced the current ones."
            ),
        }
    }

    /// Tells the owner of the function `name` about the set.
    pub(crate) fn notice(&self, name: &FunctionName) -> Message {
        message!(
            "files.earlier-notice",
            "{cause} You can restore them from the earlier files of {name}.",
            cause = self.sentence(),
            name
        )
    }
}

/// A stored set of earlier files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSet {
    /// The revision at which the set was created.
    pub id: u64,
    /// When the set was created. Its lifetime does not depend on this, because the clock may have been wrong.
    pub at: Timestamp,
    /// The user whose change or run created the set.
    pub by: Actor,
    /// The files.
    pub set: FileSet,
}

/// A function's sets of earlier files, and the origins of its current files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EarlierFiles {
    /// The sets, oldest first.
    pub sets: Vec<StoredSet>,
    /// The number of sets that had to make room for newer ones.
    pub removed_early: u32,
    /// Where the current files came from.
    pub origins: Origins,
}

impl EarlierFiles {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the set with this id.
    pub fn set(&self, id: u64) -> Option<&FileSet> {
        self.sets
            .iter()
            .find(|stored| stored.id == id)
            .map(|stored| &stored.set)
    }

    fn in_sets(&self) -> impl Iterator<Item = &DataFile> {
        self.sets
            .iter()
            .flat_map(|stored| stored.set.files.values().flatten())
    }

    /// Returns the contents that controllers and backups must hold. They include text files that runs have written,
    /// which become earlier files when source code replaces them.
    pub(crate) fn in_use(&self) -> impl Iterator<Item = &DataFile> {
        self.in_sets()
            .chain(self.origins.values().filter_map(|origin| origin.file.as_ref()))
    }
}

impl Function {
    /// Returns a notice about the newest set of earlier files that the user may not expect.
    pub(crate) fn files_warning(&self) -> Option<Message> {
        // The source code has come back with its files, because the image that was to replace it never started.
        let is_undone = |stored: &StoredSet| {
            let never_started = |version: &Version| {
                version.record.number == stored.id && version.record.result != TrialResult::Passed
            };
            let mut paths = stored.set.files.keys();
            self.source
                .as_ref()
                .is_some_and(|source| paths.any(|path| source.file(path).is_some()))
                && self.earlier_versions().iter().any(never_started)
        };
        let mut sets = self.earlier_files.sets.iter();
        let unexpected = sets.rfind(|stored| match stored.set.cause {
            Cause::Upload | Cause::Code | Cause::Handout | Cause::Reset | Cause::Restore => false,
            Cause::Image => !is_undone(stored),
            Cause::Conflict | Cause::Refused | Cause::Unfinished | Cause::Killed => true,
        });
        unexpected.map(|stored| stored.set.notice(&self.spec.name))
    }
}

/// Measures the age of sets on the monotonic clock, so that correcting the time expires nothing. A restart or a new
/// leader can only prolong a set's life.
#[derive(Debug, Default)]
pub struct Expiry(BTreeMap<(FunctionName, u64), Moment>);

impl Expiry {
    /// Returns the actions that delete the sets which were first seen at least [`LIFETIME`] ago.
    pub fn due(&mut self, state: &State, now: Moment) -> Vec<EarlierFilesAction> {
        let (known, mut due) = (std::mem::take(&mut self.0), Vec::new());
        for (name, function) in state.functions() {
            for &StoredSet { id, .. } in &function.earlier_files.sets {
                let key = (name.clone(), id);
                let seen = known.get(&key).copied().unwrap_or(now);
                self.0.insert(key, seen);
                if now.since(seen) >= LIFETIME {
                    due.push(EarlierFilesAction::DeleteEarlierFiles {
                        name: name.clone(),
                        id,
                    });
                }
            }
        }
        due
    }
}
