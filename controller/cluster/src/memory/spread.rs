//! Keeps each namespace on few nodes, because sandboxes are recycled only within a namespace.
//!
//! A namespace gets nodes in proportion to its share of the functions that may sleep. Functions at zero count too, so
//! the order of first calls does not matter.

use std::collections::BTreeMap;

use api::memory::tuning::LOAD_MARGIN;

use super::{Footprint, Room};
use crate::state::State;

/// Returns the bytes that each namespace needs to load all of its functions that may sleep.
pub(crate) fn sleeping_requests(state: &State) -> BTreeMap<&str, u128> {
    let mut requests = BTreeMap::new();
    for (name, function) in state.functions() {
        if state.idle_limit(&function.spec).is_some() && !state.is_in_closed_class(name.namespace()) {
            let bytes = u128::from(function.spec.memory_request().bytes());
            *requests.entry(name.namespace()).or_default() += bytes;
        }
    }
    requests
}

/// Compares two results of [`Room::load`].
pub(crate) fn is_much_fuller(load: u64, other: u64) -> bool {
    load > other.saturating_mul(2).saturating_add(LOAD_MARGIN)
}

/// The situation of a new replica's namespace.
pub(crate) struct Affinity {
    /// Whether the namespace is on fewer nodes than its share.
    needs_node: bool,
    /// Whether the nodes can load all functions at once.
    all_fit: bool,
    /// The lightest load that any node would have with the replica.
    lightest: u64,
}

impl Affinity {
    /// Surveys the `rooms` that can take `replica`, given the [`sleeping_requests`].
    pub(crate) fn new(replica: &Footprint<'_>, rooms: &[&Room<'_>], requests: &BTreeMap<&str, u128>) -> Self {
        let namespace = replica.name.namespace();
        let own = requests.get(namespace).copied().unwrap_or_default();
        let all: u128 = requests.values().sum();
        let homes = rooms
            .iter()
            .filter(|room| room.namespaces.contains_key(namespace));
        let caches = rooms.iter().map(|room| room.account().cache().bytes());
        let loads = rooms.iter().map(|room| room.load(replica.request.memory));
        Self {
            needs_node: homes.count() as u128 * all < rooms.len() as u128 * own,
            all_fit: all <= caches.map(u128::from).sum::<u128>(),
            lightest: loads.min().unwrap_or_default(),
        }
    }

    /// Rates `room` for `replica`, and the lowest is the best. A namespace keeps to its nodes unless they are
    /// overloaded. When it needs another, it takes the one with the fewest namespaces.
    pub(crate) fn rate(&self, replica: &Footprint<'_>, room: &Room<'_>) -> (bool, bool, usize) {
        let is_overloaded = replica.request.memory > room.account().free()
            && (self.all_fit || is_much_fuller(room.load(replica.request.memory), self.lightest));
        let is_home = room.namespaces.contains_key(replica.name.namespace());
        let neighbours = if is_home { 0 } else { room.namespaces.len() };
        (is_overloaded, is_home == self.needs_node, neighbours)
    }
}
