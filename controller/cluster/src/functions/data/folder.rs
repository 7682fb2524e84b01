//! Plans what the deployment of a folder does to a function's files (docs/functions/files.md#deploy-a-folder-again).

#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, sync::Arc};

use api::{
    FunctionName, Message, Timestamp,
    functions::source::{
        DataFile, DataFiles, MAX_DATA_BYTES, MAX_DATA_FILES, Source, check_data_size, database_files,
        database_of,
    },
    message,
    packages::is_sha256,
    v1::{self, EarlierFilesCause as Cause},
};

use super::{
    FileChanges, admit, check_path,
    earlier::{Contents, FileSet},
    origins,
};
use crate::{
    functions::{Function, fallback::Stage, source::SourceVersion, versions::DeployedFiles},
    lists::abridged,
    state::{State, command::Actor},
};

/// The files in a function's folder.
#[derive(Clone, Copy, Debug)]
pub struct Folder<'a> {
    /// The text files.
    pub source: &'a Source,
    /// The data files.
    pub data: &'a DataFiles,
    /// Whether they replace the files that runs have changed, even if they are unchanged themselves.
    pub replace_files: bool,
}

/// The planned deployment of a [`Folder`].
#[derive(Clone, Debug, PartialEq)]
pub struct FolderPlan {
    /// The source code to deploy, which includes the text files that stay as runs wrote them.
    pub source: Arc<Source>,
    /// The changes to the data files.
    pub files: DeployedFiles,
    /// Text files that the changes refer to by hash. The controllers must store them first.
    pub texts: Vec<String>,
    /// What happens to each file.
    pub report: v1::FolderFiles,
}

/// A folder beside the function that it is deployed to.
struct Comparison<'a> {
    /// The folder's text files and data files.
    local: DataFiles,
    /// The function's.
    stored: DataFiles,
    function: Option<&'a Function>,
    /// The function's data files and text files that runs have changed, or may have.
    written: BTreeSet<String>,
    /// The folder's files that were deployed before runs changed them.
    superseded: BTreeSet<String>,
    replace_files: bool,
}

