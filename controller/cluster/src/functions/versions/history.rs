//! The versions that a function has had.
//!
//! A school has thousands of functions, so a replaced version is stored sparingly. It refers to its code in
//! [`Function::earlier_sources`], and has settings and a list of files only where its successor's differ.

mod limits;

use std::{collections::BTreeSet, sync::Arc};

use api::{
    FunctionName, FunctionSpec, Timestamp,
    functions::{
        images::ImageFacts,
        source::{DataFile, DataFiles, database_files},
    },
    gateway::PUBLIC,
    message,
    protection::ANNOTATIONS as PROTECTION,
    v1::TrialResult,
};
use serde::{Deserialize, Serialize};

use super::{Evidence, Origin};
use crate::{
    functions::{
        Function,
        data::origins,
        fallback::{Fallback, Stage},
        source::SourceVersion,
    },
    state::{
        activity::{About, Kind},
        apply::Change,
        command::Actor,
    },
};

/// The record of a function's versions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The number of the latest version that was recorded. A change of the namespace's egress, for example, makes a later
    /// one without a record.
    pub number: u64,
    /// Where that version came from.
    pub origin: Origin,
    /// Who made it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<Actor>,
    /// When it was made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
    /// The data files that came from a folder, and that nobody has uploaded since.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sent: BTreeSet<String>,
    /// The last deployment of a folder, even if it changed nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<LastFolder>,
    /// The replaced versions, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) replaced: Vec<Entry>,
}

/// A function's last deployment of a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastFolder {
    /// The number of the version that matched the folder.
    pub number: u64,
    /// Identifies the stack file that listed the function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stack: Option<String>,
}

/// One version of a function.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Version {
    pub(crate) record: Record,
    /// The settings, without access rules.
    pub(crate) spec: Arc<FunctionSpec>,
    pub(crate) files: Arc<Files>,
}

/// The stored form of a replaced [`Version`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    record: Record,
    /// `None` stands for the settings of the next version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    spec: Option<Arc<FunctionSpec>>,
    /// `None` stands for the files of the next entry, or in the last entry for no files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    files: Option<Arc<Files>>,
}

/// The parts of a version that it never shares with another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) number: u64,
    pub(crate) at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) by: Option<Actor>,
    pub(crate) origin: Origin,
    /// What was known about the version when it was replaced.
    pub(crate) result: TrialResult,
    /// The image, if it was found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) image: Option<Arc<ImageFacts>>,
    /// The [first version](SourceVersion::first_version) of its source code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<u64>,
}

/// The files of a version, apart from its code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Files {
    /// The data files that were deployed or uploaded.
    #[serde(skip_serializing_if = "DataFiles::is_empty")]
    pub(crate) deployed: DataFiles,
    /// Its [`History::sent`].
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) sent: BTreeSet<String>,
    /// The paths that runs had written or deleted. Their contents belong to no version.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    written: BTreeSet<String>,
}

impl Files {
    fn of(function: &Function, source: Option<&SourceVersion>) -> Arc<Self> {
        let Some(source) = source else {
            return Arc::default();
        };
        let is_written = |path: &&String| {
            origins::find(function, path).is_some_and(|origin| !origin.superseded.is_empty())
        };
        let paths = function.earlier_files.origins.keys();
        let mut files = Self {
            deployed: DataFiles::new(),
            sent: function.history.sent.clone(),
            written: paths.filter(is_written).cloned().collect(),
        };
        let data = source.data_files().into_iter();
        files.deployed = data.filter(|(path, _)| !files.is_written(path)).collect();
        Arc::new(files)
    }

    /// Whether runs had changed `path`, or a file that must stay together with it.
    pub(crate) fn is_written(&self, path: &str) -> bool {
        let members = database_files(path);
        members.iter().any(|member| self.written.contains(member))
    }
}

/// Returns `spec` without the rules about who may call it. They belong to no version, and name users who may be erased.
fn without_access_rules(spec: &Arc<FunctionSpec>) -> Arc<FunctionSpec> {
    let mut spec = Arc::clone(spec);
    if spec.is_protected() || spec.labels.contains_key(PUBLIC) || !spec.pinned.is_empty() {
        let spec = Arc::make_mut(&mut spec);
        spec.annotations
            .retain(|key, _| !PROTECTION.contains(&key.as_str()));
        spec.labels.remove(PUBLIC);
        spec.pinned.clear();
    }
    spec
}

