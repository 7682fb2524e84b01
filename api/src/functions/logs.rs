//! Replica logs: the request between nodes and the lines of the response.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    encoding::versioned::Versioned,
    ids::{FunctionName, ReplicaId},
    units::Timestamp,
};

/// Path on the node-to-node port where a node takes a [`LogsRequest`]. The response is one [`LogLine`] as JSON per
/// line.
pub const LOGS_PATH: &str = "/v1/logs";

/// Default age of the oldest lines, if a request limits neither time nor number.
pub const RECENT: Duration = Duration::from_secs(300);

/// Longest line that is passed on, in bytes; longer ones are split.
pub const MAX_LINE_BYTES: usize = 16 << 10;

/// A request for log lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogsRequest {
    /// The function.
    pub function: FunctionName,
    /// Only lines of this replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<ReplicaId>,
    /// At most this many of the last lines of each replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail: Option<u32>,
    /// Only lines written since, by the clock of the node that runs the replica. If neither this nor `tail` is given,
    /// [`RECENT`] lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Whether to follow the log.
    #[serde(default)]
    pub follow: bool,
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
    /// The replica that wrote it.
    pub instance: String,
    /// When it was written, RFC 3339, by the clock of the replica's node.
    pub timestamp: String,
    /// The text, without the end of the line.
    pub text: String,
}
