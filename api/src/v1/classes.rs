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
    /// Whether pupils' work is hidden from classmates, and pupils need the teacher's approval to rejoin from a new
    /// device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private: Option<bool>,
    /// Whether to stop new pupils from joining.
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
    /// The namespace to merge into the pupil's own. It must belong to a classmate or be left over from an ended lesson.
    /// It is removed after the merge.
    pub from: String,
}

/// Response to POST `/api/v1/lessons/{code}/pupils/{namespace}/merge`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Merged {
    /// The function names that existed in both namespaces. Each maps to the new name given to one of the two functions.
    pub renamed: BTreeMap<String, String>,
    /// The secret names that existed in both namespaces. Each maps to the new name of the secret that was moved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed_secrets: BTreeMap<String, String>,
}

/// One entry of GET `/api/v1/lessons/{code}/leftovers`: a pupil's work that was kept when their lesson ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leftover {
    /// The namespace that holds the pupil's work.
    pub namespace: String,
    /// The names of the functions in the namespace.
    pub functions: Vec<String>,
    /// When the pupil first joined, in RFC 3339 format.
    pub created: String,
}

/// Why a pupil needs the teacher's approval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JoinReason {
    /// The pupil has not used this device before.
    #[default]
    NewDevice,
    /// The device needs the pupil's pictures, but they have none, have forgotten them, or have run out of guesses.
    NoPictures,
    /// The name is new, and the class's first day is over.
    NewName,
}

/// One entry of GET `/api/v1/lessons/{code}/requests`: a pupil who is waiting for approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JoinRequest {
    /// The request's id.
    pub id: String,
    /// The pupil's namespace. Empty for a new name.
    pub namespace: String,
    /// The pupil's name.
    pub name: String,
    /// Why the pupil is waiting.
    #[serde(default)]
    pub reason: JoinReason,
    /// The browser, such as `Safari on iPad`.
    pub device: String,
    /// The symbol that the waiting device shows. Devices that claim the same name have different symbols.
    #[serde(default)]
    pub symbol: String,
    /// Whether another waiting device claims the same name.
    #[serde(default)]
    pub disputed: bool,
    /// When the device first asked to join, in RFC 3339 format.
    pub since: String,
}

/// Body of POST `/api/v1/lessons/{code}/requests/approve` and `/refuse`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinRequestIds {
    /// The ids of the requests. Those that are no longer waiting are skipped. A disputed request is approved only if it
    /// is the only one listed, and the other requests for that name are then refused.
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
    /// Whether new pupils are prevented from joining.
    pub joining_closed: bool,
}

/// Response to POST `/api/v1/join` with status 409, if the name resembles that of a pupil already in the class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SimilarNames {
    /// The error.
    #[serde(flatten)]
    pub error: Error,
    /// The similar names in the class, the closest first.
    pub similar: Vec<String>,
}

/// Response to POST `/api/v1/join` with status 202. Repeat the request, with the cookie from this response, until the
/// teacher approves or refuses it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingToJoin {
    /// Always true.
    pub waiting: bool,
    /// The symbol to show on this device. The teacher sees it beside the request.
    #[serde(default)]
    pub symbol: String,
}