impl History {
    /// Whether nothing has been recorded.
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the replaced versions, oldest first. `latest` is the function's spec.
    fn unpack(&self, latest: &Arc<FunctionSpec>) -> Vec<Version> {
        let (mut spec, mut files) = (without_access_rules(latest), Arc::<Files>::default());
        let mut versions = Vec::new();
        for entry in self.replaced.iter().rev() {
            spec = entry.spec.clone().unwrap_or(spec);
            files = entry.files.clone().unwrap_or(files);
            versions.push(Version {
                record: entry.record.clone(),
                spec: Arc::clone(&spec),
                files: Arc::clone(&files),
            });
        }
        versions.reverse();
        versions
    }

    /// The reverse of [`Self::unpack`].
    fn pack(&mut self, versions: Vec<Version>, latest: &Arc<FunctionSpec>) {
        let (mut next_spec, mut next_files) = (without_access_rules(latest), Arc::<Files>::default());
        self.replaced.clear();
        for Version { record, spec, files } in versions.into_iter().rev() {
            self.replaced.push(Entry {
                record,
                spec: (spec != next_spec).then(|| Arc::clone(&spec)),
                files: (files != next_files).then(|| Arc::clone(&files)),
            });
            (next_spec, next_files) = (spec, files);
        }
        self.replaced.reverse();
    }

    /// Keeps the settings of the replaced versions as they are, while the function's spec changes from `old` to `new`.
    pub(crate) fn rebase(&mut self, old: &Arc<FunctionSpec>, new: &Arc<FunctionSpec>) {
        self.pack(self.unpack(old), new);
    }

    /// Gives the latest version the number `number`, because the function has been moved or restored.
    pub(crate) fn renumber(&mut self, number: u64) {
        if let Some(folder) = self.folder.as_mut().filter(|folder| folder.number >= self.number) {
            folder.number = number;
        }
        self.number = if self.by.is_some() { number } else { 0 };
    }

    /// Records that the replaced version `number` has crashed since.
    pub(crate) fn mark_failed(&mut self, number: u64) {
        let mut records = self.replaced.iter_mut().map(|entry| &mut entry.record);
        if let Some(record) = records.find(|record| record.number == number) {
            record.result = TrialResult::Failed;
        }
    }

    /// Returns the specs that are stored for replaced versions.
    pub(crate) fn specs_mut(&mut self) -> impl Iterator<Item = &mut Arc<FunctionSpec>> {
        self.replaced.iter_mut().filter_map(|entry| entry.spec.as_mut())
    }

    /// Returns the authors of all versions.
    pub(crate) fn authors_mut(&mut self) -> impl Iterator<Item = &mut Actor> {
        let replaced = self.replaced.iter_mut().map(|entry| &mut entry.record.by);
        replaced.chain([&mut self.by]).flatten()
    }

    /// Returns the data files of the replaced versions.
    pub(crate) fn data_files(&self) -> impl Iterator<Item = &DataFile> {
        let lists = self.replaced.iter().filter_map(|entry| entry.files.as_ref());
        lists.flat_map(|files| files.deployed.values())
    }

    /// Whether `source` is the code of a replaced version.
    pub(crate) fn refers_to(&self, source: &SourceVersion) -> bool {
        let code = Some(source.first_version());
        self.replaced.iter().any(|entry| entry.record.code == code)
    }
}

impl Function {
    /// Returns all source code that a version can refer to.
    pub(crate) fn stored_code(&self) -> Vec<Arc<SourceVersion>> {
        let older = self.older_sources.values().cloned();
        self.sources().chain(older).collect()
    }

    /// Returns the latest version, without a result.
    pub(crate) fn latest_version(&self) -> Version {
        // Text that a run has written makes new source code, but no new version.
        let saved = self.source.as_ref().map(|current| {
            let saved = self.sources().rfind(|saved| !saved.by_run);
            saved.unwrap_or_else(|| Arc::clone(current))
        });
        let (at, by) = match (self.history.at, &saved) {
            (Some(at), _) => (at, self.history.by.clone()),
            (None, Some(saved)) if saved.first_version() >= self.version => {
                (saved.at, Some(saved.by.clone()))
            }
            (None, _) => (self.updated, None),
        };
        Version {
            record: Record {
                number: self.number(),
                at,
                by,
                origin: self.history.origin,
                result: TrialResult::Pending,
                image: self.image.clone().filter(|facts| facts.problem.is_none()),
                code: saved.map(|saved| saved.first_version()),
            },
            spec: without_access_rules(&self.spec),
            files: Files::of(self, self.source.as_deref()),
        }
    }

