//! The terms that several rules use, each defined once.

use std::time::Duration;

use api::memory::{
    Residence,
    tuning::{ENGINE_HUNG, IN_USE, SLOW_STEP},
};

use super::{Claim, Entry, Need, Snapshot};

impl Entry<'_> {
    /// Whether the replica could be unloaded now.
    pub(super) fn is_idle(&self) -> bool {
        self.claim == Claim::Cached && self.is_at_rest()
    }

    /// Whether the replica is loaded, and no call needs it.
    pub(super) fn is_at_rest(&self) -> bool {
        self.need != Need::Call && matches!(self.residence, Residence::Idle | Residence::Frozen)
    }

    /// Whether the replica holds a part of the cache for work in progress.
    pub(super) fn is_working(&self) -> bool {
        match self.residence {
            _ if self.claim == Claim::Reserved => false,
            Residence::Unloaded | Residence::Waiting | Residence::Unloading => false,
            _ => !self.is_idle(),
        }
    }

    /// Whether a call is waiting for the replica.
    pub(super) fn is_awaited(&self) -> bool {
        self.need == Need::Call && self.residence != Residence::Busy
    }

    /// Whether the replica belongs to the cache, and is in this state.
    pub(super) fn is_cached_and(&self, residence: Residence) -> bool {
        (self.claim, self.residence) == (Claim::Cached, residence)
    }

    /// Whether loading the replica uses up a turn. An image that nobody waits for may be downloading, so it does not.
    pub(super) fn takes_turn(&self) -> bool {
        self.need == Need::Call || self.kind.is_some()
    }

    /// Whether the two replicas could use the same sandbox.
    pub(super) fn is_sibling(&self, other: &Entry<'_>) -> bool {
        self.kind.is_some() && (self.namespace, self.kind) == (other.namespace, other.kind)
    }

    /// Whether the two replicas run different versions of one function.
    pub(super) fn is_twin(&self, other: &Entry<'_>) -> bool {
        self.version != other.version && (self.function, self.namespace) == (other.function, other.namespace)
    }

    /// Returns when the replica last began to load or ran a call.
    pub(super) fn last_active(&self) -> Option<Duration> {
        self.used_at.max(self.loaded_at)
    }
}

impl Snapshot<'_> {
    /// Whether `entry` has been in its state for `time`.
    pub(super) fn has_lasted(&self, entry: &Entry<'_>, time: Duration) -> bool {
        self.now >= entry.since + time
    }

    /// Whether the step of `entry` is taking so long that others should no longer wait for it.
    pub(super) fn is_slow(&self, entry: &Entry<'_>) -> bool {
        self.has_lasted(entry, SLOW_STEP)
    }

    /// Whether the step of `entry` is taking so long that it may never end.
    pub(super) fn is_hung(&self, entry: &Entry<'_>) -> bool {
        self.has_lasted(entry, ENGINE_HUNG)
    }

    /// Whether `entry` would give its sandbox to a sibling.
    pub(super) fn is_rarely_used(&self, entry: &Entry<'_>) -> bool {
        !entry.is_popular || entry.used_at.is_none_or(|at| self.now >= at + IN_USE)
    }

    /// Whether `entry` has had neither a call nor a load for a while.
    pub(super) fn is_out_of_use(&self, entry: &Entry<'_>) -> bool {
        entry.last_active().is_none_or(|at| self.now >= at + IN_USE)
    }

    /// Whether `entry` has a sandbox that can be recycled.
    pub(super) fn can_lend(&self, entry: &Entry<'_>) -> bool {
        self.sandboxes.occupied.get(&entry.replica) == Some(&true)
    }

    /// Whether `borrower` could run in the sandbox of `lender`.
    pub(super) fn can_lend_to(&self, lender: &Entry<'_>, borrower: &Entry<'_>) -> bool {
        lender.is_sibling(borrower) && self.can_lend(lender)
    }

    /// Whether the namespace of `entry` has a sandbox of its kind that can be recycled.
    pub(super) fn has_lender_for(&self, entry: &Entry<'_>) -> bool {
        self.entries.iter().any(|other| self.can_lend_to(other, entry))
    }
}
