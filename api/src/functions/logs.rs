//! The types that nodes use to request and return a replica's log lines.

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    encoding::versioned::Versioned,
    ids::{FunctionName, ReplicaId},
    units::Timestamp,
};

/// Path on the node-to-node port where a node accepts a [`LogsRequest`]. Each line of the response is a [`LogLine`] in
/// JSON.
pub const LOGS_PATH: &str = "/v1/logs";

/// How far back to read if a request has neither `since` nor `tail`.
pub const RECENT: Duration = Duration::from_secs(300);

/// The maximum line length in bytes. Longer lines are split.
pub const MAX_LINE_BYTES: usize = 16 << 10;

/// The date with which a watchdog starts a line, with a zero for each digit.
const DATE: &str = "0000/00/00 00:00:00 ";

/// Returns the rest of a line that a watchdog has dated.
pub fn without_date(line: &str) -> Option<&str> {
    let (date, rest) = line.split_at_checked(DATE.len())?;
    let shape = date
        .bytes()
        .map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
    shape.eq(DATE.bytes()).then_some(rest)
}

/// Removes the date and the stream that a watchdog puts before a function's line, if it has them.
pub fn without_stream(line: &str) -> &str {
    let undated = line.get(DATE.len()..).unwrap_or_default();
    let text = undated.strip_prefix("stdout: ");
    text.or_else(|| undated.strip_prefix("stderr: ")).unwrap_or(line)
}

/// A request for log lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogsRequest {
    /// The function.
    pub function: FunctionName,
    /// Restricts the output to this replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<ReplicaId>,
    /// The maximum number of recent lines per replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail: Option<u32>,
    /// The earliest time to include, according to the node that runs the replica. If this field and `tail` are both
    /// unset, the output starts [`RECENT`] before the current time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Whether to follow the log.
    #[serde(default)]
    pub follow: bool,
    /// Tells the function from earlier ones with the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<FunctionIdentity>,
}

/// The controller's view of a function, for a node that may have missed the removal of a namesake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionIdentity {
    /// When the function was first deployed.
    pub created: Timestamp,
    /// The function's replicas on the node. A node that cannot confirm `created` returns only their lines.
    pub replicas: BTreeSet<ReplicaId>,
    /// Whether the user may also read the lines that the function wrote while it was a task.
    pub may_read_tasks: bool,
}

impl Versioned for LogsRequest {
    const NAME: &'static str = "logs request";
    const VERSION: u32 = 1;
}

/// One log line in the OpenFaaS format (docs/reference/openfaas.md).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    /// The function's name.
    pub name: String,
    /// The function's namespace.
    pub namespace: String,
    /// The replica that wrote the line. Empty for a notice from Bramble that concerns no particular replica.
    pub instance: String,
    /// The time in RFC 3339 format, by the clock of the replica's node.
    pub timestamp: String,
    /// The text, without the line ending.
    pub text: String,
}

impl LogsRequest {
    /// Returns a line of the requested function's log.
    pub fn line(&self, replica: Option<ReplicaId>, timestamp: String, text: String) -> LogLine {
        LogLine {
            name: self.function.name().to_owned(),
            namespace: self.function.namespace().to_owned(),
            instance: replica.map(|replica| replica.to_string()).unwrap_or_default(),
            timestamp,
            text,
        }
    }
}
