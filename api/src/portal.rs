//! Settings of a whole bramble that are one line each: the portal's name, the time zone, the MQTT broker.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MessageId;

/// Longest name of the portal, in characters: a headline on a phone.
pub const MAX_NAME: usize = 40;

/// The name that the portal shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PortalName {
    /// The name that was set, such as `Class 4b`; absent for the usual one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name that counts if none is set: that on the cards. Only in answers.
    pub usual: String,
}

/// The time zone of quiet hours, and of schedules that name none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TimeZone {
    /// The zone that was set, such as `Europe/Berlin`; absent for the usual one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The zone that counts if none is set: that of the leader's card. Only in answers.
    pub usual: String,
    /// The bramble's date and time there, such as `2026-11-21 08:30`. Only in answers.
    pub now: String,
}

/// The connection to the MQTT broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Mqtt {
    /// Whether the secret `mqtt-broker` is there.
    pub is_set: bool,
    /// Host and port of the broker, without user and password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<String>,
    /// Whether the leader is connected to it. It connects while a function has a topic.
    pub is_connected: bool,
    /// Why it is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The message id of `problem`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_i18n: Option<MessageId>,
}
