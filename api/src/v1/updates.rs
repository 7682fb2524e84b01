//! Updates of Bramble on all Pis.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::MessageId;

/// Answer of GET `/api/v1/updates`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Updates {
    /// The version that all Pis are to run; absent before the first update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// How far it is.
    pub phase: UpdatePhase,
    /// The same in sentences, with what is in the way and its remedy.
    pub sentences: Vec<String>,
    /// The message ids of `sentences`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sentences_i18n: Vec<Option<MessageId>>,
    /// All Pis, by name.
    pub nodes: Vec<NodeVersion>,
    /// A newer version on a USB stick in one of them; POST `/api/v1/updates/stick` begins to bring it to all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_stick: Option<String>,
    /// The address that is asked for newer versions; only admins are told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// How far an update is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UpdatePhase {
    /// There was none yet.
    None,
    /// One Pi after another gets the version.
    Running,
    /// All Pis that are on run it. Others get it when they are back.
    Done,
    /// No further Pi gets it.
    Stopped,
}

/// The version on one Pi.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeVersion {
    /// The Pi's name.
    pub name: String,
    /// The version that it runs.
    pub version: String,
}

/// Answer of POST `/api/v1/updates`, `/api/v1/updates/fetch` and `/api/v1/updates/stick`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StartedUpdate {
    /// The version that all Pis get now.
    pub version: String,
}

/// Body of PUT `/api/v1/updates/address` and POST `/api/v1/updates/fetch`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateAddress {
    /// Address of an update file. Absent, PUT forgets the address, and POST takes the one that PUT has set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}
