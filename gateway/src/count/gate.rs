//! Counts the holds on a local replica.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

/// Blocks the calls to one replica as long as it has a [`Hold`](crate::Hold).
#[derive(Debug, Default)]
pub(crate) struct Gate {
    holds: AtomicU32,
    was_held: AtomicBool,
}

impl Gate {
    pub(crate) fn add_hold(&self) {
        self.holds.fetch_add(1, SeqCst);
    }

    pub(crate) fn remove_hold(&self) {
        self.holds.fetch_sub(1, SeqCst);
    }

    /// Records that a hold has taken effect, so that the next call that waits counts as a wake.
    pub(crate) fn confirm_hold(&self) {
        self.was_held.store(true, SeqCst);
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.holds.load(SeqCst) > 0
    }

    /// Returns `true` for the first of the calls that a hold has kept waiting.
    pub(crate) fn take_wake(&self) -> bool {
        self.was_held.swap(false, SeqCst)
    }
}
