//! Tasks: `/api/v1/tasks`, and the task that belongs to a function.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n, ids::FunctionName, lessons::progress::Progress};

/// One task in GET `/api/v1/tasks`. Also returned when a task is imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Task {
    /// The teacher's function, as `name.namespace`.
    pub function: FunctionName,
    /// The first heading of the instructions, or else the function's name.
    pub title: String,
    /// The number of checks.
    pub checks: usize,
    /// Whether the task has a model answer.
    pub has_answer: bool,
    /// Why the task cannot be handed out. This message is hidden from pupils, because it may quote one of the checks.
    #[serde(flatten, with = "i18n::problem")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub problem: Option<Message>,
    /// One message for each check that cannot fail, and each picture that cannot be shown. These are hidden from pupils
    /// too.
    #[serde(flatten, with = "i18n::warnings::or_empty")]
    #[schemars(!flatten, with = "Vec<Message>", default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Message>,
}

/// One of a pupil's tasks, in GET `/api/v1/namespaces/{name}/tasks`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PupilTask {
    /// The name of the pupil's copy, without the namespace.
    pub name: String,
    /// The task's title.
    pub title: String,
    /// The number of checks.
    pub checks: usize,
    /// The state of the pupil's copy.
    pub copy: TaskCopy,
    /// The pupil's latest results.
    pub progress: Progress,
}

/// The state of a pupil's copy of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaskCopy {
    /// The copy has been deleted, or has not arrived yet.
    Missing,
    /// The copy holds only the starter.
    Untouched,
    /// The copy has other code, a draft or the pupil's own data.
    Started,
    /// The pupil has another program with the task's name.
    Unrelated,
}

/// Response to GET `/api/v1/functions/{namespace}/{name}/task`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionTask {
    /// The task.
    #[serde(flatten)]
    pub task: Task,
    /// The instructions, without the title.
    pub instructions: Vec<Markup>,
}

/// A part of a formatted text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum Markup {
    /// Plain text.
    Text(String),
    /// An HTML element.
    Element(MarkupElement),
}

/// An element of a formatted text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MarkupElement {
    /// The name of an HTML element, such as `p`.
    pub tag: String,
    /// The address of a link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub href: Option<String>,
    /// The first number of a numbered list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<u64>,
    /// The picture to show in place of the contents, which describe it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub picture: Option<TaskPicture>,
    /// The element's contents.
    pub children: Vec<Markup>,
}

/// A picture in a task's instructions, available at GET `…/task/pictures/{file}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskPicture {
    /// The path among the task's files.
    pub file: String,
    /// The media type, such as `image/png`.
    pub media_type: String,
    /// The SHA-256 hash of the contents.
    pub sha256: String,
}