    /// Returns the versions that the function can go back to, oldest first. They always include its fallbacks.
    pub(crate) fn earlier_versions(&self) -> Vec<Version> {
        let stored = self.stored_code();
        let mut versions = self.history.unpack(&self.spec);
        versions.retain(|version| version.record.code.is_none() || version.source(&stored).is_some());
        for fallback in self.fallbacks() {
            let number = fallback.shown_number();
            if let Err(index) = versions.binary_search_by_key(&number, |version| version.record.number) {
                versions.insert(index, self.version_of(fallback));
            }
        }
        versions
    }

    /// Describes a fallback that the history lacks.
    fn version_of(&self, fallback: &Fallback) -> Version {
        let source = self.older_sources.get(&fallback.version).map(Arc::as_ref);
        let image = self.older_images.get(&fallback.version);
        let at = source.map(|source| source.at);
        Version {
            record: Record {
                number: fallback.shown_number(),
                at: at
                    .or(image.map(|facts| facts.resolved_at))
                    .unwrap_or(self.created),
                by: source.map(|source| source.by.clone()),
                origin: Origin::default(),
                result: TrialResult::Passed,
                image: image.cloned(),
                code: source.map(SourceVersion::first_version),
            },
            spec: without_access_rules(&fallback.spec),
            files: Files::of(self, source),
        }
    }

    /// Returns the result with which the latest version is recorded when another replaces it.
    fn final_result(&self, evidence: Option<Evidence>) -> TrialResult {
        let evidence = evidence.filter(|evidence| evidence.number == self.number());
        match (self.stage(), evidence.map(|evidence| evidence.works)) {
            (_, Some(true)) | (None, None) => TrialResult::Passed,
            (Some(Stage::Starting | Stage::Serving), _) => TrialResult::Pending,
            (Some(Stage::Blocked), _) => TrialResult::Blocked,
            (None, _) if self.image.is_none() && self.lacks_image() => TrialResult::Pending,
            _ => TrialResult::Failed,
        }
    }
}

impl Version {
    /// Finds the version's code in [`Function::stored_code`].
    pub(crate) fn source<'a>(&self, stored: &'a [Arc<SourceVersion>]) -> Option<&'a Arc<SourceVersion>> {
        let code = self.record.code?;
        stored.iter().find(|source| source.first_version() == code)
    }
}

impl Change<'_> {
    /// Notes which data files are now from a folder. Without a new list, these are the ones that are as they were `before`.
    pub(super) fn record_sent(
        &mut self,
        name: &FunctionName,
        before: Option<&Function>,
        sent: Option<BTreeSet<String>>,
    ) {
        let Some(function) = self.state.functions.get_mut(name).map(Arc::make_mut) else {
            return;
        };
        let file = |function: &Function, path: &str| function.source.as_ref()?.file(path);
        function.history.sent = sent.unwrap_or_else(|| {
            let is_unchanged =
                |path: &&String| file(function, path) == before.and_then(|old| file(old, path));
            function
                .history
                .sent
                .iter()
                .filter(is_unchanged)
                .cloned()
                .collect()
        });
    }

    /// Records the version that has replaced `before`. `evidence` is about `before`.
    pub(super) fn record_version(
        &mut self,
        name: &FunctionName,
        before: Option<&Function>,
        origin: Origin,
        evidence: Option<Evidence>,
    ) {
        let Some(function) = self.state.functions.get_mut(name).map(Arc::make_mut) else {
            return;
        };
        let history = &mut function.history;
        (history.number, history.origin) = (self.revision, origin);
        (history.by, history.at) = (Some(self.actor.clone()), Some(self.at));
        let Some(before) = before else {
            return;
        };
        let (mut versions, mut replaced) = (before.earlier_versions(), before.latest_version());
        replaced.record.result = before.final_result(evidence);
        versions.push(replaced);
        history.pack(versions, &function.spec);
        self.limit_history(name);
        if let Origin::Rollback(number) = origin {
            let text = message!(
                "versions.rolled-back",
                "{name} was rolled back to version {number}.",
                name,
                number
            );
            self.record(Kind::Function, About::function(name.clone()), text);
        }
    }

    /// Records the version with which a handout has replaced `before`. A function without a history gets none, because
    /// stored commands must keep their result.
    pub(crate) fn record_handout(&mut self, before: &Function) {
        let name = &before.spec.name;
        let is_new = |after: &Function| after.version != before.version || after.source != before.source;
        if !before.history.is_unused() && self.state.function(name).is_some_and(is_new) {
            self.record_sent(name, Some(before), None);
            self.record_version(name, Some(before), Origin::Edit, None);
        }
    }
}
