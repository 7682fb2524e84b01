//! Shares the vacant sandboxes among the replicas of one plan, and sizes the pools.

use api::{
    Memory,
    functions::sandboxes::{Pool, SANDBOX_MEMORY, SandboxKind},
    memory::{Residence, tuning::POOL_RESERVE_DIVISOR},
};

use super::{Entry, Need, Snapshot};

/// The vacant sandboxes that no replica is about to take, each with the namespace that has used it.
pub(super) struct Spares<'a>(Vec<(&'a SandboxKind, Option<&'a str>)>);

impl<'a> Spares<'a> {
    pub(super) fn new(node: &Snapshot<'a>) -> Self {
        let vacant = node.sandboxes.vacant.iter();
        let mut spares = Self(
            vacant
                .map(|(kind, namespace)| (kind, namespace.as_deref()))
                .collect(),
        );
        for entry in &node.entries {
            if entry.residence == Residence::Loading
                && entry.need == Need::Call
                && !node.sandboxes.occupied.contains_key(&entry.replica)
            {
                spares.take(entry);
            }
        }
        spares
    }

    fn matching(&self, entry: &Entry<'_>, namespace: Option<&str>) -> impl Iterator<Item = usize> {
        (0..self.0.len())
            .filter(move |index| Some(self.0[*index].0) == entry.kind && self.0[*index].1 == namespace)
    }

    /// Whether a sandbox that the namespace of `entry` has used before is vacant.
    pub(super) fn has_recycled(&self, entry: &Entry<'_>) -> bool {
        self.matching(entry, Some(entry.namespace)).next().is_some()
    }

    /// Whether `entry` can have an unused sandbox without touching the reserve of its pool.
    pub(super) fn has_plenty(&self, entry: &Entry<'_>, pools: &[Pool]) -> bool {
        let pool = pools.iter().find(|pool| Some(&pool.kind) == entry.kind);
        self.matching(entry, None).count()
            > pool.map_or(0, |pool| usize::from(pool.size / POOL_RESERVE_DIVISOR))
    }

    /// Removes the sandbox that the engine will give to `entry`, if there is one.
    pub(super) fn take(&mut self, entry: &Entry<'_>) {
        let found = self
            .matching(entry, Some(entry.namespace))
            .chain(self.matching(entry, None))
            .next();
        if let Some(index) = found {
            self.0.swap_remove(index);
        }
    }

    /// Whether no unused sandbox is left.
    pub(super) fn is_exhausted(&self) -> bool {
        self.0.iter().all(|(_, namespace)| namespace.is_some())
    }
}

/// Shrinks `pools` to fit in `room`, starting with the least important.
pub(super) fn fit_pools(pools: &[Pool], room: Memory) -> Vec<Pool> {
    let mut left = u8::try_from(room.bytes() / SANDBOX_MEMORY.bytes()).unwrap_or(u8::MAX);
    let mut pools = pools.to_vec();
    for pool in &mut pools {
        pool.size = pool.size.min(left);
        left -= pool.size;
    }
    pools
}
