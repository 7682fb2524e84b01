//! The response to GET `/api/v1/functions/{namespace}/{name}/triggers`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n};

/// When a function will run next, and whether it can receive MQTT messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TriggerPreview {
    /// The bramble's time zone, such as `Europe/Berlin`.
    pub time_zone: String,
    /// The time on the leader's clock, in RFC 3339 format with the offset of `time_zone`.
    pub now: String,
    /// The next three scheduled runs, in the same format as `now`. Empty if there is no schedule or the times are
    /// unknown.
    pub runs: Vec<String>,
    /// The reason why the schedule is invalid.
    #[serde(flatten, with = "i18n::error")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub error: Option<Message>,
    /// The reason why a valid schedule may not run on time, such as a clock that is not set.
    #[serde(flatten, with = "i18n::warning")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub warning: Option<Message>,
    /// Whether the schedule is inactive because it has never been turned on. Saving the schedule again activates it.
    pub is_dormant: bool,
    /// Whether an MQTT broker is configured.
    pub has_broker: bool,
}
