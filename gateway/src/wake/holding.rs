//! Holds back the calls to a local replica while the agent freezes or unloads it.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU32, Ordering::SeqCst},
};

use api::ReplicaId;

use crate::{count::counters::ReplicaLoad, gateway::Gateway};

/// Blocks the calls to one replica as long as it has a [`Hold`].
#[derive(Debug, Default)]
pub(crate) struct Gate {
    holds: AtomicU32,
    was_held: AtomicBool,
}

impl Gate {
    pub(crate) fn is_closed(&self) -> bool {
        self.holds.load(SeqCst) > 0
    }

    /// Returns `true` for the first of the calls that a hold has kept waiting.
    pub(crate) fn take_wake(&self) -> bool {
        self.was_held.swap(false, SeqCst)
    }
}

/// A guard that holds back calls to a replica until dropped.
#[derive(Debug)]
pub struct Hold(Arc<ReplicaLoad>);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.gate.holds.fetch_sub(1, SeqCst);
        self.0.changed.notify_waiters();
    }
}

impl Gateway {
    /// Holds back new calls to the local `replica`. Returns `None` if any call is in flight.
    pub fn hold(&self, replica: ReplicaId) -> Option<Hold> {
        let hold = Hold(self.local_load(replica)?);
        hold.0.gate.holds.fetch_add(1, SeqCst);
        // A call increments the in-flight counter before checking the gate, so either the check below sees the call or
        // the closed gate blocks it.
        if hold.0.local_in_flight() > 0 {
            return None;
        }
        hold.0.gate.was_held.store(true, SeqCst);
        Some(hold)
    }

    /// Whether calls to this node's `replica` are held back.
    pub fn is_held(&self, replica: ReplicaId) -> bool {
        self.local_load(replica).is_some_and(|load| load.gate.is_closed())
    }
}
