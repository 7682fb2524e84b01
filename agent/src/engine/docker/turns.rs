//! Limits how many containers start at once, and lets replicas with waiting calls go first.
//!
//! The planner limits only the loads for calls. After a reboot or a large deployment, it allows all other starts at once.

use std::collections::BTreeSet;

use api::{ReplicaId, memory::tuning::CONCURRENT_LOADS};
use tokio::sync::{Semaphore, SemaphorePermit, watch};

use crate::publish::publish;

#[derive(Debug)]
pub(super) struct StartQueue {
    all: Semaphore,
    /// Non-urgent starts must acquire this smaller semaphore first, so that permits always remain for urgent starts.
    background: Semaphore,
    urgent: watch::Sender<BTreeSet<ReplicaId>>,
}

impl StartQueue {
    pub(super) fn new() -> Self {
        Self {
            all: Semaphore::new(CONCURRENT_LOADS),
            background: Semaphore::new(CONCURRENT_LOADS / 2),
            urgent: watch::Sender::default(),
        }
    }

    pub(super) fn set_urgent(&self, replicas: BTreeSet<ReplicaId>) {
        publish(&self.urgent, replicas);
    }

    pub(super) fn is_urgent(&self, replica: ReplicaId) -> bool {
        self.urgent.borrow().contains(&replica)
    }

    /// Completes once a call is waiting for `replica`.
    pub(super) async fn until_urgent(&self, replica: ReplicaId) {
        _ = self
            .urgent
            .subscribe()
            .wait_for(|urgent| urgent.contains(&replica))
            .await;
    }

    /// Whether no container is being started.
    pub(super) fn is_idle(&self) -> bool {
        self.all.available_permits() == CONCURRENT_LOADS
    }

    /// Waits for a permit to start `replica`. The replica skips the queue as soon as a call is waiting for it.
    pub(super) async fn acquire(&self, replica: ReplicaId) -> [Option<SemaphorePermit<'_>>; 2] {
        let background = tokio::select! {
            biased;
            () = self.until_urgent(replica) => None,
            permit = self.background.acquire() => permit.ok(),
        };
        [background, self.all.acquire().await.ok()]
    }

    /// Waits for a background permit to start a sandbox.
    pub(super) async fn acquire_for_sandbox(&self) -> [Option<SemaphorePermit<'_>>; 2] {
        [
            self.background.acquire().await.ok(),
            self.all.acquire().await.ok(),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn urgent_start_overtakes_queued_starts() {
        let queue = StartQueue::new();
        let running = (
            queue.acquire(ReplicaId(1)).await,
            queue.acquire_for_sandbox().await,
        );
        let (mut early, mut late) = (
            pin!(queue.acquire(ReplicaId(2))),
            pin!(queue.acquire(ReplicaId(3))),
        );
        assert!(early.as_mut().now_or_never().is_none());
        assert!(late.as_mut().now_or_never().is_none());
        queue.set_urgent([ReplicaId(3)].into());
        assert!(late.now_or_never().is_some());
        assert!(early.as_mut().now_or_never().is_none());
        drop(running);
        assert!(early.now_or_never().is_some());
    }
}