impl Folder<'_> {
    /// Checks the data files' names, hashes and sizes.
    ///
    /// # Errors
    /// A message that names the file or the limit.
    pub fn check(&self) -> Result<(), Message> {
        for (path, file) in self.data {
            check_path(self.source, path)?;
            if self.source.files.contains_key(path) || !is_sha256(&file.sha256) {
                return Err(message!(
                    "files.folder-entry-invalid",
                    "invalid data file {name}: give its SHA-256 in lower case, and leave it out of the source code",
                    name = path.as_str()
                ));
            }
        }
        check_data_size(self.data.len(), total_bytes(self.data))
    }

    /// Plans the deployment to the function `name`, which need not exist. `is_stored` tells whether the controllers still
    /// have the contents of one of that function's data files.
    ///
    /// # Errors
    /// A message that names the limit which the function would exceed.
    pub fn plan(
        &self,
        state: &State,
        name: &FunctionName,
        is_stored: impl Fn(&DataFile) -> bool,
    ) -> Result<FolderPlan, Message> {
        let function = state.function(name);
        let deployed = function.and_then(|function| function.source.as_deref());
        let serving = function.and_then(|function| self.before_image(function));
        let (function, empty) = (serving.as_ref().or(function), without_files(self.source));
        let current = function.and_then(|function| function.source.as_deref());
        let current = current.unwrap_or(&empty);
        let comparison = Comparison::new(self, function, current);
        let report = comparison.report();

        let (mut source, mut data) = (self.source.clone(), self.data.clone());
        source.files.retain(|path, _| !report.skipped.contains(path));
        data.retain(|path, _| !report.skipped.contains(path));
        let from_folder = data.clone();
        let mut overflowing = Contents::new();
        for (path, file) in &comparison.stored {
            let stays = report.skipped.contains(path) || report.kept.contains(path);
            let text = current.source.files.get(path);
            if stays && !text.is_some_and(|text| source.add_text(path, text.clone())) {
                data.insert(path.clone(), file.clone());
                overflowing.extend(text.map(|_| (path.clone(), Some(file.clone()))));
            }
        }
        check_data_size(data.len(), total_bytes(&data))
            .map_err(|_| no_room_beside(data.keys().filter(|path| !from_folder.contains_key(*path))))?;

        // A database and its journals get the same version and author, whichever of them has changed.
        let databases = BTreeSet::from_iter(report.touched().map(|path| database_of(path)));
        let is_uploaded =
            |path: &String| databases.contains(database_of(path)) || !current.data.contains_key(path);
        let uploads = from_folder.iter().filter(|(path, _)| is_uploaded(path));
        let uploads: Contents = uploads
            .map(|(path, file)| (path.clone(), Some(file.clone())))
            .collect();
        let gone = current.data.keys().filter(|path| !data.contains_key(*path));
        let source = Arc::new(source);
        let mut changes = FileChanges {
            data: gone.map(|path| (path.clone(), None)).collect(),
            source: Some(Arc::clone(&source)),
            ..FileChanges::default()
        };
        changes.data.extend(uploads.clone());
        changes.data.extend(overflowing.clone());
        if serving.is_some() {
            let all = data.iter().map(|(path, file)| (path.clone(), Some(file.clone())));
            changes.data = all.collect();
        }
        admit(state, name, deployed.unwrap_or(&empty), &changes)?;
        // The source code itself replaces the data files that have become text.
        changes.data.retain(|path, _| !source.files.contains_key(path));
        changes.source = None;
        if let Some(serving) = &serving {
            changes.origins.clone_from(&serving.earlier_files.origins);
            changes.origins.retain(|path, _| {
                data.contains_key(path) || report.skipped.contains(path) || report.kept.contains(path)
            });
        }
        changes.origins.extend(origins::uploaded(uploads));

        let replaced = report.changed.iter().chain(&report.removed);
        let replaced = replaced.filter(|path| comparison.is_only_copy(current, path));
        changes.replaced = Some(FileSet::of(current, replaced, Cause::Code)).filter(|set| set.bytes() > 0);
        let in_set = changes.replaced.iter().flat_map(|set| set.files.keys());
        let texts = in_set.chain(overflowing.keys());
        let texts = Vec::from_iter(texts.filter_map(|path| current.source.files.get(path).cloned()));
        if let Some(function) = function {
            changes
                .origins
                .extend(origins::written(function, current, overflowing));
        }

        // Knowing a hash grants nothing, so only this function's own contents count.
        let has = |file: &DataFile| current.data.values().any(|own| own.file == *file) && is_stored(file);
        let needed = from_folder.iter().filter(|(_, file)| !has(file));
        let needed = needed.map(|(path, _)| path.clone()).collect();
        Ok(FolderPlan {
            source,
            files: DeployedFiles {
                based_on: deployed.map(|current| current.version),
                changes,
                sent: from_folder.into_keys().collect(),
            },
            texts,
            report: v1::FolderFiles { needed, ..report },
        })
    }

    /// Returns `function` with the source code that still serves, if its latest version is an image that has not started.
    /// Such an update must not cost the function what its runs wrote.
    fn before_image(&self, function: &Function) -> Option<Function> {
        let fallback = function.fallback.as_ref()?;
        if function.source.is_some() || fallback.stage == Stage::Serving {
            return None;
        }
        let source = function.older_sources.get(&fallback.version)?;
        let mut versions = function.earlier_versions();
        versions.retain(|version| version.record.number >= fallback.shown_number());
        let mut before = function.clone();
        before.source = Some(Arc::clone(source));
        let sent = versions.iter().flat_map(|version| &version.files.sent);
        before.history.sent = sent.cloned().collect();
        let local = all_files(self.source, self.data.clone());
        for (path, file) in all_files(&source.source, source.data_files()) {
            // The upload that a run superseded is no longer known, so the folder is assumed to still have it.
            let upload = local.get(&path).cloned().unwrap_or_else(|| DataFile::of(&[]));
            let is_written = versions.iter().any(|version| version.files.is_written(&path));
            let origin = origins::Origin {
                file: Some(file),
                superseded: is_written.then_some(upload.sha256).into_iter().collect(),
            };
            Arc::make_mut(&mut before.earlier_files)
                .origins
                .insert(path, origin);
        }
        Some(before)
    }
}

