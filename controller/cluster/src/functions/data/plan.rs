//! Plans changes to a function's files, so that whatever they replace stays within reach.

use std::{collections::BTreeMap, sync::Arc};

use api::{
    FunctionName, Message, ToMessage as _,
    functions::source::{DataFile, MAX_SOURCE_BYTES, Source, database_files, database_of, is_text},
    message,
    v1::EarlierFilesCause as Cause,
};

use super::{
    FileChanges, admit, check_path,
    earlier::{Contents, FileSet},
    is_code, origins,
};
use crate::{
    Action, FunctionAction,
    functions::{Function, source::SourceVersion},
    state::{State, outcome::Refusal},
};

/// Runs and restored files may enlarge a function's source files only up to this total size. The rest of the size limit
/// is reserved for the user's edits.
const MAX_GROWN_BYTES: usize = MAX_SOURCE_BYTES / 2;

/// A planned change to a function's files.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FilePlan {
    /// The action to propose, unless nothing changes.
    pub action: Option<Action>,
    /// Text files that the action refers to by hash. The controllers must store them first.
    pub texts: Vec<String>,
    /// Whether the action stores a set of earlier files.
    pub has_set: bool,
    /// A notice for the user.
    pub notice: Option<Message>,
}

/// Plans changes to the files of one function. Its methods fail with a message if a change exceeds a limit.
#[derive(Clone, Copy, Debug)]
pub struct Planner<'a> {
    pub(super) state: &'a State,
    pub(super) function: &'a Function,
}

impl<'a> Planner<'a> {
    /// Creates a planner.
    ///
    /// # Errors
    /// Fails if there is no such function.
    pub fn new(state: &'a State, name: &FunctionName) -> Result<Self, Refusal> {
        let function = state
            .function(name)
            .ok_or_else(|| Refusal::NoSuchFunction(name.clone()))?;
        Ok(Self { state, function })
    }

    pub(super) fn name(&self) -> &'a FunctionName {
        &self.function.spec.name
    }

    pub(super) fn current(&self) -> Result<&'a SourceVersion, Message> {
        let current = self.state.current_source(self.name());
        current.map(Arc::as_ref).map_err(|refusal| refusal.message())
    }

    /// Stores or deletes data files. An uploaded database loses the journals of the one that it replaces.
    pub fn upload(&self, files: &Contents) -> Result<FilePlan, Message> {
        let (current, mut changes) = (self.current()?, FileChanges::default());
        for (path, file) in files {
            changes.set(current, path, file.clone());
            let [database, journals @ ..] = database_files(path);
            if database == *path && file.is_some() {
                for journal in journals.iter().filter(|journal| !files.contains_key(*journal)) {
                    changes.set(current, journal, None);
                }
            }
        }
        self.change(
            changes,
            files.values().any(Option::is_some).then_some(Cause::Upload),
        )
    }

    /// Copies the data files of `original` to a pupil's function.
    pub fn copy(&self, original: &SourceVersion) -> Result<FilePlan, Message> {
        let changes = FileChanges::for_copy(original, self.current()?, self.name().namespace(), true);
        self.change(changes, Some(Cause::Handout))
    }

    /// Swaps the set `id` with the current files. `texts` has the set's code, and its contents for paths that are now
    /// text files.
    pub fn restore(&self, id: u64, texts: &BTreeMap<String, Vec<u8>>) -> Result<FilePlan, Message> {
        let (current, set) = (
            self.current()?,
            self.function.earlier_files.set(id).ok_or_else(no_such_set)?,
        );
        let code = |path: &String| {
            let text = str::from_utf8(texts.get(path)?).ok();
            text.filter(|text| is_text(text) && set.holds_code(current, path))
        };
        for (path, file) in &set.files {
            if code(path).is_none() && (file.is_some() || !set.holds_code(current, path)) {
                check_path(&current.source, path)?;
            }
            // A set may hold a journal without its database.
            if !set.files.contains_key(database_of(path)) && current.file(database_of(path)).is_some() {
                return Err(message!(
                    "files.journal-alone",
                    "{name} belongs to another copy of its database, and would damage the current one; download the files that you need instead",
                    name = path.as_str()
                ));
            }
        }
        let mut changes = FileChanges {
            restored: Some(id),
            ..FileChanges::default()
        };
        for (path, file) in set.restored() {
            match code(&path).filter(|_| current.file(&path) != file) {
                Some(text) => {
                    let source = changes.source.get_or_insert_with(|| Arc::clone(&current.source));
                    Arc::make_mut(source).files.insert(path, text.to_owned());
                }
                None => changes.write(current, &path, file, texts.get(&path).map(Vec::as_slice)),
            }
        }
        if let Some(source) = &changes.source {
            source.check().map_err(|error| error.message())?;
        }
        self.change(changes, Some(Cause::Restore))
    }

    /// Completes `changes`. If there is a `cause`, the files that they replace become a set.
    pub(super) fn change(&self, mut changes: FileChanges, cause: Option<Cause>) -> Result<FilePlan, Message> {
        let current = self.current()?;
        admit(self.state, self.name(), current, &changes)?;
        let mut files = changes.contents(current);
        let changed = files.iter().filter(|(path, file)| current.file(path) != **file);
        let set = cause.map(|cause| FileSet::of(current, changed.map(|(path, _)| path), cause));
        let set = set.filter(|set| set.bytes() > 0 || (set.cause == Cause::Restore && !set.files.is_empty()));
        // A database and its journals get the same version and author, whichever of them has changed.
        for member in Vec::from_iter(files.keys().flat_map(|path| database_files(path))) {
            if let Some(stored) = current.data.get(&member).filter(|_| !files.contains_key(&member)) {
                changes.data.insert(member.clone(), Some(stored.file.clone()));
                files.insert(member, Some(stored.file.clone()));
            }
        }
        if changes.restored.is_some() {
            // With an origin, restored code would count as a run's output.
            files.retain(|path, _| changes.data.contains_key(path) || !is_code(&current.source, path));
        }
        changes.origins = if changes.by_run || changes.restored.is_some() {
            origins::written(self.function, current, files)
        } else {
            origins::uploaded(files)
        };
        let mut plan = FilePlan::default();
        if let Some(set) = set {
            let names = Vec::from_iter(set.files.keys().map(String::as_str).take(4));
            let names = names.join(", ")
                + if set.files.len() > names.len() {
                    ", …"
                } else {
                    ""
                };
            plan.texts = self.texts(&set);
            plan.has_set = true;
            plan.notice = Some(message!(
                "files.replaced",
                "the previous contents of {names} can be restored from the earlier files",
                names
            ));
            changes.replaced = Some(set);
        }
        plan.action = self.action(changes);
        Ok(plan)
    }

    pub(super) fn action(&self, changes: FileChanges) -> Option<Action> {
        let (name, based_on) = (self.name().clone(), self.function.source.as_ref()?.version);
        (!changes.is_empty()).then(|| {
            FunctionAction::ChangeFiles {
                name,
                based_on,
                changes,
            }
            .into()
        })
    }

    /// Returns the current text files that are part of `set`.
    pub(super) fn texts(&self, set: &FileSet) -> Vec<String> {
        let texts = set.present().filter_map(|(path, file)| {
            let text = self.function.source.as_ref()?.source.files.get(path)?;
            (DataFile::of(text.as_bytes()) == *file).then(|| text.clone())
        });
        texts.collect()
    }
}

