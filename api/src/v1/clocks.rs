//! The nodes' clocks: `/api/v1/clock`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Message,
    clocks::{ClockOutcome, ClockSource},
    i18n,
};

/// One item of the response to GET `/api/v1/clock`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeClock {
    /// The node's name.
    pub node: String,
    /// The node's time in RFC 3339 format. Omitted if it cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// The source of the time.
    pub source: ClockSource,
    /// A sentence that describes the state of the node's clock.
    #[serde(flatten, with = "i18n::text")]
    #[schemars(!flatten, with = "Message")]
    pub text: Message,
}

/// Body of PUT `/api/v1/clock`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SetClocks {
    /// The current time in RFC 3339 format, such as `2026-11-21T08:30:00Z`. The year must be between 2026 and 2049.
    pub time: String,
}

/// One item of the response to PUT `/api/v1/clock`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClockResult {
    /// The node's name.
    pub node: String,
    /// The result for this node.
    pub outcome: ClockOutcome,
    /// A description of the result, including the fix for any problem.
    #[serde(flatten, with = "i18n::text")]
    #[schemars(!flatten, with = "Message")]
    pub text: Message,
}
