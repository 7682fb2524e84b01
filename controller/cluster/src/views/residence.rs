//! Shows whether a replica is loaded, and why it is waiting.

use api::{
    Memory, Message, NodeId, ReplicaId,
    leader::sync::Phase,
    memory::{MemoryReport, Obstacle, Residence, Wait},
    message,
};

use super::engine;
use crate::{
    leader::memory::LeaderMemory,
    nodes::NodePhase,
    placement::{Replica, capacity},
    state::State,
};

/// Returns the current report of `node`.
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

/// Returns the kind of reason why `replica` cannot load, if one is known.
pub(super) fn obstacle(
    state: &State,
    memory: &LeaderMemory,
    id: ReplicaId,
    replica: &Replica,
) -> Option<Obstacle> {
    wait(state, memory, id, replica).map(|wait| match wait {
        Wait::Reservation => Obstacle::Memory,
        other => other.obstacle(),
    })
}

/// Returns what `replica` is waiting for, if that is known.
pub(super) fn wait(state: &State, memory: &LeaderMemory, id: ReplicaId, replica: &Replica) -> Option<Wait> {
    if replica.is_draining() {
        return None;
    }
    let residence = of(state, memory, id, replica);
    if engine::cannot_start(state, memory, replica.node) {
        let needs_start = match residence {
            Some(Residence::Busy | Residence::Idle | Residence::Frozen) => false,
            Some(_) => true,
            None => replica.phase == Phase::Starting || memory.reports.memory(replica.node).is_some(),
        };
        return needs_start.then_some(Wait::Engine);
    }
    let report = report(state, memory, replica.node)?;
    if let Some(wait) = report.waits.get(&id) {
        return Some(*wait);
    }
    // A report omits `Wait::Start`, and may list a call that the node has yet to plan for.
    if report.blocked.contains_key(&id) {
        return Some(Wait::Start);
    }
    let fits = || state.is_cached(replica) && request(state, replica) <= report.account.available();
    (residence? == Residence::Waiting).then(|| if fits() { Wait::Turn } else { Wait::Memory })
}

/// Explains why `replica` cannot load.
pub(super) fn explain(
    state: &State,
    memory: &LeaderMemory,
    id: ReplicaId,
    replica: &Replica,
    wait: Wait,
) -> Message {
    let node = state.node_name(replica.node);
    match wait {
        Wait::Start => describe(id, &node, Residence::Loading),
        Wait::Share => message!(
            "status.replica-awaits-share",
            "Replica {id} is waiting on {node} until its namespace's other calls have ended, so that a larger function gets its turn.",
            id,
            node
        ),
        Wait::Predecessor => message!(
            "status.replica-awaits-predecessor",
            "Replica {id} is waiting on {node} for the old version to finish its calls, because that Pi has no room for both.",
            id,
            node
        ),
        Wait::Successor => message!(
            "status.replica-awaits-successor",
            "Replica {id} on {node} has given its memory to the new version. Its calls wait until that is ready.",
            id,
            node
        ),
        Wait::Unloads => message!(
            "status.replica-awaits-unloads",
            "Replica {id} is waiting on {node} while idle functions are unloaded to make room for it.",
            id,
            node
        ),
        Wait::Lender => message!(
            "status.replica-awaits-lender",
            "Replica {id} is waiting on {node} for another function in its namespace to finish a call, and then takes over its container.",
            id,
            node
        ),
        Wait::Container => message!(
            "status.replica-awaits-container",
            "Replica {id} is waiting for a container on {node}, where Docker is still creating others.",
            id,
            node
        ),
        Wait::Turn => message!(
            "status.replica-awaits-starts",
            "Replica {id} is waiting for its turn to load on {node}, which is starting other functions.",
            id,
            node
        ),
        Wait::Memory | Wait::Reservation => {
            let account = capacity::account(state, &memory.reports, replica.node);
            let kills = memory
                .reports
                .memory(replica.node)
                .and_then(|report| report.kills);
            let withheld = kills.unwrap_or_default().withheld;
            let mib = |amount: Memory| amount.bytes() >> 20;
            message!(
                "status.replica-awaits-memory",
                "Replica {id} is waiting for {wanted} of memory on {node}. Of its {capacity} MiB, apps reserve {apps}, functions that may not sleep reserve {reserved}, and busy functions hold {busy}.",
                id,
                node,
                wanted =
                    request(state, replica).max(memory.reports.peaks.of(&replica.function, replica.version)),
                capacity = mib(account.capacity.saturating_sub(withheld)),
                apps = mib(account.apps),
                reserved = mib(account.reserved),
                busy = mib(account.busy)
            )
        }
        Wait::Callers => message!(
            "status.replica-awaits-callers",
            "Replica {id} cannot load on {node}, because the memory is held by functions that are waiting for nested calls. Request less memory, or add a Pi.",
            id,
            node
        ),
        Wait::Engine => message!(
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