impl<'a> Comparison<'a> {
    fn new(folder: &Folder<'_>, function: Option<&'a Function>, current: &SourceVersion) -> Self {
        let local = all_files(folder.source, folder.data.clone());
        let mut uploads = function.map(origins::superseded).unwrap_or_default();
        uploads.retain(|path, _| check_path(folder.source, path).is_ok());
        let superseded = local.iter().filter(|(path, file)| {
            let hashes = uploads.get(*path);
            hashes.is_some_and(|hashes| hashes.contains(&file.sha256))
        });
        let superseded = superseded.map(|(path, _)| path.clone()).collect();
        Self {
            local,
            stored: all_files(&current.source, current.data_files()),
            function,
            written: uploads.into_keys().collect(),
            superseded,
            replace_files: folder.replace_files,
        }
    }

    fn report(&self) -> v1::FolderFiles {
        let mut report = v1::FolderFiles::default();
        for (path, file) in &self.local {
            let list = match self.stored.get(path) {
                _ if self.is_skipped(path) => &mut report.skipped,
                None => &mut report.added,
                Some(stored) if stored != file => &mut report.changed,
                Some(_) => continue,
            };
            list.insert(path.clone());
        }
        for path in self.stored.keys().filter(|path| !self.local.contains_key(*path)) {
            if self.stays(path) {
                report.kept.insert(path.clone());
            } else {
                report.removed.insert(path.clone());
            }
        }
        report
    }

    /// Whether only runs have changed the folder's file `path`. A journal shares the fate of its database.
    fn is_skipped(&self, path: &str) -> bool {
        let database = Some(database_of(path)).filter(|database| self.local.contains_key(*database));
        !self.replace_files && self.superseded.contains(database.unwrap_or(path))
    }

    /// Whether the function keeps its file `path`, which the folder lacks.
    fn stays(&self, path: &str) -> bool {
        let (database, members) = (database_of(path), database_files(path));
        if self.local.contains_key(database) {
            let differs = |member: &String| {
                let local = self.local.get(member);
                self.superseded.contains(member) || local.is_some() && local != self.stored.get(member)
            };
            // A journal would damage another copy of its database.
            if self.is_skipped(database) || members.iter().any(differs) {
                return self.is_skipped(database);
            }
        }
        let is_data = |member: &String| {
            let source = self.function.and_then(|function| function.source.as_ref());
            source.is_some_and(|source| source.data.contains_key(member))
        };
        let mut absent = members.iter().filter(|member| !self.local.contains_key(*member));
        absent.any(|member| {
            if is_data(member) {
                !self.is_as_sent(member)
            } else {
                self.stored.contains_key(member) && self.written.contains(member)
            }
        })
    }

    /// Whether the data file `path` came from a folder, and no run has written it since.
    fn is_as_sent(&self, path: &str) -> bool {
        self.function.is_some_and(|function| {
            function.history.sent.contains(path)
                && origins::find(function, path).is_none_or(|origin| origin.superseded.is_empty())
        })
    }

    /// Whether the function's file `path` has to become an earlier file when it is replaced. The replaced version keeps the
    /// files that came from a folder, and the text that a person wrote.
    fn is_only_copy(&self, current: &SourceVersion, path: &str) -> bool {
        if current.data.contains_key(path) {
            !self.is_as_sent(path)
        } else {
            self.written.contains(path)
        }
    }
}

/// Returns the files of a function that has none yet.
fn without_files(like: &Source) -> SourceVersion {
    let source = Source {
        runtime: like.runtime,
        files: Default::default(),
    };
    SourceVersion::new(0, Arc::new(source), Timestamp::default(), Actor::Bramble)
}

fn all_files(source: &Source, mut data: DataFiles) -> DataFiles {
    let texts = source.files.iter();
    data.extend(texts.map(|(path, text)| (path.clone(), DataFile::of(text.as_bytes()))));
    data
}

fn total_bytes(files: &DataFiles) -> u64 {
    files.values().map(|file| file.bytes).fold(0, u64::saturating_add)
}

/// Returns the error for a folder that would fit without the files at the paths `staying`.
fn no_room_beside<'a>(staying: impl Iterator<Item = &'a String>) -> Message {
    message!(
        "files.folder-no-room",
        "a function can have up to {files} data files with a total of {size} MiB, including those that runs wrote or that were uploaded ({names}); delete some of them in the editor, or make the folder smaller",
        files = MAX_DATA_FILES,
        size = MAX_DATA_BYTES >> 20,
        names = abridged(staying.map(String::as_str), 8)
    )
}
