//! The uses of a node's memory.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A node's memory, divided by use. A replica counts with its request, or with its recent peak if that is larger. The
/// amounts add up to the node's memory, unless it is briefly overcommitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemoryUse {
    /// Set aside for the operating system, Docker and Bramble.
    pub system_bytes: u64,
    /// Reserved for apps.
    pub apps_bytes: u64,
    /// Reserved for functions that may not sleep.
    pub reserved_bytes: u64,
    /// Held by other functions that are starting, working or stopping.
    pub busy_bytes: u64,
    /// Held by idle functions, which are unloaded when their memory is needed.
    pub idle_bytes: u64,
    /// Held by vacant sandboxes, which are removed when their memory is needed.
    pub sandboxes_bytes: u64,
    /// The remainder.
    pub free_bytes: u64,
}

/// An app or a function that holds some of a node's memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemoryHolder {
    /// The app's name, or the function's as `NAME.NAMESPACE`.
    pub name: String,
    /// The part of the node's memory that it counts towards.
    pub part: MemoryPart,
    /// The memory that it requests, or its recent peak if that is larger. A function's replicas in the same part are
    /// added up.
    pub bytes: u64,
    /// The memory that it requests, if that is less.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_bytes: Option<u64>,
}

/// A part of a node's memory that apps or functions hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemoryPart {
    /// The reservations of apps.
    Apps,
    /// The reservations of functions.
    Reserved,
    /// Other functions that are starting, working or stopping.
    Busy,
    /// Idle functions that may be unloaded.
    Idle,
}
