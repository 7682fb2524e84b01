//! Compares the nodes that a replica fits.

use std::cmp::Reverse;

use api::{
    Memory,
    memory::tuning::{FIT_PER_NODE, LOAD_MARGIN},
};

use super::{Footprint, Room, amounts};
use crate::state::State;

/// Whether the bramble has many functions, and lacks the memory to load them all.
pub(crate) fn is_crowded(state: &State) -> bool {
    let requests = state
        .functions()
        .values()
        .map(|function| function.spec.memory_request());
    let capacities = state
        .nodes()
        .values()
        .map(|node| amounts::for_replicas(&node.facts).memory);
    state.functions().len() > FIT_PER_NODE * state.nodes().len()
        && requests.sum::<Memory>() > capacities.sum::<Memory>()
}

/// Compares two results of [`Room::load`].
pub(crate) fn is_much_fuller(load: u64, other: u64) -> bool {
    load > other.saturating_mul(2).saturating_add(LOAD_MARGIN)
}

/// The merit of a node's memory for a new replica. The lowest is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Spread {
    /// All replicas can stay loaded, and this much is free.
    Roomy(Reverse<Memory>),
    /// Replicas take turns. Sandboxes are recycled only within a namespace, so a namespace keeps to its nodes until
    /// they are much fuller than the others.
    Shared {
        is_much_fuller: bool,
        /// The number of namespaces per GiB of cache, if the replica would add one.
        namespaces: Option<u64>,
        load: u64,
    },
}

impl Room<'_> {
    /// Returns the requests of the cached replicas plus `more`, in thousandths of the cache.
    pub(crate) fn load(&self, more: Memory) -> u64 {
        let account = self.account();
        account.idle.saturating_add(more).bytes().saturating_mul(1000) / account.cache().bytes().max(1)
    }

    /// Rates this node for `replica`. To keep its namespace together, pass the `lightest` load of any suitable node.
    pub(crate) fn spread(&self, replica: &Footprint<'_>, lightest: Option<u64>, is_crowded: bool) -> Spread {
        let account = self.account();
        let will_fill_up = is_crowded && self.caches(replica);
        if replica.request.memory <= account.free() && !will_fill_up {
            return Spread::Roomy(Reverse(account.free()));
        }
        let load = self.load(replica.request.memory);
        let is_new = lightest.is_some() && !self.namespaces.contains_key(replica.name.namespace());
        let namespaces = ((self.namespaces.len() as u64 + 1) << 30) / account.cache().bytes().max(1);
        Spread::Shared {
            is_much_fuller: lightest.is_some_and(|lightest| is_much_fuller(load, lightest)),
            namespaces: is_new.then_some(namespaces),
            load,
        }
    }
}
