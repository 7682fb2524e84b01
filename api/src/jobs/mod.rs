//! Jobs, which call one function for many items on all nodes (docs/reference/jobs.md).

pub mod protocol;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n, message};

/// The size limit for one item and for one result, in bytes.
pub const MAX_ITEM_BYTES: usize = 1 << 20;

/// The content type of JSON lines.
pub const JSON_LINES: &str = "application/x-ndjson";

/// The header that names the part of a function's source code that `bramble.map` runs.
pub const TASK_HEADER: &str = "x-bramble-task";

/// The header with the job's id, in its response and in the call for each item.
pub const JOB_HEADER: &str = "x-bramble-job";

/// The request header with the milliseconds that an item or an inner call has until its caller's deadline.
pub const TIME_LEFT_HEADER: &str = "x-bramble-time-left";

/// The limits that an admin sets for jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JobLimits {
    /// How long a job may run, in seconds.
    pub time_limit_s: u32,
    /// How many workers a namespace may borrow beyond its quota.
    pub borrowed_workers: u32,
}

impl Default for JobLimits {
    fn default() -> Self {
        Self {
            time_limit_s: 600,
            borrowed_workers: 32,
        }
    }
}

impl JobLimits {
    /// Checks the limits.
    ///
    /// # Errors
    /// Returns a message with the valid range.
    pub fn check(self) -> Result<(), Message> {
        let time = Duration::from_secs(self.time_limit_s.into());
        if time.is_zero() || time > crate::gateway::MAX_TIMEOUT {
            return Err(message!(
                "jobs.invalid-time-limit",
                "the time limit for jobs must be between 1 second and 24 hours"
            ));
        }
        Ok(())
    }
}

/// The stage that a job has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// It has items left.
    #[default]
    Running,
    /// Every item has a result, which may be an error.
    Finished,
    /// A user cancelled it, or its client disconnected.
    Cancelled,
    /// It ended early for another reason, such as its time limit or the loss of its coordinator.
    #[serde(other)]
    Failed,
}

/// A job's progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobProgress {
    /// Its stage.
    pub state: JobState,
    /// The number of items with a result.
    pub done: u64,
    /// How many of those failed.
    pub failed: u64,
    /// The number of items, once it is known.
    pub total: Option<u64>,
    /// The time since it started, or its duration if it has ended, in milliseconds.
    pub ms: u64,
}

/// A running or recent job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Job {
    /// Its id.
    pub id: String,
    /// The function's name.
    pub function: String,
    /// The function's namespace.
    pub namespace: String,
    /// The user or function that started it.
    pub started_by: String,
    /// The name of the node that coordinates it.
    pub coordinator: String,
    /// The tag from its `watch` option.
    pub watch: Option<String>,
    /// Its current number of workers.
    pub workers: usize,
    /// Its progress.
    #[serde(flatten)]
    pub progress: JobProgress,
    /// Its first attempts, in the order in which they ended. Omitted from lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spans: Option<Vec<JobSpan>>,
}

/// One attempt at one item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobSpan {
    /// The item's position in the input.
    pub index: u64,
    /// The name of the worker's node.
    pub node: String,
    /// The worker's number on that node, starting at 0.
    pub lane: u32,
    /// When it started, in milliseconds since the job did.
    pub start_ms: u64,
    /// Its duration in milliseconds.
    pub ms: u64,
    /// The function's status, or 0 if the worker was lost.
    pub status: u16,
    /// The result as JSON text, if the job is watched and the result is small.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
}

/// The last line of a job that ends early.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobFailure {
    /// The cause and the fix.
    #[serde(flatten, with = "i18n::error")]
    pub error: Message,
    /// The HTTP status that describes the cause.
    pub status: u16,
}

impl JobFailure {
    /// Creates a failure.
    pub fn new(status: u16, message: Message) -> Self {
        Self {
            error: message,
            status,
        }
    }
}
