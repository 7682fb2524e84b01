//! The source code of a function: `/api/v1/functions/{namespace}/{name}/source`.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Message, Reason,
    functions::source::{DataFile, DataFiles, Runtime},
    i18n,
};

/// The language and version of the source code that a function runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceInUse {
    /// The language.
    pub runtime: Runtime,
    /// The version of the source code.
    pub version: u64,
}

/// Response to GET `…/source`: the current source code and its history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionSource {
    /// The language.
    pub runtime: Runtime,
    /// The current version. Version numbers increase but are not always consecutive.
    pub version: u64,
    /// The contents of each file, by path.
    pub files: BTreeMap<String, String>,
    /// The data files, by path. Use `…/files/{file}` to read or change them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data: DataFiles,
    /// The stored versions, newest first.
    pub versions: Vec<SourceVersion>,
    /// For each file that console runs have changed, the SHA-256 of its last upload. Uploading those contents again
    /// would undo the runs' work. If the last upload is unknown, the list includes the hash of an empty file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub superseded: BTreeMap<String, BTreeSet<String>>,
}

impl FunctionSource {
    /// Whether console runs have changed the file at `path` since it was uploaded with the contents `local`.
    pub fn is_superseded(&self, path: &str, local: &[u8]) -> bool {
        let uploads = self.superseded.get(path);
        uploads.is_some_and(|hashes| hashes.contains(&DataFile::of(local).sha256))
    }
}

/// One version of a function's source code, without the files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceVersion {
    /// The version number.
    pub version: u64,
    /// When this version was saved, in RFC 3339 format.
    pub at: String,
    /// The user who saved this version.
    pub by: String,
    /// The total size of the files and their names, in bytes.
    pub bytes: usize,
    /// Whether a program running in the console created this version by writing to a text file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_run: bool,
}

/// Response to GET `…/source/{version}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SavedSource {
    /// The language.
    pub runtime: Runtime,
    /// The version.
    pub version: u64,
    /// The contents of each file, by path.
    pub files: BTreeMap<String, String>,
    /// When this version was saved, in RFC 3339 format.
    pub at: String,
    /// The user who saved this version.
    pub by: String,
}

/// Body of PUT `…/source`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSource {
    /// The contents of each file, by path. Files that are not listed are deleted, except for data files.
    pub files: BTreeMap<String, String>,
    /// The version that was edited. If it is no longer current, the request fails with status 409. Omit it to overwrite
    /// any version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u64>,
}

/// Response to PUT `…/source`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceSaved {
    /// The new version number.
    pub version: u64,
    /// Why the saved code cannot start yet. Omitted unless no Pi can take it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Reason>,
}

/// Response to PUT `…/source` with status 409, when another version has been saved in the meantime.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceConflict {
    /// A description of the conflict, in English.
    #[serde(flatten, with = "i18n::error")]
    #[schemars(!flatten, with = "Message")]
    pub error: Message,
    /// The current version.
    pub version: u64,
    /// The user who saved the current version.
    pub by: String,
}

/// Response to changing a data file, or to restoring earlier files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FilesSaved {
    /// The new version number.
    pub version: u64,
    /// The id of the set of earlier files that holds what was replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<u64>,
    /// A notice about the replaced files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<Reason>,
}

/// Response to GET `…/earlier-files`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EarlierFiles {
    /// The sets, newest first.
    pub sets: Vec<EarlierFileSet>,
    /// The number of sets that were removed early, to make room for newer ones.
    pub removed_early: u32,
}

/// Files that were replaced or set aside together, and that can be restored together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EarlierFileSet {
    /// The set's id.
    pub id: u64,
    /// When the files were replaced or set aside, in RFC 3339 format.
    pub at: String,
    /// The user whose change or console run created the set.
    pub by: String,
    /// Why the set exists.
    pub cause: EarlierFilesCause,
    /// The cause, as a sentence.
    pub sentence: Reason,
    /// The files, by path.
    pub files: DataFiles,
    /// The current files that restoring the set removes.
    pub absent: Vec<String>,
    /// The total size of the files.
    pub bytes: u64,
}

/// The reason why files became earlier files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum EarlierFilesCause {
    /// A run wrote them, but one of them had been changed in the meantime.
    Conflict,
    /// A run wrote them, but a name was not allowed or they exceeded a limit.
    #[default]
    Refused,
    /// A run wrote them, but it was killed after emptying one of them.
    Unfinished,
    /// A killed run replaced them, or a failed or stopped run shortened them.
    Killed,
    /// An upload or an edit replaced them.
    Upload,
    /// Source code replaced them.
    Code,
    /// An image replaced the function's source code.
    Image,
    /// A teacher's files replaced them.
    Handout,
    /// The pupil started the task again.
    Reset,
    /// Restoring another set replaced them.
    Restore,
}
