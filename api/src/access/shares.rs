//! The resources that all namespaces share, and how amounts of them are written.
//!
//! `cluster::access::shares` calculates each namespace's share and counts its usage.

use std::{fmt, str::FromStr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, message, units::Memory};

/// The replica label with which the leader tells the agent the namespace's log rate limit ([`Resource::Logs`]).
pub const LOG_SHARE_LABEL: &str = "bramble.log-share";

/// The combined log rate limit for all namespaces except `openfaas-fn`, in bytes per second on each node.
pub const LOG_POOL: u64 = 2 << 20;

/// A resource of which each namespace has a share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Resource {
    /// The number of queued calls, including dead letters.
    QueuedCalls,
    /// The total size of queued requests, in bytes.
    QueuedBytes,
    /// The number of concurrent deliveries to callback URLs.
    Callbacks,
    /// Bytes in the key-value store.
    KeyValue,
    /// Bytes of secrets.
    Secrets,
    /// Bytes of source code, including earlier versions.
    Source,
    /// Bytes of function settings: variables, labels and annotations.
    Settings,
    /// Bytes of log output per second, on each node.
    Logs,
    /// The number of MQTT messages that functions publish per second.
    MqttMessages,
}

impl Resource {
    /// All resources.
    pub const ALL: [Self; 9] = [
        Self::QueuedCalls,
        Self::QueuedBytes,
        Self::Callbacks,
        Self::KeyValue,
        Self::Secrets,
        Self::Source,
        Self::Settings,
        Self::Logs,
        Self::MqttMessages,
    ];

    /// Formats an amount in the syntax that users type: `2500`, `256Ki`, `4Mi`. Bytes are rounded up to a whole KiB.
    pub fn amount(self, amount: u64) -> String {
        match amount.div_ceil(1024) {
            _ if matches!(self, Self::QueuedCalls | Self::Callbacks | Self::MqttMessages) => {
                amount.to_string()
            }
            0 => "0".to_owned(),
            kib if kib % 1024 == 0 => format!("{}Mi", kib / 1024),
            kib => format!("{kib}Ki"),
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::QueuedCalls => "queued_calls",
            Self::QueuedBytes => "queued_bytes",
            Self::Callbacks => "callbacks",
            Self::KeyValue => "key_value",
            Self::Secrets => "secrets",
            Self::Source => "source",
            Self::Settings => "settings",
            Self::Logs => "logs",
            Self::MqttMessages => "mqtt_messages",
        })
    }
}

impl FromStr for Resource {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let names = Self::ALL.map(|resource| resource.to_string());
        let found = names.iter().position(|name| *name == text.replace('-', "_"));
        found
            .map(|index| Self::ALL[index])
            .ok_or_else(|| format!("unknown share `{text}`: choose one of {}", names.join(", ")))
    }
}

/// An amount in a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "a whole number, an amount such as \"4Mi\", or null")]
pub enum Amount {
    /// A count, or a number of bytes.
    Number(u64),
    /// A number as a string, optionally with a unit, such as `4Mi`.
    Text(String),
}

impl Amount {
    /// Returns the count or the number of bytes.
    ///
    /// # Errors
    /// A message with examples if the text is not an amount.
    pub fn value(&self) -> Result<u64, Message> {
        match self {
            Self::Number(number) => Ok(*number),
            Self::Text(text) => text.parse().map(Memory::bytes).map_err(|_| {
                message!(
                    "shares.amount-invalid",
                    "invalid amount `{text}`: use a number such as 500, or a size such as 4Mi",
                    text
                )
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resource_has_the_same_name_in_json_and_on_the_command_line() {
        for resource in Resource::ALL {
            assert_eq!(serde_json::to_value(resource).unwrap(), resource.to_string());
            assert_eq!(resource.to_string().replace('_', "-").parse(), Ok(resource));
        }
        assert!("disk".parse::<Resource>().unwrap_err().contains("key_value"));
    }

    #[test]
    fn formatted_amounts_round_trip() {
        for (resource, amount, text) in [
            (Resource::QueuedCalls, 2048, "2048"),
            (Resource::Secrets, 0, "0"),
            (Resource::Secrets, 256 << 10, "256Ki"),
            (Resource::Secrets, 4 << 20, "4Mi"),
        ] {
            assert_eq!(resource.amount(amount), text);
            assert_eq!(Amount::Text(text.to_owned()).value(), Ok(amount));
        }
        assert!(
            Amount::Text("lots".to_owned())
                .value()
                .unwrap_err()
                .contains("4Mi")
        );
    }
}
