//! Queued calls, and the schedules and topics that trigger them.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n};

/// The schedule, topics and events that invoke a function automatically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trigger {
    /// A human-readable description of the triggers.
    #[serde(flatten, with = "i18n::by")]
    #[schemars(!flatten, with = "Message")]
    pub by: Message,
    /// The time of the last run. Omitted before the first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<String>,
    /// The time of the next run, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Problems that prevent the function from running as configured, separated by full stops.
    #[serde(flatten, with = "i18n::problem")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub problem: Option<Message>,
    /// A note about a limitation that may be intentional, such as having a topic but no MQTT broker.
    #[serde(flatten, with = "i18n::notice")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub notice: Option<Message>,
    /// The messages and events that the current leader was unable to queue, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<DroppedRuns>,
}

/// MQTT messages and events for which no call was queued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DroppedRuns {
    /// The number of dropped runs.
    pub count: u64,
    /// The time of the last dropped run.
    pub last: String,
    /// The reason why the last run was dropped.
    #[serde(flatten, with = "i18n::reason")]
    #[schemars(!flatten, with = "Message")]
    pub reason: Message,
}

/// One scheduled run, or consecutive runs that were skipped or missed for the same reason. Times are in the bramble's
/// time zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScheduledRun {
    /// The time when the run was due.
    pub due: String,
    /// The number of runs that this entry stands for. At most 1000 are counted after an outage.
    pub count: u32,
    /// The time when the last of them was due, if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_due: Option<String>,
    /// The time when the latest attempt started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<String>,
    /// How long that attempt took, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
    /// The result.
    pub result: ScheduledResult,
    /// The reason for any result other than `running` and `succeeded`.
    #[serde(flatten, with = "i18n::reason")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub reason: Option<Message>,
    /// The status of the function's response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The number of attempts so far.
    pub attempts: u32,
    /// Whether another attempt will follow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub will_retry: bool,
    /// The explanation of a failure, such as the line in the source code.
    #[serde(flatten, with = "i18n::error")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub error: Option<Message>,
    /// The end of the run's log.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub log: String,
    /// The end of the response, if it is text. For a script, this is what it printed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub response: String,
    /// Whether the error, the log and the response are hidden. They are hidden from users who lack permission to change
    /// the function.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub redacted: bool,
}

/// The result of a scheduled run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ScheduledResult {
    /// The run is going.
    Running,
    /// The function responded with a status below 400.
    Succeeded,
    /// The function responded with an error.
    Failed,
    /// The run reached its time limit.
    TimedOut,
    /// The response was lost, so the function may or may not have finished.
    Unknown,
    /// The function certainly did not run.
    NotStarted,
    /// The run was not made, because of an earlier run.
    Skipped,
    /// The run was not made, because its time had passed.
    Missed,
}

/// The origin of a queued call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CallOrigin {
    /// A request to `/async-function/…`.
    Request,
    /// The result of another queued call.
    Callback,
    /// An MQTT message.
    Mqtt,
    /// One of the bramble's events.
    Event,
}

/// One queued call or dead letter in GET `/api/v1/calls`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueuedCall {
    /// The call's number in the queue.
    pub number: u64,
    /// The call's `X-Call-Id`.
    pub id: String,
    /// The function, as `name.namespace`.
    pub function: String,
    /// The time when the call was accepted.
    pub queued_at: String,
    /// The call's origin, if it was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<CallOrigin>,
    /// The call's state.
    pub state: CallState,
    /// The number of attempts so far.
    pub attempts: u32,
    /// The reason why the call failed permanently.
    #[serde(flatten, with = "i18n::reason::or_empty")]
    #[schemars(!flatten, with = "Message", default, skip_serializing_if = "str::is_empty")]
    pub reason: Message,
    /// The error from the last attempt. Omitted if no attempt has failed since the current leader took over.
    #[serde(flatten, with = "i18n::error")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub error: Option<Message>,
    /// The first line of the failed response, if the function itself produced that response. Only visible to users who
    /// may change the function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_response: Option<String>,
    /// The number of seconds until the next retry. If this field is omitted, a waiting call runs as soon as its turn
    /// comes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_attempt_seconds: Option<u64>,
}

/// The state of a queued call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CallState {
    /// The call is waiting for its first attempt or for a retry.
    Waiting,
    /// The call is running.
    Running,
    /// The call failed permanently and is now a dead letter.
    Failed,
}

/// Response to GET `/api/v1/calls/{number}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueuedRequest {
    /// The same fields as in GET `/api/v1/calls`.
    #[serde(flatten)]
    pub call: QueuedCall,
    /// The request's path and query.
    pub path: String,
    /// The request's headers, without credentials.
    #[schemars(with = "Vec<[String; 2]>")]
    pub headers: Vec<(String, String)>,
    /// The request's body, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// The request's body in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_base64: Option<String>,
    /// Whether the subpath, the query, most header values and the body are hidden. They are hidden from users who lack
    /// permission to change the function.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub redacted: bool,
}

/// Response to DELETE `/api/v1/calls` and POST `/api/v1/calls/delete`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeletedCalls {
    /// The number of deleted calls.
    pub deleted: usize,
}

/// Body of POST `/api/v1/calls/retry` and `/api/v1/calls/delete`. A call must match every filter. A misspelt filter is
/// rejected, because ignoring it would select too many calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CallSelection {
    /// Only include the calls with these numbers. Calls that are no longer in the queue are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub numbers: Option<BTreeSet<u64>>,
    /// Only include calls to this function: `NAME` or `NAME.NAMESPACE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
    /// Only include calls to functions in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Only include calls in this state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<CallState>,
    /// Confirms that all calls should be selected. Must be `true` if there is no filter.
    #[serde(default)]
    pub all: bool,
}

/// Response to POST `/api/v1/calls/retry`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RetriedCalls {
    /// The number of calls that will run as soon as possible. Calls that are already running are not counted.
    pub retried: usize,
}

/// Response to GET `/api/v1/calls/count`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CallCounts {
    /// The number of calls that are waiting for their first attempt or for a retry.
    pub waiting: usize,
    /// The number of running calls.
    pub running: usize,
    /// The number of dead letters.
    pub failed: usize,
}
