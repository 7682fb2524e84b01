//! Software updates: `/api/v1/updates`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n};

/// Response to GET `/api/v1/updates`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Updates {
    /// The target version. Omitted before the first update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The architecture, if the update replaces the whole system: `arm64` or `armhf`. Omitted for a program update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// The phase of the update.
    pub phase: UpdatePhase,
    /// The progress in human-readable sentences, including any problems and how to fix them.
    #[serde(flatten, with = "i18n::sentences")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub sentences: Vec<Message>,
    /// The Bramble version on each node, sorted by node name.
    pub nodes: Vec<NodeVersion>,
    /// A newer version found on a USB stick. POST `/api/v1/updates/stick` installs it on all nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_stick: Option<String>,
    /// The URL that is checked for newer versions. Only visible to admins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// The phase of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UpdatePhase {
    /// No update has been started.
    None,
    /// The nodes are being updated one at a time.
    Running,
    /// No running node is left to update. Offline nodes are updated when they come back online.
    Done,
    /// The update was stopped, and no further nodes are updated.
    Stopped,
}

/// The software versions on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeVersion {
    /// The node's name.
    pub name: String,
    /// The Bramble version that the node runs.
    pub version: String,
    /// The version of the operating system on the node's SD card. Omitted if the node supports only program updates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_version: Option<String>,
    /// The operating system's architecture: `arm64` or `armhf`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system_architecture: Option<String>,
}

/// Response to POST `/api/v1/updates`, `/api/v1/updates/fetch` and `/api/v1/updates/stick`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StartedUpdate {
    /// The version that is being installed.
    pub version: String,
    /// The architecture, if the update replaces the whole system. Omitted for a program update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
}

/// Body of PUT `/api/v1/updates/address` and POST `/api/v1/updates/fetch`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateAddress {
    /// The URL of an update file. If omitted, PUT clears the saved URL, while POST downloads from the saved URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}
