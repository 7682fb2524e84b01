//! Lessons: `/api/v1/lessons`, and how pupils join them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Quota;
use crate::{Message, i18n, ids::FunctionName};

/// One lesson in GET `/api/v1/lessons`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lesson {
    /// The code that pupils use to join. Only visible to users who may run lessons.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub code: String,
    /// The lesson's title.
    pub title: String,
    /// The start time, in RFC 3339 format.
    pub began: String,
    /// The user who started the lesson.
    pub by: String,
    /// Whether the lesson is paused. While it is, pupils cannot change anything and their functions do not run.
    pub paused: bool,
    /// Whether the class is closed. While it is, pupils cannot join and their functions do not run.
    #[serde(default)]
    pub closed: bool,
    /// Whether pupils' work is hidden from their classmates, and returning on a new device needs approval.
    #[serde(default)]
    pub private: bool,
    /// Whether new names are refused.
    #[serde(default)]
    pub joining_closed: bool,
    /// The tasks that were handed out, as `name.namespace`, oldest first.
    #[serde(default)]
    pub tasks: Vec<FunctionName>,
    /// The pupils, keyed by namespace.
    pub pupils: BTreeMap<String, Pupil>,
}

/// A pupil in a lesson.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Pupil {
    /// The first name, as typed.
    pub name: String,
    /// The index of the pupil's colour, from 0 to 11.
    pub colour: u8,
}

/// Body of POST `/api/v1/lessons`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLesson {
    /// The title.
    #[serde(default)]
    pub title: String,
    /// The quota for each pupil. Omit it to use the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// Whether to hide pupils' work from their classmates, and to require approval for returning on a new device.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
}

/// Body of PUT `/api/v1/lessons/{code}/pause`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseLesson {
    /// True to pause the lesson, false to resume it.
    pub paused: bool,
}

/// Body of POST `/api/v1/lessons/{code}/copy`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CopyFunction {
    /// The function whose source code is copied to each pupil, as `name.namespace`.
    pub function: FunctionName,
    /// Whether to raise the class's quota by five functions first. Only for tasks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub raise_quota: bool,
}

/// Response to POST `/api/v1/lessons/{code}/copy`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Copied {
    /// The number of pupils who now have the function.
    pub copied: usize,
    /// The pupils whose function was left unchanged, because they edited an earlier copy or created one with the same
    /// name.
    pub kept: Vec<String>,
    /// For a task, the pupils who already had a function of their own with its name. They are not in `kept`, and get the task
    /// once that function is deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unrelated: Vec<String>,
    /// The pupils for whom copying failed, each with the reason.
    #[serde(flatten, with = "i18n::refused::or_empty")]
    #[schemars(!flatten, with = "BTreeMap<String, Message>", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<String, Message>,
}

/// Body of POST `/api/v1/join`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The lesson's code.
    pub code: String,
    /// The pupil's first name.
    pub name: String,
    /// Whether the pupil has joined under this name before and is returning.
    #[serde(default)]
    pub again: bool,
    /// Whether to refuse a new name that resembles those of pupils in the class, and to list them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suggest: bool,
}

/// Response to POST `/api/v1/join`, which also starts a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Joined {
    /// The pupil's namespace.
    pub namespace: String,
    /// The title of the class.
    #[serde(default)]
    pub title: String,
    /// The pupil's most recently edited source code function, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
}
