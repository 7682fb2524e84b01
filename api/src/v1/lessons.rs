//! Lessons: `/api/v1/lessons`, and how pupils join them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Quota;
use crate::{MessageId, ids::FunctionName};

/// One lesson in GET `/api/v1/lessons`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lesson {
    /// The code with which pupils join it; only for those who may hold lessons.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub code: String,
    /// Its title.
    pub title: String,
    /// When it began, RFC 3339.
    pub began: String,
    /// Who began it.
    pub by: String,
    /// Whether it is paused: pupils change nothing, and their functions do not run.
    pub paused: bool,
    /// Its pupils, by their namespaces.
    pub pupils: BTreeMap<String, Pupil>,
}

/// A pupil in a lesson.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Pupil {
    /// The first name, as typed.
    pub name: String,
    /// One of twelve colours, from 0 to 11.
    pub colour: u8,
}

/// Body of POST `/api/v1/lessons`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLesson {
    /// The title.
    #[serde(default)]
    pub title: String,
    /// Limits for each pupil; the usual one where nothing is written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
}

/// Body of PUT `/api/v1/lessons/{code}/pause`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseLesson {
    /// Whether the lesson is paused from now on.
    pub paused: bool,
}

/// Body of POST `/api/v1/lessons/{code}/copy`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CopyFunction {
    /// The function whose source code each pupil gets, as `name.namespace`.
    pub function: FunctionName,
}

/// Answer of POST `/api/v1/lessons/{code}/copy`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Copied {
    /// Number of pupils who have it now.
    pub copied: usize,
    /// Names of pupils who have changed an earlier copy, or have a function of their own by this name: it stays.
    pub kept: Vec<String>,
    /// Pupils who could not get it, and why.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<String, String>,
    /// The message ids of `refused`, with the same keys, for translation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused_i18n: BTreeMap<String, MessageId>,
}

/// Body of POST `/api/v1/join`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The code of the lesson.
    pub code: String,
    /// The pupil's first name.
    pub name: String,
    /// Whether the pupil of this name, who has joined before, comes back.
    #[serde(default)]
    pub again: bool,
}

/// Answer of POST `/api/v1/join`, which also opens a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Joined {
    /// The pupil's namespace.
    pub namespace: String,
    /// The function with source code that was changed last in it, if there is any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
}
