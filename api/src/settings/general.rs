//! Small bramble-wide settings: the portal's name, the time zone and the MQTT broker.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n};

/// The maximum length of the portal's name, in characters. The name must fit in a heading on a phone.
pub const MAX_NAME: usize = 40;

/// The name that the portal shows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PortalName {
    /// The configured name, such as `Class 4b`. Omit it to use the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The default name, taken from the SD cards. Only in responses.
    pub usual: String,
}

/// The time zone for quiet hours, and for schedules and source functions that do not specify one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TimeZone {
    /// The configured zone, such as `Europe/Berlin`. Omit it to use the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The default zone, taken from the leader's SD card. Only in responses.
    pub usual: String,
    /// The bramble's local date and time, such as `2026-11-21 08:30`. Only in responses.
    pub now: String,
}

/// The connection to the MQTT broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Mqtt {
    /// Whether the secret `mqtt-broker` exists.
    pub is_set: bool,
    /// The broker's host and port, without credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker: Option<String>,
    /// Whether the leader is connected to the broker. The leader connects only while at least one function subscribes
    /// to a topic.
    pub is_connected: bool,
    /// Why the leader is not connected to the broker.
    #[serde(flatten, with = "i18n::problem")]
    #[schemars(!flatten, with = "Option<Message>", skip_serializing_if = "Option::is_none")]
    pub problem: Option<Message>,
}
