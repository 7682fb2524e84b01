//! The source code of a function: `/api/v1/functions/{namespace}/{name}/source`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{MessageId, source::Runtime};

/// The source code that a function runs, without its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceInUse {
    /// The language.
    pub runtime: Runtime,
    /// Its version.
    pub version: u64,
}

/// Answer of GET `…/source`: the current source code, and which versions there are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionSource {
    /// The language.
    pub runtime: Runtime,
    /// The current version. Later versions have greater numbers, not always the next one.
    pub version: u64,
    /// The text of each file, by name.
    pub files: BTreeMap<String, String>,
    /// The versions that are kept, newest first.
    pub versions: Vec<SourceVersion>,
}

/// One version of a function's source code, without its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceVersion {
    /// Its number.
    pub version: u64,
    /// When it was saved, RFC 3339.
    pub at: String,
    /// Who saved it.
    pub by: String,
    /// Bytes of all files and their names.
    pub bytes: usize,
}

/// Answer of GET `…/source/{version}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SavedSource {
    /// The language.
    pub runtime: Runtime,
    /// The version.
    pub version: u64,
    /// The text of each file, by name.
    pub files: BTreeMap<String, String>,
    /// When it was saved, RFC 3339.
    pub at: String,
    /// Who saved it.
    pub by: String,
}

/// Body of PUT `…/source`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewSource {
    /// The text of each file, by name; others are removed.
    pub files: BTreeMap<String, String>,
    /// The version that was edited: if it is not the current one any more, nothing is changed. Absent: whatever is there is
    /// replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub based_on: Option<u64>,
}

/// Answer of PUT `…/source`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceSaved {
    /// The version that the files have now.
    pub version: u64,
}

/// Answer of PUT `…/source` with status 409: somebody else saved another version since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceConflict {
    /// The same as a sentence.
    pub error: String,
    /// The message id of `error`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_i18n: Option<MessageId>,
    /// The current version.
    pub version: u64,
    /// Who saved it.
    pub by: String,
}
