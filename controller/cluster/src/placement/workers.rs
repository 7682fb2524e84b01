//! The rules for replicas that exist only as job workers. They do not count towards a function's desired replica count.

use std::collections::{BTreeMap, BTreeSet};

use api::{NodeId, ReplicaId};

use crate::{
    functions::{Function, Mobility},
    placement::Replica,
};

/// The replicas of one function that its jobs need.
#[derive(Clone, Debug, Default)]
pub struct Workers {
    /// The number of replicas on each node.
    pub counts: BTreeMap<NodeId, u32>,
    /// The replicas with calls in flight. One of them may be running the program that started the job.
    pub busy: BTreeSet<ReplicaId>,
}

impl Workers {
    /// Returns the replicas that are not needed. The oldest `wanted` replicas, job workers and busy replicas are all
    /// kept. `replicas` must be sorted oldest first.
    pub(super) fn surplus(&self, replicas: &[(ReplicaId, &Replica)], wanted: usize) -> Vec<ReplicaId> {
        let mut needed = self.counts.clone();
        let mut surplus = Vec::new();
        for (position, (id, replica)) in replicas.iter().enumerate() {
            match needed.get_mut(&replica.node) {
                Some(count @ 1..) => *count -= 1,
                _ if position < wanted || self.busy.contains(id) => {}
                _ => surplus.push(*id),
            }
        }
        surplus
    }
}

/// Returns the maximum number of replicas to which jobs may scale `function`.
pub(crate) fn max_workers(function: &Function) -> u32 {
    let explicit = function.spec.scale_max();
    explicit.unwrap_or(match Mobility::of(&function.spec) {
        Mobility::Free => u32::MAX,
        Mobility::DeviceBound => function.wanted.max(1),
    })
}
