//! Lessons: `/api/v1/lessons`, and how pupils join them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Pictures, Quota};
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
    /// Whether the lesson is paused. If so, pupils cannot change anything and their functions do not run.
    pub paused: bool,
    /// Whether the class is closed. If so, pupils cannot join and their functions do not run.
    #[serde(default)]
    pub closed: bool,
    /// Whether pupils' work is hidden from classmates, and pupils need the teacher's approval to rejoin from a new
    /// device.
    #[serde(default)]
    pub private: bool,
    /// Whether new pupils are prevented from joining.
    #[serde(default)]
    pub joining_closed: bool,
    /// The tasks that were handed out, as `name.namespace`, oldest first.
    #[serde(default)]
    pub tasks: Vec<FunctionName>,
    /// A number that changes whenever one of these tasks is saved.
    #[serde(default)]
    pub tasks_version: u64,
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
    /// Whether pupils' work is hidden from classmates, and pupils need the teacher's approval to rejoin from a new
    /// device. A class is private unless this is `false`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private: Option<bool>,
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
}

/// Response to POST `/api/v1/lessons/{code}/copy`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Copied {
    /// The number of pupils who now have the function.
    pub copied: usize,
    /// The pupils whose work was kept, because they edited an earlier copy or created one with the same name. A task
    /// only adds the files that they lack.
    pub kept: Vec<String>,
    /// The pupils whose own function had the task's name, each with that function's new name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<String, String>,
    /// The pupils for whom copying failed, each with the reason.
    #[serde(flatten, with = "i18n::refused::or_empty")]
    #[schemars(!flatten, with = "BTreeMap<String, Message>", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<String, Message>,
    /// Says if the task's model answer fails, or an empty program passes. The task is handed out anyway.
    #[serde(flatten, with = "i18n::warnings::or_empty")]
    #[schemars(!flatten, with = "Vec<Message>", default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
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
    /// Whether to reject a new name that resembles existing pupils' names. The response then lists the similar names.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suggest: bool,
    /// In a private class, the pupil's secret pictures. They are stored if the pupil is new, has none, or has been
    /// approved after forgetting them. Otherwise they are checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pictures: Option<Pictures>,
    /// Whether the client can ask for pictures. If they are needed, the response then has status 202 and a `prompt`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prompt: bool,
    /// Whether the pupil has forgotten their pictures. They wait for the teacher's approval, and can then choose new
    /// ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forgotten: bool,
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
