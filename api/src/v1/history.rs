//! A function's or node's metrics for the last hour, as a series of samples.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A function's or node's metrics for the last hour, as a series of samples.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HistoryOf{T}")]
pub struct History<T> {
    /// The interval between samples, in seconds.
    pub every_seconds: u64,
    /// The samples, oldest first, with null for gaps. The series starts when the bramble was switched on or when the
    /// function or node was added.
    pub samples: Vec<Option<T>>,
}

/// A function's state, and its invocations since the previous sample.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionSample {
    /// Completed invocations per second.
    pub rate: f32,
    /// Invocations with a status of 500 or above, per second.
    pub error_rate: f32,
    /// The estimated median invocation duration, capped at 10,000 ms. Omitted if no invocation completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub median_ms: Option<u16>,
    /// The estimated 95th percentile of the invocation duration, capped at 10,000 ms. Omitted if no invocation
    /// completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p95_ms: Option<u16>,
    /// The number of ready replicas.
    pub ready: u16,
    /// The desired number of replicas.
    pub wanted: u16,
}

/// A node's state at one point in time.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeSample {
    /// The one-minute load average.
    pub load: f64,
    /// The percentage of memory in use.
    pub memory_percent: u8,
    /// Temperature, in degrees Celsius.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub temperature_c: Option<f64>,
    /// The number of replicas on the node, in any phase.
    pub replicas: u16,
}
