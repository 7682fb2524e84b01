//! Shows whether a replica is loaded, and why it is waiting.

use api::{
    Memory, Message, NodeId, ReplicaId,
    leader::sync::Phase,
    memory::{MemoryReport, Obstacle, Residence},
    message,
};

use super::engine;
use crate::{
    leader::memory::LeaderMemory,
    nodes::NodePhase,
    placement::{Replica, capacity},
    state::State,
};

/// Returns the current report of `node`. Nodes before 0.9 send none.
pub(super) fn report<'a>(state: &State, memory: &'a LeaderMemory, node: NodeId) -> Option<&'a MemoryReport> {
    if state.node(node)?.phase == NodePhase::Down {
        return None;
    }
    memory.reports.memory(node)
}

/// Returns the state of `replica` in its node's memory, if the node has reported it.
pub(super) fn of(
    state: &State,
    memory: &LeaderMemory,
    id: ReplicaId,
    replica: &Replica,
) -> Option<Residence> {
    let listed = report(state, memory, replica.node)?.residences.get(&id).copied();
    listed.or_else(|| memory.report(replica.node, id).map(|_| Residence::Unloaded))
}

/// Returns the memory that `replica` holds while it is loaded.
pub(super) fn request(state: &State, replica: &Replica) -> Memory {
    capacity::footprint(state, replica).request.memory
}

/// Returns the reason why `replica` cannot load, if one is known.
pub(super) fn obstacle(
    state: &State,
    memory: &LeaderMemory,
    id: ReplicaId,
    replica: &Replica,
) -> Option<Obstacle> {
    if replica.is_draining() {
        return None;
    }
    let residence = of(state, memory, id, replica);
    if engine::is_down(state, memory, replica.node) {
        let needs_start = match residence {
            Some(Residence::Busy | Residence::Idle | Residence::Frozen) => false,
            Some(_) => true,
            None => replica.phase == Phase::Starting || memory.reports.memory(replica.node).is_some(),
        };
        return needs_start.then_some(Obstacle::Engine);
    }
    let report = report(state, memory, replica.node)?;
    if let Some(obstacle) = report.blocked.get(&id) {
        return Some(*obstacle);
    }
    // A node names the obstacle only for a call that has waited for a while.
    (residence? == Residence::Waiting).then(|| {
        if state.is_cached(replica) && request(state, replica) <= report.account.available() {
            Obstacle::Starts
        } else {
            Obstacle::Memory
        }
    })
}

/// Explains why `replica` cannot load.
pub(super) fn explain(
    state: &State,
    memory: &LeaderMemory,
    id: ReplicaId,
    replica: &Replica,
    obstacle: Obstacle,
) -> Message {
    let node = state.node_name(replica.node);
    match obstacle {
        Obstacle::Starts => message!(
            "status.replica-awaits-starts",
            "Replica {id} is waiting for its turn to load on {node}, which is starting other functions.",
            id,
            node
        ),
        Obstacle::Memory => {
            let account = capacity::account(state, &memory.reports, replica.node);
            let mib = |amount: Memory| amount.bytes() >> 20;
            message!(
                "status.replica-awaits-memory",
                "Replica {id} is waiting for {wanted} of memory on {node}. Of its {capacity} MiB, apps reserve {apps}, functions that may not sleep reserve {reserved}, and busy functions hold {busy}.",
                id,
                node,
                wanted = request(state, replica),
                capacity = mib(account.capacity),
                apps = mib(account.apps),
                reserved = mib(account.reserved),
                busy = mib(account.busy)
            )
        }
        Obstacle::Callers => message!(
            "status.replica-awaits-callers",
            "Replica {id} cannot load on {node}, because the memory is held by functions that are waiting for nested calls. Request less memory, or add a Pi.",
            id,
            node
        ),
        Obstacle::Engine => message!(
            "status.replica-awaits-docker",
            "Replica {id} on {node} is waiting for Docker.",
            id,
            node
        ),
    }
}

/// Says whether a ready replica is loaded.
pub(super) fn describe(id: ReplicaId, node: &str, residence: Residence) -> Message {
    match residence {
        Residence::Unloaded | Residence::Unloading => message!(
            "status.replica-unloaded",
            "Replica {id} is not loaded on {node}, which leaves room for other functions. The next call loads it.",
            id,
            node
        ),
        Residence::Waiting | Residence::Loading => {
            message!(
                "status.replica-loading",
                "Replica {id} is loading on {node}.",
                id,
                node
            )
        }
        Residence::Busy => message!(
            "status.replica-busy",
            "Replica {id} is loaded on {node}, and is busy.",
            id,
            node
        ),
        Residence::Idle => message!(
            "status.replica-loaded",
            "Replica {id} is loaded on {node}.",
            id,
            node
        ),
        Residence::Frozen => message!(
            "status.replica-asleep",
            "Replica {id} is loaded on {node}, but frozen. The next call wakes it.",
            id,
            node
        ),
    }
}

#[cfg(test)]
mod tests;
