//! Nodes: listing, admitting and managing them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{MemoryHolder, MemoryUse};
use crate::{
    Message, i18n,
    ids::NodeId,
    nodes::{
        devices::Devices,
        facts::BoardDetails,
        join::BrambleId,
        light::{Light, LightSettings, QuietHours},
        power::PowerAction,
        sensors::{Sensors, Warning},
    },
};

/// One node in GET `/api/v1/nodes`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Node {
    /// The node's name.
    pub name: String,
    /// The node's id.
    pub id: NodeId,
    /// The board's model name.
    pub board: String,
    /// The node's phase.
    pub phase: NodePhase,
    /// Whether the node is the leader.
    pub leader: bool,
    /// Whether the node runs a controller.
    pub controller: bool,
    /// Whether the node's controller is a Raft voter. A controller becomes a voter once its copy of the state is up to
    /// date, unless it is the standby in a bramble with only one voter. The bramble accepts changes while more than
    /// half of the voters are up. Omitted while there is no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub votes: Option<bool>,
    /// Whether switching this node off would cause a loss of quorum. A bramble of two nodes has a single voter, so only
    /// that node must stay on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_on: bool,
    /// Whether the node should run a controller: `pinned` (always), `excluded` (never) or `none` (automatic).
    #[serde(rename = "wish", default)]
    pub controller_preference: String,
    /// Whether the node is cordoned. `phase` shows this only while the node is up.
    #[serde(default)]
    pub cordoned: bool,
    /// The pending shutdown or reboot, if any. The node's work moves to other nodes first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<PowerAction>,
    /// The memory visible to the operating system.
    pub memory_bytes: u64,
    /// The memory requested by the node's apps and replicas, apart from unloaded replicas.
    pub memory_requested_bytes: u64,
    /// The total memory that replicas may request, which excludes a reserve for the system.
    pub memory_for_replicas_bytes: u64,
    /// The available memory. Omitted until the node has reported to the current leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_available_bytes: Option<u64>,
    /// The uses of the memory. Omitted until the node has reported to the current leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_use: Option<MemoryUse>,
    /// The number of CPU cores.
    pub cores: u32,
    /// The one-minute load average. Null until the node has reported.
    pub load: Option<f64>,
    /// Temperature, in degrees Celsius.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temperature_c: Option<f64>,
    /// The free space on the disk that holds the node's state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_free_bytes: Option<u64>,
    /// The time since boot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_seconds: Option<u64>,
    /// The preferred image platform.
    pub platform: String,
    /// All supported image platforms.
    pub platforms: Vec<String>,
    /// The name of the operating system.
    pub os: String,
    /// The engine that runs replicas: `docker` or `process`.
    pub engine: String,
    /// The address of the node-to-node port.
    pub address: String,
    /// The version of Bramble that the node runs.
    pub version: String,
    /// The number of replicas on the node, in any phase.
    pub replicas: u32,
    /// The number of apps that the node hosts.
    #[serde(default)]
    pub apps: usize,
    /// The node's problems and how to fix them, most severe first.
    #[serde(flatten, with = "i18n::warnings")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub warnings: Vec<Message>,
    /// The node's hardware, engine and controller problems, in structured form.
    #[serde(default)]
    pub problems: Vec<Warning>,
    /// Sensor readings. Omitted until the node has reported to the current leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensors: Option<Sensors>,
    /// The name of an unresponsive node with the same board and serial number. This node is probably the same Pi with a
    /// reflashed SD card. POST `/api/v1/nodes/{name}/replace` replaces the old node with this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// The last state that the current leader sent to the status light, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub light: Option<Light>,
    /// The board's serial number, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// Details about the board.
    #[serde(default, skip_serializing_if = "BoardDetails::is_empty")]
    pub details: BoardDetails,
    /// Size of a memory page, in bytes.
    #[serde(default)]
    pub page_bytes: u32,
    /// The devices that the node offers to functions.
    #[serde(default)]
    pub devices: Devices,
    /// The devices that an admin has allowed functions to use on this node, whether or not they are present.
    #[serde(default)]
    pub devices_allowed: Devices,
}

/// Response to GET `/api/v1/nodes/{name}`: a node with human-readable details.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeInWords {
    /// The same fields as in GET `/api/v1/nodes`.
    #[serde(flatten)]
    pub node: Node,
    /// Facts about the board and its condition, in display order.
    pub about: Vec<Fact>,
    /// The apps and functions in `memory_use`, largest first. Those that the user may not view are omitted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub memory_holders: Vec<MemoryHolder>,
}

/// One fact about a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fact {
    /// The label, such as `Power supply`.
    #[serde(flatten, with = "i18n::title")]
    #[schemars(!flatten, with = "Message")]
    pub title: Message,
    /// The value, as human-readable text.
    #[serde(flatten, with = "i18n::words")]
    #[schemars(!flatten, with = "Message")]
    pub words: Message,
}

