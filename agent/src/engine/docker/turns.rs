//! Limits how many containers start at once, and lets replicas with waiting calls go first.
//!
//! After a reboot or a large deployment, the planner allows all images and reserved replicas to start at once.

use std::collections::BTreeSet;

use api::{ReplicaId, memory::tuning::CONCURRENT_LOADS};
use tokio::sync::{Semaphore, SemaphorePermit, watch};

#[derive(Debug)]
pub(super) struct StartQueue {
    all: Semaphore,
    /// Non-urgent starts must acquire this smaller semaphore first, so that permits always remain for urgent starts.
    background: Semaphore,
    pub(super) urgent: watch::Sender<BTreeSet<ReplicaId>>,
}

impl StartQueue {
    pub(super) fn new() -> Self {
        Self {
            all: Semaphore::new(CONCURRENT_LOADS),
            background: Semaphore::new(CONCURRENT_LOADS / 2),
            urgent: watch::Sender::default(),
        }
    }

    /// Whether no container is being started.
    pub(super) fn is_idle(&self) -> bool {
        self.all.available_permits() == CONCURRENT_LOADS
    }

    /// Waits for a permit to start `replica` or a spare sandbox. A replica skips the queue once a call waits for it.
    pub(super) async fn acquire(&self, replica: Option<ReplicaId>) -> [Option<SemaphorePermit<'_>>; 2] {
        let mut urgent = self.urgent.subscribe();
        let background = tokio::select! {
            biased;
            _ = urgent.wait_for(|urgent| replica.is_some_and(|replica| urgent.contains(&replica))) => None,
            permit = self.background.acquire() => permit.ok(),
        };
        [background, self.all.acquire().await.ok()]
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
        let running = (queue.acquire(Some(ReplicaId(1))).await, queue.acquire(None).await);
        let (mut early, mut late) = (
            pin!(queue.acquire(Some(ReplicaId(2)))),
            pin!(queue.acquire(Some(ReplicaId(3)))),
        );
        assert!(early.as_mut().now_or_never().is_none());
        assert!(late.as_mut().now_or_never().is_none());
        queue.urgent.send_replace([ReplicaId(3)].into());
        assert!(late.now_or_never().is_some());
        assert!(early.as_mut().now_or_never().is_none());
        drop(running);
        assert!(early.now_or_never().is_some());
    }
}
