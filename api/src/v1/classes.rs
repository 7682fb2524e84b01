//! Managing a class: its settings, its pupils and their devices.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Error;

/// Body of PATCH `/api/v1/lessons/{code}`. Omitted settings stay as they are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeLesson {
    /// True to close the class, false to reopen it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed: Option<bool>,
    /// Whether to hide pupils' work from their classmates, and to require approval for returning on a new device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private: Option<bool>,
    /// Whether to refuse new names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub joining_closed: Option<bool>,
    /// The new title.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
}

/// Body of PATCH `/api/v1/lessons/{code}/pupils/{namespace}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RenamePupil {
    /// The pupil's new name.
    pub name: String,
}

/// Body of POST `/api/v1/lessons/{code}/pupils/{namespace}/merge`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MergePupil {
    /// The namespace whose work the pupil gets: that of another pupil in the class, or left-over work. It is removed.
    pub from: String,
}

/// Response to POST `/api/v1/lessons/{code}/pupils/{namespace}/merge`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Merged {
    /// The function names that both had, each with the new name of one of the two functions.
    pub renamed: BTreeMap<String, String>,
    /// The secret names that both had, each with the new name of the secret that moved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed_secrets: BTreeMap<String, String>,
}

/// One entry of GET `/api/v1/lessons/{code}/leftovers`: a pupil's work that was kept when their lesson ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leftover {
    /// Its namespace.
    pub namespace: String,
    /// The names of its functions.
    pub functions: Vec<String>,
    /// When the pupil first joined, in RFC 3339 format.
    pub created: String,
}

/// One entry of GET `/api/v1/lessons/{code}/requests`: a pupil who is waiting to return on a new device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JoinRequest {
    /// The request's id.
    pub id: String,
    /// The pupil's namespace.
    pub namespace: String,
    /// The pupil's name.
    pub name: String,
    /// The browser, such as `Safari on iPad`.
    pub device: String,
    /// When it first asked, in RFC 3339 format.
    pub since: String,
}

/// Body of POST `/api/v1/lessons/{code}/requests/approve` and `/refuse`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinRequestIds {
    /// The ids of the requests. Those that are no longer waiting are skipped.
    pub ids: Vec<String>,
}

/// Body of POST `/api/v1/join/class`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FindClass {
    /// The class's code.
    pub code: String,
}

/// Response to POST `/api/v1/join/class`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClassToJoin {
    /// The class's title.
    pub title: String,
    /// Whether the class is closed.
    pub closed: bool,
    /// Whether new names are refused.
    pub joining_closed: bool,
}

/// Response to POST `/api/v1/join` with status 409, if the name resembles others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SimilarNames {
    /// The error.
    #[serde(flatten)]
    pub error: Error,
    /// The similar names in the class, the closest first.
    pub similar: Vec<String>,
}

/// Response to POST `/api/v1/join` with status 202. Repeat the request with its cookie until the teacher has decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingToJoin {
    /// Always true.
    pub waiting: bool,
}
