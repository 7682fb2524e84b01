//! The facts that a plan relies on. A plan is refused if any of them changes before it is applied.

use std::collections::BTreeMap;

use api::{Cpu, FunctionName, Memory, NodeId};
use serde::{Deserialize, Serialize};

use crate::functions::Function;

/// The preconditions of a plan. The plan is stale if, and only if, one of them has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preconditions {
    /// The functions whose replicas are placed or drained.
    pub functions: BTreeMap<FunctionName, FunctionPrecondition>,
    /// The nodes that take new replicas.
    pub nodes: BTreeMap<NodeId, NodePrecondition>,
}

/// Preconditions on one function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionPrecondition {
    /// The expected [`crate::functions::Function::version`].
    pub version: u64,
    /// The expected [`crate::functions::Function::wanted`].
    pub wanted: u32,
}

impl FunctionPrecondition {
    /// Returns the current values for `function`.
    pub(crate) fn of(function: &Function) -> Self {
        Self {
            version: function.version,
            wanted: function.wanted,
        }
    }
}

/// Preconditions on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePrecondition {
    /// The expected [`crate::nodes::Node::epoch`].
    pub epoch: u64,
    /// The total memory that the node's replicas may request. The value is part of the command because different
    /// Bramble versions may calculate it differently.
    pub memory: Memory,
    /// The total CPU that the node's replicas may request.
    pub cpu: Cpu,
}
