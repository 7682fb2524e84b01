//! Delays new replicas while the memory that they need is still used by replicas that are about to stop.
//!
//! The node has to decide this, because the leader drops its records of an unreachable node's replicas, which may still
//! be running.

use std::collections::{BTreeMap, BTreeSet};

use api::{Memory, Message, ReplicaId, message};

use super::TrackedReplica;
use crate::{
    engine::State,
    replicas::plan::{Busy, DesiredSet},
};

/// Returns the status message of a replica that is waiting for memory.
pub(super) fn reason() -> Message {
    message!(
        "replicas.waiting-for-memory",
        "waiting for stopping replicas to free their memory"
    )
}

/// Returns the desired replicas that must not start yet, given the node's total memory `capacity` for replicas.
///
/// Replicas wait only if others are about to stop, because the leader may deliberately overcommit during an update.
pub(super) fn waiting(
    wanted: &DesiredSet,
    tracked: &BTreeMap<ReplicaId, TrackedReplica>,
    capacity: Memory,
) -> BTreeSet<ReplicaId> {
    let mut waiting = BTreeSet::new();
    let stopping = tracked.iter().filter_map(|(replica, tracked)| {
        let seen = tracked.actual.seen.as_ref()?;
        let is_wanted = || {
            wanted
                .replicas
                .get(replica)
                .is_some_and(|desired| seen.matches(desired))
        };
        let has_memory = !matches!(seen.state, State::Unloaded | State::Exited(_));
        let is_being_displaced = tracked.turn.is_displaced && tracked.actual.busy.is_some();
        (has_memory && !is_wanted() || is_being_displaced).then_some(seen.memory)
    });
    let Some(stopping) = stopping.reduce(Memory::saturating_add) else {
        return waiting;
    };
    let is_displaced = |replica| {
        tracked
            .get(replica)
            .is_some_and(|tracked| tracked.turn.is_displaced)
    };
    let present = wanted
        .replicas
        .iter()
        .filter(|(replica, _)| !is_displaced(*replica));
    // A sleeping or crashed replica retains its memory reservation unless another replica displaced it, so that its
    // calls never wait for memory.
    let (started, new): (Vec<_>, Vec<_>) = present.partition(|(replica, desired)| {
        tracked.get(replica).is_some_and(|TrackedReplica { actual, .. }| {
            matches!(actual.busy, Some(Busy::Starting(_) | Busy::Settling))
                || actual.seen.as_ref().is_some_and(|seen| seen.matches(desired))
        })
    });
    let requests = started.iter().map(|(_, desired)| desired.spec.memory_request());
    let mut reserved = requests.fold(stopping, Memory::saturating_add);
    for (replica, desired) in new {
        match reserved.saturating_add(desired.spec.memory_request()) {
            total if total <= capacity => reserved = total,
            _ => _ = waiting.insert(*replica),
        }
    }
    waiting
}
