//! Adds up the replicas that are placed on each node.

use std::collections::BTreeMap;

use api::{Memory, NodeId, memory::MemoryAccount};

pub use crate::memory::amounts::{Amounts, for_replicas, request};
use crate::{
    memory::{Footprint, Room},
    nodes::{peaks::Peaks, reports::Reports},
    placement::Replica,
    state::State,
};

/// Returns the memory and CPU that were stored with `replica` when it was placed. They may be zero if it was cached.
pub fn request_of(replica: &Replica) -> Amounts {
    Amounts {
        memory: replica.memory,
        cpu: replica.cpu,
    }
}

/// Returns the total amounts stored with the replicas and apps on each node, as a plan's preconditions need them. Use
/// [`account`] to learn how much is reserved.
pub fn requested(state: &State) -> BTreeMap<NodeId, Amounts> {
    let mut requested: BTreeMap<NodeId, Amounts> = BTreeMap::new();
    for replica in state.replicas().values() {
        let sum = requested.entry(replica.node).or_default();
        *sum = sum.plus(request_of(replica));
    }
    for (node, memory) in state.apps().reservations() {
        let sum = requested.entry(node).or_default();
        sum.memory = sum.memory.saturating_add(memory);
    }
    requested
}

impl State {
    /// Whether `replica` is in its node's cache. Otherwise it has a reservation.
    pub fn is_cached(&self, replica: &Replica) -> bool {
        footprint(self, replica).may_sleep
    }
}

/// Returns the demands of `replica`. They follow the current settings, so a replica can gain or lose its reservation.
pub(crate) fn footprint<'a>(state: &'a State, replica: &'a Replica) -> Footprint<'a> {
    let stored = request_of(replica);
    let Some(function) = state.function(&replica.function) else {
        return Footprint {
            name: &replica.function,
            request: stored,
            peak: Memory::ZERO,
            dormant: Memory::ZERO,
            may_sleep: false,
            file_bytes: 0,
            is_leaving: true,
        };
    };
    let spec = function.spec_of(replica.version).unwrap_or(&function.spec);
    let mut footprint = Footprint::of(state, spec);
    footprint.is_leaving = replica.is_draining() || replica.version != function.target_version();
    if stored != Amounts::default() || replica.is_draining() {
        footprint.request = stored;
    }
    footprint
}

/// Like [`footprint`], with the replica's peak.
pub(crate) fn measured<'a>(state: &'a State, peaks: &Peaks, replica: &'a Replica) -> Footprint<'a> {
    Footprint {
        peak: peaks.of(&replica.function, replica.version),
        dormant: peaks.dormant(&replica.function, replica.version),
        ..footprint(state, replica)
    }
}

/// Returns the memory that is set aside for `replica` while it is loaded.
pub(crate) fn charge(state: &State, reports: &Reports, replica: &Replica) -> Memory {
    measured(state, &reports.peaks, replica).held()
}

/// Returns the room on `node`, counting the replicas for which `counts` is true.
pub(crate) fn room(state: &State, node: NodeId, counts: impl Fn(&Replica) -> bool) -> Room<'_> {
    let mut room = Room::new(state, node);
    for (_, replica) in state.replicas_on(node).filter(|(_, replica)| counts(replica)) {
        room.add(&footprint(state, replica));
    }
    room
}

/// Returns the reservations on `node`, and the use of its cache according to its last report.
pub fn account(state: &State, reports: &Reports, node: NodeId) -> MemoryAccount {
    let reported = reports
        .memory(node)
        .map(|report| report.account)
        .unwrap_or_default();
    // A node that reports its memory counts its draining replicas as busy.
    let counts = |replica: &Replica| !replica.is_draining() || reports.memory(node).is_none();
    let placed = room(state, node, counts).account();
    let reserved = state
        .replicas_on(node)
        .filter(|(_, replica)| reports.peaks.has(&replica.function) && counts(replica));
    let overuse = reserved
        .filter(|(_, replica)| !state.is_cached(replica))
        .map(|(_, replica)| {
            charge(state, reports, replica).saturating_sub(footprint(state, replica).request.memory)
        });
    MemoryAccount {
        reserved: placed.reserved.saturating_add(overuse.sum()),
        busy: reported.busy,
        idle: reported.idle,
        sandboxes: reported.sandboxes,
        ..placed
    }
}
