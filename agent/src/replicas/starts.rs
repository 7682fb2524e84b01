//! Decides which replicas start first, and how many spare sandboxes fit in the remaining memory.

use std::collections::BTreeSet;

use api::{
    Memory, ReplicaId,
    functions::sandboxes::{Pool, SANDBOX_MEMORY},
};

use super::{LAST_GENERATION, Replicas};
use crate::engine::StartPolicy;

/// Scheduling hints that the leader sends with a node's orders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// The replicas that calls are waiting for.
    pub urgent: BTreeSet<ReplicaId>,
    /// The sandboxes to keep ready if memory allows.
    pub pools: Vec<Pool>,
    /// The memory that apps have reserved on this node.
    pub app_memory: Memory,
    /// Whether functions are waiting for jobs.
    pub has_jobs: bool,
}

impl Replicas {
    /// Records the leader's scheduling hints, and returns whether they have changed.
    pub fn advise(&mut self, advice: Advice) -> bool {
        std::mem::replace(&mut self.advice, advice) != self.advice
    }

    /// Records whether the node is short of memory, and returns whether that has changed.
    pub fn set_short_of_memory(&mut self, is_short: bool) -> bool {
        std::mem::replace(&mut self.is_short_of_memory, is_short) != is_short
    }

    /// Returns the engine's start policy, or `None` until both the engine's replica list and the leader's orders have
    /// arrived. Spare sandboxes use only memory that no replica has requested.
    pub fn start_policy(&self) -> Option<StartPolicy> {
        let wanted = self.wanted.as_ref().filter(|_| self.has_listing)?;
        let leaving = self
            .tracked
            .iter()
            .filter(|(replica, _)| !wanted.replicas.contains_key(replica));
        let leaving = leaving.filter(|(_, known)| !known.is_unloaded());
        let leaving = leaving.filter_map(|(_, known)| Some(known.actual.seen.as_ref()?.memory));
        let requests = wanted.replicas.iter().map(|(replica, desired)| {
            let request = desired.spec.memory_request();
            match self.tracked.get(replica) {
                Some(known) if known.turn.is_displaced && known.actual.busy.is_none() => Memory::ZERO,
                Some(known) if known.actual.seen.is_some() || known.history.is_waking() => request,
                // Reserve no memory for a replica that is queued to start, because it may never get a sandbox of its
                // own.
                Some(known) if known.turn.queued_at.is_some() => Memory::ZERO,
                // The replica's memory request includes the sandbox that it is about to take.
                _ if desired.source.is_some() => request.saturating_sub(SANDBOX_MEMORY),
                _ => request,
            }
        });
        let room = self.capacity.saturating_sub(self.advice.app_memory);
        let free = requests.chain(leaving).fold(room, Memory::saturating_sub);
        let fitting = u8::try_from(free.bytes() / SANDBOX_MEMORY.bytes()).unwrap_or(u8::MAX);
        let mut left = if self.is_short_of_memory || wanted.generation == LAST_GENERATION {
            0
        } else {
            fitting
        };

        let retired = self.tracked.iter().filter(|(_, known)| {
            let is_drained = known.is_stopping() && known.actual.in_flight == 0;
            (is_drained || known.turn.is_displaced && known.actual.busy.is_some())
                && wanted.generation != LAST_GENERATION
        });
        let mut policy = StartPolicy {
            urgent: self.advice.urgent.clone(),
            pools: self.advice.pools.clone(),
            retired: retired.map(|(replica, _)| *replica).collect(),
            has_jobs: self.advice.has_jobs,
        };
        for pool in &mut policy.pools {
            pool.size = pool.size.min(left);
            left -= pool.size;
        }
        // Waking replicas are urgent too. The leader considers them ready, so only this node knows that calls are
        // waiting for them.
        let waking = self.tracked.iter().filter(|(_, known)| known.history.is_waking());
        policy.urgent.extend(waking.map(|(replica, _)| *replica));
        Some(policy)
    }
}
