//! Finds the replicas that no longer fit their nodes. That happens when a reservation shrinks the cache, sleep is
//! switched off, an app fails over, or a card moves to a smaller Pi.

use std::collections::BTreeSet;

use api::{NodeId, ReplicaId, leader::sync::Phase};

use crate::{
    functions::Function,
    memory::Room,
    nodes::NodePhase,
    placement::{Replica, capacity, schedule::Draft},
    state::State,
};

/// Returns the replicas that must leave their nodes. See [`super::Observed::is_quick`].
pub(super) fn find(draft: &Draft<'_>, is_quick: bool) -> BTreeSet<ReplicaId> {
    let nodes = draft.state.nodes().iter();
    nodes
        .filter(|(_, node)| node.phase != NodePhase::Down)
        .filter(|(id, node)| !is_quick || !draft.stored(**id).fits(capacity::for_replicas(&node.facts)))
        .flat_map(|(id, _)| on_node(draft.state, *id))
        .collect()
}

/// The progress of the replicas that replace an older one on the same node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Successors {
    None,
    Ready,
    /// The older replica stays even if it does not fit, because the two versions may overlap.
    NotReady,
}

/// Fills `node` again, reservations first and oldest first, and returns the replicas that are left over. A replica that
/// is being replaced comes after the others of its sort. If it is surplus, it comes last, so that an update's brief
/// overlap displaces nothing.
fn on_node(state: &State, node: NodeId) -> Vec<ReplicaId> {
    let mut room = Room::new(state, node);
    let mut replicas = Vec::new();
    for (id, replica) in state
        .replicas_on(node)
        .filter(|(_, replica)| !replica.is_draining())
    {
        let footprint = capacity::footprint(state, replica);
        let successors = if footprint.is_leaving {
            successors(state, replica)
        } else {
            Successors::None
        };
        replicas.push((successors, id, replica, footprint));
    }
    replicas.sort_by_cached_key(|(successors, id, replica, footprint)| {
        (
            *successors != Successors::None && is_surplus(state, *id, replica),
            footprint.may_sleep,
            *successors,
            *id,
        )
    });

    let mut excess = Vec::new();
    for (successors, id, _, footprint) in replicas {
        if successors == Successors::NotReady || room.fits(&footprint) {
            room.add(&footprint);
        } else {
            excess.push(id);
        }
    }
    excess
}

/// Returns the progress of the function's current version on the node of this older replica.
fn successors(state: &State, replica: &Replica) -> Successors {
    let current = state.function(&replica.function).map(Function::target_version);
    let is_current = |other: &&Replica| {
        other.function == replica.function && Some(other.version) == current && !other.is_draining()
    };
    let on_node = state.replicas_on(replica.node).map(|(_, other)| other);
    let mut newer = on_node.filter(is_current).peekable();
    if newer.peek().is_none() {
        Successors::None
    } else if newer.all(|other| other.phase == Phase::Ready) {
        Successors::Ready
    } else {
        Successors::NotReady
    }
}

/// Whether the function has enough replicas that are ready or starting, without this older one and without those that
/// leave its node first.
fn is_surplus(state: &State, id: ReplicaId, replica: &Replica) -> bool {
    state.function(&replica.function).is_some_and(|function| {
        let remains = |(other_id, other): &(ReplicaId, &Replica)| {
            let leaves =
                other.node == replica.node && other.version != function.target_version() && *other_id >= id;
            let is_up = state
                .node(other.node)
                .is_some_and(|node| node.phase != NodePhase::Down);
            !leaves && is_up && !other.is_draining() && other.phase != Phase::Failing
        };
        state.replicas_of(&replica.function).filter(remains).count() >= state.wanted(function) as usize
    })
}
