//! The bramble's name on the local network, such as `bramble.local`. Names are written here without `.local`.

use std::{collections::BTreeSet, net::IpAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::encoding::versioned::Versioned;

/// The node-port path at which any member reads a node's [`NameClaim`]. Versions before 0.8 respond with 404.
pub const CLAIM_PATH: &str = "/v1/names";

/// The names that a node is responsible for, and the facts that determine its rank as their publisher.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NameClaim {
    /// The term in which the node is the leader, if it is.
    pub term: Option<u64>,
    /// One entry for each network interface.
    pub networks: Vec<NetworkClaim>,
}

impl Versioned for NameClaim {
    const NAME: &'static str = "name claim";
    const VERSION: u32 = 1;
}

/// A node's claim on one network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NetworkClaim {
    /// The node's addresses on the network.
    pub addresses: BTreeSet<IpAddr>,
    /// The names that the node publishes on this network, or would publish if all higher-ranked nodes were lost.
    pub names: BTreeSet<String>,
}

/// A name that replaces the one on the SD cards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalName {
    /// The name.
    pub name: String,
    /// The name on the SD cards, if it was replaced automatically because it was in use. `None` if an admin chose the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

impl LocalName {
    /// Returns whether this name applies on a node whose card has the name `card`. Editing the card ends an automatic name.
    pub fn overrides(&self, card: &str) -> bool {
        self.replaces.as_deref().is_none_or(|replaced| replaced == card)
    }
}

/// The name status that a node reports to the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NameReport {
    /// The name on the node's card.
    pub card: String,
    /// The bramble's current name, if another device has a better claim to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taken: Option<String>,
    /// The port at which the node serves apps' names, if it can publish them.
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
