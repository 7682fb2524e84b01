//! The response to GET `/api/v1/functions/{namespace}/{name}/triggers`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MessageId;

/// When a function will run next, and whether it can receive MQTT messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TriggerPreview {
    /// The bramble's time zone, such as `Europe/Berlin`.
    pub time_zone: String,
    /// The time on the leader's clock, in RFC 3339 format with the offset of `time_zone`.
    pub now: String,
    /// The next three scheduled runs, in the same format. Empty if there is no schedule or the times are unknown.
    pub runs: Vec<String>,
    /// The reason why the schedule is invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The message id of `error`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_i18n: Option<MessageId>,
    /// The reason why a valid schedule may not run on time, such as a clock that is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The message id of `warning`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning_i18n: Option<MessageId>,
    /// Whether the schedule is off until it is saved again, because it was deployed before Bramble 0.7.
    pub is_dormant: bool,
    /// Whether an MQTT broker is configured.
    pub has_broker: bool,
}
