//! Finds out when the handlers that began before this agent have ended. The gateway does not know about them, so an
//! adopted replica otherwise counts as busy for its whole time limit.

use std::net::SocketAddr;

use api::{ReplicaId, memory::tuning::HANDLER_POLL};
use tokio::time::sleep;

use super::{Replicas, handles::SharedReplicas, plan::Now, probe::running_handlers};

impl Replicas {
    /// Whether `replica` may still be running a handler that began before this agent.
    pub fn may_have_earlier_handlers(&self, replica: ReplicaId, now: Now) -> bool {
        self.tracked
            .get(&replica)
            .is_some_and(|tracked| tracked.adopted_at.is_some() && now < tracked.busy_until())
    }

    /// Records that the watchdog of `replica` has reported no running handlers.
    pub fn record_no_handlers(&mut self, replica: ReplicaId) {
        if let Some(tracked) = self.tracked.get_mut(&replica) {
            tracked.adopted_at = None;
        }
    }
}

/// Asks an adopted replica about its handlers, until it has none or cannot tell.
pub(super) async fn watch_handlers(shared: SharedReplicas, replica: ReplicaId, address: SocketAddr) {
    while shared.lock().may_have_earlier_handlers(replica, shared.now()) {
        match running_handlers(address).await {
            Some(0) => {
                shared.lock().record_no_handlers(replica);
                shared.wake_reconciler();
            }
            Some(_) => sleep(HANDLER_POLL).await,
            None => return,
        }
    }
}
