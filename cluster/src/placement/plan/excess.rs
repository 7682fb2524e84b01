//! Finds the replicas that no longer fit their nodes. That happens when a reservation shrinks the cache, sleep is
//! switched off, an app fails over, or a card moves to a smaller Pi.

use std::collections::BTreeSet;

use api::{NodeId, ReplicaId, leader::sync::Phase, memory::Residence};

use crate::{
    memory::{Room, v0_8},
    nodes::NodePhase,
    placement::{
        Replica,
        capacity::{self, Amounts},
        schedule::Draft,
    },
    state::State,
};

/// Returns the replicas that must leave their nodes. See [`super::Observed::is_quick`].
pub(super) fn find(draft: &Draft<'_>, is_quick: bool) -> BTreeSet<ReplicaId> {
    let checks_stored = v0_8::may_lead(draft.state);
    let nodes = draft.state.nodes().iter();
    nodes
        .filter(|(_, node)| node.phase != NodePhase::Down)
        .filter(|(id, node)| !is_quick || !draft.stored(**id).fits(capacity::for_replicas(&node.facts)))
        .flat_map(|(id, _)| on_node(draft, *id, checks_stored))
        .collect()
}

/// Fills `node` again, reservations first and oldest first, and returns the replicas that are left over. An old replica
/// that runs alongside its replacement is ignored until the replacement is ready, and then comes last.
fn on_node(draft: &Draft<'_>, node: NodeId, checks_stored: bool) -> Vec<ReplicaId> {
    let state = draft.state;
    let mut room = Room::new(state, node);
    let mut replicas = Vec::new();
    for (id, replica) in state
        .replicas_on(node)
        .filter(|(_, replica)| !replica.is_draining())
    {
        let footprint = capacity::footprint(state, replica);
        let replaced = if footprint.is_leaving {
            is_replaced(state, replica)
        } else {
            None
        };
        if replaced != Some(false) {
            replicas.push((replaced, id, replica, footprint));
        }
    }
    replicas.sort_by_key(|(replaced, id, _, footprint)| {
        (
            *replaced,
            room.caches(footprint) || footprint.request == Amounts::default(),
            *id,
        )
    });

    // Release 0.8 has its own sums: the leader's of the stored amounts, and the node's of what it cannot unload.
    let mut unclaimed = room.cache_with(Amounts::default());
    let mut shared = unclaimed;
    let mut excess = Vec::new();
    for (_, id, replica, footprint) in replicas {
        let stored = capacity::request_of(replica);
        let spec = state
            .function(&replica.function)
            .and_then(|function| function.spec_of(replica.version));
        let unloadable = spec.filter(|spec| v0_8::unloads(state, node, spec));
        let is_stranded = unloadable.is_some_and(|spec| !capacity::request(spec).fits(shared));
        let overdraws =
            checks_stored && !stored.fits(unclaimed) && draft.residence(node, id) != Residence::Busy;
        if !room.fits(&footprint) || is_stranded || overdraws {
            excess.push(id);
            continue;
        }
        room.add(&footprint);
        unclaimed = unclaimed.minus(stored);
        if unloadable.is_none() {
            shared = shared.minus(footprint.request);
        }
    }
    excess
}

/// Whether the function's current version is ready on the same node as this older replica. Returns `None` if that node
/// has no replica of the current version.
fn is_replaced(state: &State, replica: &Replica) -> Option<bool> {
    let current = state.function(&replica.function)?.version;
    let is_current = |other: &&Replica| {
        other.function == replica.function && other.version == current && !other.is_draining()
    };
    let on_node = state.replicas_on(replica.node).map(|(_, other)| other);
    let mut newer = on_node.filter(is_current).peekable();
    let has_newer = replica.version != current && newer.peek().is_some();
    has_newer.then(|| newer.all(|other| other.phase == Phase::Ready))
}
