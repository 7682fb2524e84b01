//! Holds new replicas back while their memory is taken by replicas that are to end.
//!
//! The leader places replicas by its state, which forgets those of a node that was away. Only the node knows what still runs.

use std::collections::{BTreeMap, BTreeSet};

use api::{Memory, ReplicaId};

use super::Known;
use crate::{
    engine::State,
    replicas::plan::{Busy, DesiredSet},
};

/// The reason that a replica shows meanwhile.
pub(super) const WAITS: &str = "waits for the memory of replicas that are about to stop";

/// The ordered replicas that must not begin yet, on a node with so much `room` for replicas.
///
/// None waits unless others are to end: the leader may order more than fits, for the moment of an update.
pub(super) fn waiting(
    wanted: &DesiredSet,
    known: &BTreeMap<ReplicaId, Known>,
    room: Memory,
) -> BTreeSet<ReplicaId> {
    let mut waiting = BTreeSet::new();
    let ending = known.iter().filter_map(|(replica, known)| {
        let seen = known.actual.seen.as_ref()?;
        let stays = wanted.replicas.get(replica).is_some_and(|it| seen.is(it));
        let has_memory = !matches!(seen.state, State::Unloaded | State::Ended(_));
        (has_memory && !stays).then_some(seen.memory)
    });
    let Some(ending) = ending.reduce(Memory::saturating_add) else {
        return waiting;
    };
    // One that sleeps or has died keeps its room, so that no call waits for it.
    let (begun, new): (Vec<_>, Vec<_>) = wanted.replicas.iter().partition(|(replica, desired)| {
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