/// Returns the error for a set that does not exist.
pub fn no_such_set() -> Message {
    message!(
        "files.no-such-set",
        "these earlier files have been restored or removed; check the current list"
    )
}

impl FileChanges {
    /// Like [`Self::set`], but a text file stays source code if `bytes` are suitable.
    pub(super) fn write(
        &mut self,
        current: &SourceVersion,
        path: &str,
        file: Option<DataFile>,
        bytes: Option<&[u8]>,
    ) {
        if current.file(path) == file {
            return;
        }
        let source = self.source.as_ref().unwrap_or(&current.source);
        match bytes.and_then(|bytes| with_text(source, path, bytes)) {
            Some(source) => self.source = Some(Arc::new(source)),
            None => self.set(current, path, file),
        }
    }

    /// Returns the new contents of the data files and text files that change.
    fn contents(&self, current: &SourceVersion) -> Contents {
        let (mut files, source) = (self.data.clone(), self.source.as_ref().unwrap_or(&current.source));
        for path in current.source.files.keys().chain(source.files.keys()) {
            let new = source.files.get(path);
            if new != current.source.files.get(path) {
                files
                    .entry(path.clone())
                    .or_insert_with(|| new.map(|text| DataFile::of(text.as_bytes())));
            }
        }
        files
    }
}

/// Returns `source` with the contents of the file `path` replaced. Returns `None` if there is no such file, or if
/// `contents` is too large or is not text.
fn with_text(source: &Source, path: &str, contents: &[u8]) -> Option<Source> {
    let bytes = source.bytes() - source.files.get(path)?.len() + contents.len();
    if bytes > source.bytes().max(MAX_GROWN_BYTES) {
        return None;
    }
    let text = str::from_utf8(contents).ok().filter(|text| is_text(text))?;
    let mut source = source.clone();
    source.files.insert(path.to_owned(), text.to_owned());
    Some(source)
}
