//! The replicated data about replicas, and the queries on it.

use std::{collections::BTreeMap, sync::Arc};

use api::{Cpu, FunctionName, Memory, Message, NodeId, ReplicaId, Timestamp, i18n, leader::sync::Phase};
use serde::{Deserialize, Serialize};

use crate::state::{State, message_ids::stored};

/// One replica: its placement, and the last report of its node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replica {
    /// The function that the replica runs.
    pub function: FunctionName,
    /// The version of the function.
    pub version: u64,
    /// The node that runs the replica.
    pub node: NodeId,
    /// The memory reserved on the node.
    pub memory: Memory,
    /// The CPU reserved on the node.
    pub cpu: Cpu,
    /// The current phase. [`Phase::Draining`] is final.
    pub phase: Phase,
    /// The reason for the phase, as a sentence. May be empty.
    #[serde(flatten, with = "i18n::reason::or_empty")]
    pub reason: Message,
    /// The number of times that the node has restarted the replica.
    #[serde(default)]
    pub restarts: u32,
    /// When the replica entered its current phase.
    pub since: Timestamp,
    /// The time limit of its calls, as the node reported it with the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_s: Option<u32>,
}

impl Replica {
    pub(crate) fn set_reason(&mut self, reason: Message) {
        self.reason = stored(reason);
    }

    /// Whether the replica is no longer desired, but its node has not yet reported it gone.
    pub fn is_draining(&self) -> bool {
        self.phase == Phase::Draining
    }
}

/// One new replica. Its id is assigned when the command is applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The function to run.
    pub function: FunctionName,
    /// The version of the function, which must match the preconditions or be its active fallback.
    pub version: u64,
    /// The node to run the replica on.
    pub node: NodeId,
    /// The memory to reserve on the node.
    pub memory: Memory,
    /// The CPU to reserve on the node.
    pub cpu: Cpu,
}

/// A change to a replica, as reported by its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PhaseChange {
    /// The new phase.
    pub phase: Phase,
    /// The reason, in a plain sentence; may be empty.
    #[serde(flatten, with = "i18n::reason::or_empty")]
    pub reason: Message,
    /// The number of times that the replica was restarted after exiting.
    #[serde(default)]
    pub restarts: u32,
    /// See [`Replica::limit_s`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit_s: Option<u32>,
}

impl PhaseChange {
    /// Creates a change. `reason` may be empty.
    pub fn new(phase: Phase, reason: impl Into<Message>, restarts: u32) -> Self {
        Self {
            phase,
            reason: stored(reason.into()),
            restarts,
            limit_s: None,
        }
    }
}

impl State {
    /// All replicas, including draining ones.
    pub fn replicas(&self) -> &BTreeMap<ReplicaId, Arc<Replica>> {
        &self.replicas
    }

    /// The replica `id`.
    pub fn replica(&self, id: ReplicaId) -> Option<&Replica> {
        self.replicas.get(&id).map(Arc::as_ref)
    }

    /// The replicas of `function`, including draining ones.
    pub fn replicas_of<'a>(
        &'a self,
        function: &'a FunctionName,
    ) -> impl Iterator<Item = (ReplicaId, &'a Replica)> {
        self.replicas.of(function.clone())
    }

    /// The replicas on `node`, including draining ones.
    pub fn replicas_on(&self, node: NodeId) -> impl Iterator<Item = (ReplicaId, &Replica)> {
        self.replicas.on(node)
    }

    /// Whether `replica` can take invocations: ready, on a node that is up.
    pub fn is_serving(&self, replica: &Replica) -> bool {
        self.is_up(replica.node) && replica.phase == Phase::Ready
    }
}
