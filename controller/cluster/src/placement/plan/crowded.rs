//! Finds the replicas that fit their nodes by their requests, but not by the memory that they really use.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    Memory, NodeId, ReplicaId,
    memory::{Residence, tuning::CROWDED_DIVISOR},
};

use crate::{nodes::NodePhase, placement::schedule::Draft};

/// Returns the replicas that should leave their nodes. The rollout keeps those that a function cannot do without.
pub(super) fn find(draft: &Draft<'_>) -> BTreeSet<ReplicaId> {
    let nodes = draft.state.nodes().iter();
    nodes
        .filter(|(id, node)| node.phase != NodePhase::Down && draft.is_measured(**id))
        .flat_map(|(id, _)| on_node(draft, *id))
        .collect()
}

/// Fills `node` again, and returns the replicas that are left over. Reservations come first, and functions take turns.
/// The old replicas of an update are about to go anyway.
fn on_node(draft: &Draft<'_>, node: NodeId) -> Vec<ReplicaId> {
    let mut room = draft.empty_room(node);
    let mut rounds = BTreeMap::new();
    let mut replicas = Vec::new();
    for (id, replica) in draft.state.replicas_on(node) {
        let footprint = draft.footprint(replica);
        if !footprint.is_leaving {
            let round: &mut u32 = rounds.entry(footprint.name).or_default();
            *round += 1;
            replicas.push(((footprint.may_sleep, *round, id), footprint));
        }
    }
    replicas.sort_by_key(|(order, _)| *order);

    let margin = Memory::from_bytes(room.capacity.memory.bytes() / CROWDED_DIVISOR);
    let (mut crowded, mut busy) = (Vec::new(), Memory::ZERO);
    for ((is_cached, _, id), footprint) in replicas {
        // The node can unload any other cached replica. Nested calls may exceed its capacity on their requests alone.
        let is_busy = is_cached && draft.residence(node, id) == Residence::Busy;
        let is_suspect = footprint.peak > footprint.request.memory || room.withheld > Memory::ZERO;
        let limit = room
            .charges()
            .cache()
            .saturating_add(room.account().nested_allowance());
        let overdraws = is_busy && is_suspect && busy.saturating_add(footprint.charge()) > limit;
        if overdraws || room.overfill(&footprint) > margin {
            crowded.push(id);
            continue;
        }
        room.add(&footprint);
        if is_busy {
            busy = busy.saturating_add(footprint.charge());
        }
    }
    crowded
}
