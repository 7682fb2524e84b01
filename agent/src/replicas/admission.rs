//! Delays new replicas while the memory that they need is still used by replicas that are about to stop.
//!
//! The node has to decide this, because the leader drops its records of an unreachable node's replicas, which may still
//! be running.

use std::collections::{BTreeMap, BTreeSet};

use api::{Memory, Message, ReplicaId, message};

use super::Known;
use crate::{
    engine::State,
    replicas::plan::{Busy, DesiredSet},
};

/// Returns the reason that a waiting replica shows.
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
    known: &BTreeMap<ReplicaId, Known>,
    room: Memory,
) -> BTreeSet<ReplicaId> {
    let mut waiting = BTreeSet::new();
    let ending = known.iter().filter_map(|(replica, known)| {
        let seen = known.actual.seen.as_ref()?;
        let stays = || wanted.replicas.get(replica).is_some_and(|it| seen.is(it));
        let has_memory = !matches!(seen.state, State::Unloaded | State::Ended(_));
        let is_giving_way = known.turn.is_displaced && known.actual.busy.is_some();
        (has_memory && !stays() || is_giving_way).then_some(seen.memory)
    });
    let Some(ending) = ending.reduce(Memory::saturating_add) else {
        return waiting;
    };
    let is_displaced = |replica| known.get(replica).is_some_and(|known| known.turn.is_displaced);
    let present = wanted
        .replicas
        .iter()
        .filter(|(replica, _)| !is_displaced(*replica));
    // Any other sleeping or crashed replica retains its memory reservation, so that calls never wait for it.
    let (begun, new): (Vec<_>, Vec<_>) = present.partition(|(replica, desired)| {
        known.get(replica).is_some_and(|Known { actual, .. }| {
            matches!(actual.busy, Some(Busy::Starting(_) | Busy::Settling))
                || actual.seen.as_ref().is_some_and(|seen| seen.is(desired))
        })
    });
    let requests = begun.iter().map(|(_, desired)| desired.spec.memory_request());
    let mut taken = requests.fold(ending, Memory::saturating_add);
    for (replica, desired) in new {
        match taken.saturating_add(desired.spec.memory_request()) {
            with_it if with_it <= room => taken = with_it,
            _ => _ = waiting.insert(*replica),
        }
    }
    waiting
}
