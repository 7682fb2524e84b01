//! Makes a start wait for its turn to create a container, as [`Turns`] decides.

use std::collections::BTreeSet;

use api::ReplicaId;
use tokio::sync::watch;

use crate::memory::turns::{Ticket, Turns};

#[derive(Debug, Default)]
pub(super) struct StartQueue(watch::Sender<Turns>);

/// A place in the queue, or a turn. Dropping it gives it up.
pub(super) struct Permit<'a> {
    queue: &'a StartQueue,
    ticket: Ticket,
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.queue.0.send_modify(|turns| turns.leave(self.ticket));
    }
}

impl StartQueue {
    /// Whether no container is being started.
    pub(super) fn is_idle(&self) -> bool {
        self.0.borrow().is_idle()
    }

    pub(super) fn set_urgent(&self, urgent: &BTreeSet<ReplicaId>) {
        self.0.send_modify(|turns| turns.set_urgent(urgent));
    }

    /// Waits for the turn to start `replica` or a pool's sandbox.
    pub(super) async fn acquire(&self, replica: Option<ReplicaId>) -> Permit<'_> {
        let mut ticket = Ticket::default();
        self.0.send_modify(|turns| ticket = turns.join(replica));
        let permit = Permit { queue: self, ticket };
        _ = self.0.subscribe().wait_for(|turns| turns.has_turn(ticket)).await;
        permit
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn urgent_start_overtakes_queued_starts() {
        let queue = StartQueue::default();
        let running = (queue.acquire(Some(ReplicaId(1))).await, queue.acquire(None).await);
        let (mut early, mut late) = (
            pin!(queue.acquire(Some(ReplicaId(2)))),
            pin!(queue.acquire(Some(ReplicaId(3)))),
        );
        assert!(early.as_mut().now_or_never().is_none());
        assert!(late.as_mut().now_or_never().is_none());
        queue.set_urgent(&[ReplicaId(3)].into());
        assert!(late.now_or_never().is_some());
        assert!(early.as_mut().now_or_never().is_none());
        drop(running);
        assert!(early.now_or_never().is_some());
    }
}
