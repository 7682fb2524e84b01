//! The bramble's name on the local network, such as `bramble.local`. Names are written here without `.local`.

use std::{collections::BTreeSet, net::IpAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoding::versioned::Versioned;

/// The path on the node-to-node port at which any member can read a node's [`NameClaim`].
pub const CLAIM_PATH: &str = "/v1/names";

/// The `.local` names that a node can publish, and the facts that decide which node has priority for publishing them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NameClaim {
    /// The Raft term if the node is the leader, otherwise `None`.
    pub term: Option<u64>,
    /// One entry for each network interface.
    pub networks: Vec<NetworkClaim>,
}

impl Versioned for NameClaim {
    const NAME: &'static str = "name claim";
    const VERSION: u32 = 1;
}

/// A node's addresses and `.local` names on one network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkClaim {
    /// The node's addresses on the network.
    pub addresses: BTreeSet<IpAddr>,
    /// The names that the node publishes on this network, or would publish if all higher-ranked nodes were lost.
    pub names: BTreeSet<String>,
}

/// A `.local` name for the bramble that overrides the name configured on the SD cards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalName {
    /// The name.
    pub name: String,
    /// The original name from the SD cards, if Bramble replaced it automatically because of a name conflict. `None` if
    /// an admin chose the new name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

impl LocalName {
    /// Returns whether this name overrides `card`, the name on a node's SD card. An automatically chosen name stops
    /// applying when the user changes the name on the card.
    pub fn overrides(&self, card: &str) -> bool {
        self.replaces.as_deref().is_none_or(|replaced| replaced == card)
    }
}

/// A node's report to the leader about the bramble's `.local` name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NameReport {
    /// The bramble's name as configured on the node's SD card.
    pub card: String,
    /// The bramble's current name, if another device uses the same name and has priority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taken: Option<String>,
    /// The HTTP port that serves requests for apps' `.local` names, if the node can publish those names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_port: Option<u16>,
}

/// The bramble's name on the local network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LocalNameSetting {
    /// The name without `.local`, such as `class-4b`. Omit it to use the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The default name, taken from the leader's SD card. Only in responses.
    pub usual: String,
    /// Whether the name was chosen automatically, because the default was in use. Only in responses.
    pub is_automatic: bool,
}

/// Whether `name` is a valid host name, consisting of lowercase letters, digits and inner hyphens.
pub fn is_host_name(name: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=63).contains(&name.len())
        && name.bytes().all(allowed)
        && !name.starts_with('-')
        && !name.ends_with('-')
}
