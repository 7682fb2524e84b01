//! Jobs: calling one function for each of many input items, spread across all nodes (docs/reference/jobs.md).

pub mod protocol;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n, message};

/// The size limit for one item and for one result, in bytes.
pub const MAX_ITEM_BYTES: usize = 1 << 20;

/// The content type of JSON lines.
pub const JSON_LINES: &str = "application/x-ndjson";

/// The header that specifies which part of a function's source code to run for `bramble.map`.
pub const TASK_HEADER: &str = "x-bramble-task";

/// The header with the job's id. It is set on the job's response and on the call for each item.
pub const JOB_HEADER: &str = "x-bramble-job";

/// The request header with the milliseconds left until the caller's deadline. It is sent with job items and nested
/// calls.
pub const TIME_LEFT_HEADER: &str = "x-bramble-time-left";

/// The limits that an admin sets for jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JobLimits {
    /// How long a job may run, in seconds.
    pub time_limit_s: u32,
    /// How many job workers a namespace may use in excess of its quota.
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
    /// The job has unfinished items.
    #[default]
    Running,
    /// Every item has a result, which may be an error.
    Finished,
    /// A user cancelled the job, or its client disconnected.
    Cancelled,
    /// The job ended early without being cancelled, for example because it timed out or its coordinator was lost.
    #[serde(other)]
    Failed,
}

/// A job's progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobProgress {
    /// The job's state.
    pub state: JobState,
    /// The number of items with a result.
    pub done: u64,
    /// The number of finished items that failed.
    pub failed: u64,
    /// The number of items, once it is known.
    pub total: Option<u64>,
    /// The job's running time so far, or its total duration if it has ended, in milliseconds.
    pub ms: u64,
}

/// A running or recent job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Job {
    /// The job's id.
    pub id: String,
    /// The function's name.
    pub function: String,
    /// The function's namespace.
    pub namespace: String,
    /// The user or function that started the job.
    pub started_by: String,
    /// The name of the node that coordinates the job.
    pub coordinator: String,
    /// The tag from the job's `watch` option, which a web page uses to follow the job.
    pub watch: Option<String>,
    /// The current number of workers.
    pub workers: usize,
    /// The job's progress.
    #[serde(flatten)]
    pub progress: JobProgress,
    /// The attempts to process items, in order of completion. A large job records only its earliest attempts. Omitted
    /// when jobs are listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spans: Option<Vec<JobSpan>>,
}

/// One attempt to process one of a job's items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobSpan {
    /// The item's position in the input.
    pub index: u64,
    /// The name of the worker's node.
    pub node: String,
    /// The worker's number on that node, starting at 0.
    pub lane: u32,
    /// When the attempt started, in milliseconds since the start of the job.
    pub start_ms: u64,
    /// The attempt's duration, in milliseconds.
    pub ms: u64,
    /// The HTTP status of the function's response, or 0 if the worker was lost.
    pub status: u16,
    /// The result as JSON text, if the job has the `watch` option and the result is small.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
}

/// The last line of the response when a job ends early.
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
