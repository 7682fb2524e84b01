//! Decides which replicas start first, and how many sandboxes fit beside the replicas.

use std::collections::BTreeSet;

use api::{
    Memory, ReplicaId,
    sandboxes::{Pool, SANDBOX_MEMORY},
};

use super::{LAST_GENERATION, Replicas};
use crate::engine::StartPolicy;

impl Replicas {
    /// Records the leader's advice, and returns whether it has changed.
    pub fn advise(&mut self, urgent: BTreeSet<ReplicaId>, pools: Vec<Pool>) -> bool {
        std::mem::replace(&mut self.advice, StartPolicy { urgent, pools }) != self.advice
    }

    /// Records whether the node is short of memory, and returns whether that has changed.
    pub fn set_short_of_memory(&mut self, is_short: bool) -> bool {
        std::mem::replace(&mut self.is_short_of_memory, is_short) != is_short
    }

    /// Returns the policy for the engine, or `None` until both a listing and orders have arrived. Sandboxes use only
    /// memory that no replica has requested.
    pub fn start_policy(&self) -> Option<StartPolicy> {
        let wanted = self.wanted.as_ref().filter(|_| self.looked)?;
        let leaving = self
            .known
            .iter()
            .filter(|(replica, _)| !wanted.replicas.contains_key(replica));
        let leaving = leaving.filter_map(|(_, known)| Some(known.actual.seen.as_ref()?.memory));
        let requests = wanted.replicas.iter().map(|(replica, desired)| {
            let has_container = self
                .known
                .get(replica)
                .is_some_and(|known| known.actual.seen.is_some());
            match desired.source.is_some() && !has_container {
                // Its request covers the sandbox that it is about to take.
                true => desired.spec.memory_request().saturating_sub(SANDBOX_MEMORY),
                false => desired.spec.memory_request(),
            }
        });
        let free = requests.chain(leaving).fold(self.room, Memory::saturating_sub);
        let fitting = u8::try_from(free.bytes() / SANDBOX_MEMORY.bytes()).unwrap_or(u8::MAX);
        let mut left = if self.is_short_of_memory || wanted.generation == LAST_GENERATION {
            0
        } else {
            fitting
        };

        let mut policy = self.advice.clone();
        for pool in &mut policy.pools {
            pool.size = pool.size.min(left);
            left -= pool.size;
        }
        // The leader considers unloaded replicas ready, so only this node knows that calls are waiting for them.
        let waking = self.known.iter().filter(|(_, known)| known.history.wakes());
        policy.urgent.extend(waking.map(|(replica, _)| *replica));
        Some(policy)
    }
}
