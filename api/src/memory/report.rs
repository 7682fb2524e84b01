//! A node's report on its memory and its engine.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{MemoryAccount, Wait};
use crate::{Memory, ReplicaId};

/// The state of a replica in its node's memory. Only the node changes it, and it never reaches the Raft log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Residence {
    /// The replica has no process, and needs none.
    #[default]
    Unloaded,
    /// The replica is waiting for its turn to load.
    Waiting,
    /// The replica has its memory, and is starting.
    Loading,
    /// A handler or a console run is in progress, with or without its client.
    Busy,
    /// The replica is ready for a call.
    Idle,
    /// The replica keeps its memory, but uses no CPU.
    Frozen,
    /// The replica is giving up its memory.
    Unloading,
}

impl Residence {
    /// Whether a replica in this state occupies memory.
    pub fn holds_memory(self) -> bool {
        !matches!(self, Self::Unloaded | Self::Waiting)
    }
}

/// The reason why a called replica is not running yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Obstacle {
    /// The processor is busy starting this replica or those ahead of it.
    #[default]
    Starts,
    /// Reservations and running work hold the memory.
    Memory,
    /// The memory is held by callers that are all waiting for nested calls, so waiting longer would not help.
    Callers,
    /// The engine is not responding.
    Engine,
}

/// Whether a node's engine can start replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum EngineHealth {
    /// The engine responds.
    #[default]
    Working,
    /// A response is overdue, so other nodes are preferred.
    Late,
    /// The engine is hung or not running, so the node gets no new work.
    Down,
}

/// The kernel has killed processes in a node's replicas, because the node ran out of memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Kills {
    /// The part of its capacity that the node does not use for now.
    pub withheld: Memory,
    /// Whether the last kill was so recent that calls should go elsewhere.
    pub is_shedding: bool,
}

/// The part of a sync request that describes the node's memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemoryReport {
    /// The uses of the node's memory.
    pub account: MemoryAccount,
    /// The condition of the engine.
    pub engine: EngineHealth,
    /// Whether the engine responds, but starts no container. `engine` is then [`EngineHealth::Late`], because running
    /// containers and apps are not affected.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub starts_hang: bool,
    /// The state of each replica, apart from the unloaded ones.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub residences: BTreeMap<ReplicaId, Residence>,
    /// The called replicas that this node cannot load soon, which the leader moves if another node has room. An update is
    /// also listed if it waits for a busy old replica, which the leader then drains.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub blocked: BTreeMap<ReplicaId, Obstacle>,
    /// The planner's reason for each replica that is waiting for something other than its own start.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub waits: BTreeMap<ReplicaId, Wait>,
    /// The recent peak that this node has measured for each replica's version, if it exceeds the request. That of a
    /// reservation also falls without calls.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub peaks: BTreeMap<ReplicaId, Memory>,
    /// Set while the node is recovering from a lack of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kills: Option<Kills>,
}
