//! The replicated data about nodes, and the queries on it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::{Devices, Generation, NodeFacts, NodeId, Timestamp, nodes::join::BrambleId};
use serde::{Deserialize, Serialize};

use crate::{
    nodes::{autopilot::ControllerPreference, power::PowerOrder},
    sealed::Sealed,
    state::State,
};

/// The replicated record of one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Node {
    /// The facts that the node reports about itself.
    pub facts: NodeFacts,
    /// Whether the node is reporting to the leader.
    pub phase: NodePhase,
    /// Whether the node has been admitted but has never reported. It is [`NodePhase::Down`] until its agent reports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaited: bool,
    /// Whether the node is closed to new replicas. Its existing replicas stay unless it is also drained.
    pub cordoned: bool,
    /// Whether a user has drained the node. A drained node is always cordoned.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    /// The pending shutdown or reboot, if any. Other nodes first take over this node's work. This node is then marked
    /// as down, and powers off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<PowerOrder>,
    /// Whether the node runs a controller.
    pub controller: bool,
    /// The name set by a user, which replaces the name that the node reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_name: Option<String>,
    /// The user's preference for running a controller on this node.
    #[serde(
        rename = "wish",
        default,
        skip_serializing_if = "ControllerPreference::is_none"
    )]
    pub preference: ControllerPreference,
    /// The devices that an admin lets functions use on this node, whether or not they are attached.
    #[serde(default, skip_serializing_if = "Devices::is_empty")]
    pub devices_allowed: Devices,
    /// When the node was admitted.
    pub joined: Timestamp,
    /// The revision at which the node's set of desired replicas last changed. It is used as the number in the node's
    /// [`Generation`].
    pub generation: u64,
    /// The revision at which the node's ability to take replicas last changed (phase, cordon, memory, cores, platforms,
    /// engine or devices). A placement planned at another epoch is stale.
    pub epoch: u64,
}

impl Node {
    /// Whether the node is down, and stays so until it is updated.
    pub(crate) fn is_kept_offline(&self) -> bool {
        self.phase == NodePhase::Down && self.facts.is_too_old()
    }

    /// Whether the node's replicas should move to other nodes that have room.
    pub fn is_evacuating(&self) -> bool {
        self.drained || self.power.is_some()
    }

    /// Whether the node is still waiting for its turn to shut down or reboot.
    pub fn is_leaving(&self) -> bool {
        self.power.is_some() && self.phase == NodePhase::Up
    }
}

/// Whether a node reports to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodePhase {
    /// The node's agent reports to the leader.
    Up,
    /// The node has been silent for longer than [`api::leader::sync::SILENCE`], so its replicas run elsewhere.
    Down,
}

/// The authority that issues certificates to nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Authority {
    /// The authority's certificate in PEM format. Nodes use it to recognise their bramble.
    pub certificate: String,
    /// The authority's private key, encrypted with the bramble's key.
    pub key: Sealed,
}

impl State {
    /// The current leader, or the last one.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// All admitted nodes.
    pub fn nodes(&self) -> &BTreeMap<NodeId, Arc<Node>> {
        &self.nodes
    }

    /// The admitted node `id`.
    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id).map(Arc::as_ref)
    }

    /// Whether the node `id` is admitted and up.
    pub fn is_up(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.phase == NodePhase::Up)
    }

    /// Returns the name of the node `id`, or its id if the node is unknown. A removed node has a name such as
    /// `removed-3f2a`, because its successor may have taken its own.
    pub fn node_name(&self, id: NodeId) -> String {
        match self.node(id) {
            Some(node) => node.facts.name.clone(),
            None if self.is_removed(id) => format!("removed-{}", id.tail()),
            None => id.to_string(),
        }
    }

    /// Whether the node `id` was removed. It cannot rejoin until a user admits it again.
    pub fn is_removed(&self, id: NodeId) -> bool {
        self.removed.contains(&id)
    }

    /// All nodes that were removed and not admitted again.
    pub fn removed(&self) -> &BTreeSet<NodeId> {
        &self.removed
    }

    /// Whether a user refused to admit the node `id`.
    pub fn is_refused(&self, id: NodeId) -> bool {
        self.refused.contains(&id)
    }

    /// The number of controllers set by a user, or `None` if it is derived from the number of nodes.
    pub fn controllers_wanted(&self) -> Option<u8> {
        self.controllers_wanted
    }

    /// The authority that issues certificates, once the bramble has one.
    pub fn authority(&self) -> Option<&Authority> {
        self.authority.as_ref()
    }

    /// If this bramble has been dissolved, the bramble that all its nodes must join.
    pub fn dissolved(&self) -> Option<BrambleId> {
        self.dissolved
    }

    /// The time until which the node `id` identifies itself with its status light, if a user requested that.
    pub fn identify_until(&self, id: NodeId) -> Option<Timestamp> {
        self.identify.get(&id).copied()
    }

    /// Returns the version of the set of replicas that `node` should run.
    pub fn generation(&self, node: NodeId) -> Option<Generation> {
        self.node(node).map(|node| Generation {
            epoch: self.epoch,
            number: node.generation,
        })
    }
}
