//! Holds back the calls to a local replica while the agent freezes or unloads it.

use std::sync::Arc;

use crate::count::activity::ReplicaLoad;

/// A guard that holds back calls to a replica until dropped.
#[derive(Debug)]
pub struct Hold(Arc<ReplicaLoad>);

impl Hold {
    /// Holds back new calls to a replica. Returns `None` if any call is in flight.
    pub(crate) fn take(load: Arc<ReplicaLoad>) -> Option<Self> {
        load.gate.add_hold();
        let hold = Self(load);
        // A call increments the in-flight counter before checking the gate, so either the check below sees the call or
        // the closed gate blocks it.
        if hold.0.local_in_flight() > 0 {
            return None;
        }
        hold.0.gate.confirm_hold();
        Some(hold)
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.gate.remove_hold();
        self.0.changed.notify_waiters();
    }
}
