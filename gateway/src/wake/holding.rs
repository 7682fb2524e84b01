//! Holds back the calls to a local replica while the agent freezes or unloads it.

use std::sync::Arc;

use api::ReplicaId;

use crate::{count::activity::ReplicaLoad, gateway::Gateway};

/// A guard that holds back calls to a replica until dropped.
#[derive(Debug)]
pub struct Hold(Arc<ReplicaLoad>);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.gate.remove_hold();
        self.0.changed.notify_waiters();
    }
}

impl Gateway {
    /// Holds back new calls to the local `replica`. Returns `None` if any call is in flight.
    pub fn hold(&self, replica: ReplicaId) -> Option<Hold> {
        let hold = Hold(self.local_load(replica)?);
        hold.0.gate.add_hold();
        // A call increments the in-flight counter before checking the gate, so either the check below sees the call or
        // the closed gate blocks it.
        if hold.0.local_in_flight() > 0 {
            return None;
        }
        hold.0.gate.confirm_hold();
        Some(hold)
    }

    /// Whether calls to this node's `replica` are held back.
    pub fn is_held(&self, replica: ReplicaId) -> bool {
        self.local_load(replica).is_some_and(|load| load.gate.is_closed())
    }
}
