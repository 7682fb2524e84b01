//! The facts that a plan relies on. A plan is refused if any of them changes before it is applied.

use std::collections::BTreeMap;

use api::{Cpu, FunctionName, Memory, NodeId};
use serde::{Deserialize, Serialize};

use crate::functions::Function;

/// The preconditions of a plan. If any of them changed, the plan is stale; nothing else makes it so.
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
    /// [`crate::functions::Function::version`].
    pub version: u64,
    /// [`crate::functions::Function::wanted`].
    pub wanted: u32,
}

impl FunctionPrecondition {
    /// What holds for `function` at present.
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
    /// [`crate::nodes::Node::epoch`].
    pub epoch: u64,
    /// Memory that all replicas on it may request together. It follows from the node's facts by a rule that may
    /// change from version to version of this program, so the planner's result is what counts.
    pub memory: Memory,
    /// CPU that all replicas on it may request together.
    pub cpu: Cpu,
}
