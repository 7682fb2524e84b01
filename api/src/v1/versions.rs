//! A function's versions, and going back to one of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TrialResult;
use crate::{Message, Reason, i18n};

/// Response to GET `/api/v1/functions/{namespace}/{name}/versions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionVersions {
    /// The latest version, and then those that the function can go back to, newest first.
    pub versions: Vec<FunctionVersion>,
    /// The number of the version that serves.
    pub serving: u64,
    /// The number of the version that a rollback brings back by default, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<u64>,
}

/// One version of a function: its code or image, deployed files, packages and settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionVersion {
    /// The version's number. Numbers increase, with gaps.
    pub number: u64,
    /// When it was made, in RFC 3339 format.
    pub at: String,
    /// The user who made it, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Whether `bramble up` deployed it from a folder.
    #[serde(default)]
    pub from_folder: bool,
    /// The number of the version that it brought back, if a rollback made it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restores: Option<u64>,
    /// The result of its trial. It stays `pending` if the version was replaced before that was known.
    pub result: TrialResult,
    /// The name of its image, or of the runtime for its source code.
    pub image: String,
    /// The digest of the exact image, unless that is built in or was not found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// How it differs from the next version in the list, such as `the variable COLOUR`. Values are never included.
    pub changes: Vec<Reason>,
}

/// Request body of POST `/api/v1/functions/{namespace}/{name}/rollback`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRollback {
    /// The number of the version to bring back. The default is `previous` in the list of versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// Response to a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RolledBack {
    /// The number of the version that was brought back.
    pub restored: u64,
    /// The number of the function's latest version, which now has the same contents.
    pub version: u64,
    /// What did not come back as it was, followed by the notes of any deployment.
    #[serde(flatten, with = "i18n::notes")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub notes: Vec<Message>,
}