/// Body of PUT `/api/v1/nodes/{name}/devices`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AllowDevices {
    /// All devices that functions may use on this node. An empty list revokes all access.
    pub allow: Vec<String>,
}

/// Body of POST `/api/v1/power` and `/api/v1/nodes/{name}/power`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Power {
    /// The action to perform.
    pub action: PowerAction,
}

/// Body of POST `/api/v1/nodes/{name}/identify` and `/api/v1/waiting/{id}/identify`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Identify {
    /// How long to blink, in seconds. Defaults to 60; 0 stops blinking.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u32>,
}

/// One entry of GET `/api/v1/waiting`: a node that has asked to join and is waiting to be admitted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingNode {
    /// The node's id.
    pub id: NodeId,
    /// The name that the node proposes.
    pub name: String,
    /// The board's model name.
    pub board: String,
    /// The memory visible to the operating system.
    pub memory_bytes: u64,
    /// The fingerprint to compare with the one that the node displays, such as `k7q2-m9fd`.
    pub fingerprint: String,
    /// The address that the join request came from.
    pub address: String,
    /// The number of minutes since the first join request.
    pub waiting_minutes: u64,
    /// Whether the node was previously removed from this bramble.
    pub removed: bool,
    /// Whether the node's status light is currently showing the `identify` signal.
    #[serde(default)]
    pub identifies: bool,
    /// The name of an existing node with the same board and serial number. The waiting node is probably the same Pi
    /// with a reflashed SD card.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

/// Body of POST `/api/v1/waiting/admit-listed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdmitListed {
    /// The ids of the nodes to admit, from GET `/api/v1/waiting`. No other node is admitted.
    pub nodes: Vec<NodeId>,
}

/// Response to POST `/api/v1/waiting/admit-listed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AdmittedNodes {
    /// The nodes from the request that are now members, including any that were admitted earlier.
    pub admitted: Vec<NodeId>,
    /// The nodes from the request that were skipped. Either they are not waiting to join, or they were previously
    /// removed and must be admitted individually.
    pub skipped: Vec<NodeId>,
}

/// One entry of GET `/api/v1/meetings`: another bramble with the same join key. Users have modified both brambles, so
/// the two stay separate until a user dissolves one of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Meeting {
    /// The other bramble's id.
    pub bramble: BrambleId,
    /// The board model of each node discovered in the other bramble, sorted by node address.
    pub boards: Vec<String>,
    /// The address of a node at which the other bramble's portal can be opened.
    pub address: String,
}

/// Body of POST `/api/v1/dissolve`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dissolve {
    /// The bramble that the nodes move to.
    pub into: BrambleId,
}

/// Body of POST `/api/v1/recover`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recover {
    /// The bramble's name, as confirmation.
    pub bramble: String,
}

/// Response to GET `/api/v1/recover`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RecoveryCheck {
    /// The bramble's name, which confirms a recovery.
    pub bramble: String,
    /// The node whose copy of the state would be used.
    pub node: String,
    /// The nodes that do not respond.
    pub missing: Vec<String>,
    /// Why a recovery would be refused. Omitted if it is possible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<crate::Reason>,
    /// The node to recover from instead, because it has the newest state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest: Option<RecoverySource>,
}

/// A node from which the bramble can be recovered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RecoverySource {
    /// The node's name.
    pub name: String,
    /// The node's IP address and HTTP port.
    pub address: String,
}

/// Body of PUT `/api/v1/lights`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLights {
    /// Brightness, in percent.
    pub brightness: u8,
    /// The daily period during which the lights stay off, such as `22:00-07:00`.
    #[serde(default)]
    pub quiet: Option<QuietHours>,
}

impl From<NewLights> for LightSettings {
    fn from(NewLights { brightness, quiet }: NewLights) -> Self {
        Self { brightness, quiet }
    }
}

/// Body of PUT `/api/v1/nodes/{name}/name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewName {
    /// The new name.
    pub name: String,
}

/// Response to GET and body of PUT `/api/v1/controllers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Controllers {
    /// The number of controllers: 1, 3 or 5. If omitted, it depends on the number of nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u8>,
}

/// Body of PUT `/api/v1/nodes/{name}/controller`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ControllerWish")]
pub struct NewControllerPreference {
    /// `pinned` (always a controller), `excluded` (never) or `none` (automatic).
    #[serde(rename = "wish")]
    pub preference: String,
}

/// The phase of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodePhase {
    /// The node is reporting and accepts replicas.
    Up,
    /// The node has not reported for several seconds. Its replicas run on other nodes.
    Down,
    /// The node has been admitted but has not reported yet.
    Joining,
    /// The node keeps its replicas but accepts no new ones.
    Cordoned,
}

/// Response to GET `/api/v1/leader`: the leader, provided that it has a quorum. No sign-in is required.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leader {
    /// The node's name.
    pub name: String,
}
