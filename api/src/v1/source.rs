//! The source code of a function: `/api/v1/functions/{namespace}/{name}/source`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Message,
    functions::source::{DataFiles, Runtime},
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
    /// The data files, by path. They have no version history. Use `…/files/{file}` to read or change them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data: DataFiles,
    /// The stored versions, newest first.
    pub versions: Vec<SourceVersion>,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceSaved {
    /// The new version number.
    pub version: u64,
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
