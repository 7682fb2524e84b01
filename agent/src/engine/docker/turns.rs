//! Limits how many containers start at once, and lets replicas with waiting calls go first.

use std::{collections::BTreeSet, time::Duration};

use api::ReplicaId;
use tokio::{
    sync::{Semaphore, SemaphorePermit, watch},
    time::timeout,
};

use crate::publish::publish;

/// The maximum number of containers started concurrently. More would only compete for the SD card.
const MAX_CONCURRENT_STARTS: usize = 3;

/// The maximum time that a background start waits for urgent starts to finish.
const YIELD_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct StartQueue {
    all: Semaphore,
    /// Non-urgent starts must acquire this smaller semaphore first, so that one start permit always remains for urgent
    /// starts.
    background: Semaphore,
    urgent: watch::Sender<BTreeSet<ReplicaId>>,
    /// Tracks urgent starts. Each one holds a receiver while it is queued or running.
    urgent_starts: watch::Sender<()>,
}

/// A permit to start one container.
#[derive(Debug)]
pub(super) struct StartPermit<'a> {
    _permits: [Option<SemaphorePermit<'a>>; 2],
    _urgent: Option<watch::Receiver<()>>,
}

impl StartQueue {
    pub(super) fn new() -> Self {
        Self {
            all: Semaphore::new(MAX_CONCURRENT_STARTS),
            background: Semaphore::new(MAX_CONCURRENT_STARTS - 1),
            urgent: watch::Sender::default(),
            urgent_starts: watch::Sender::default(),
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
        self.all.available_permits() == MAX_CONCURRENT_STARTS
    }

    /// Waits for a permit to start `replica`. The replica skips the queue as soon as a call is waiting for it.
    pub(super) async fn acquire(&self, replica: ReplicaId) -> StartPermit<'_> {
        let queue = async {
            let permit = self.background.acquire().await;
            _ = timeout(YIELD_TIMEOUT, self.urgent_starts.closed()).await;
            permit.ok()
        };
        let background = tokio::select! {
            biased;
            () = self.until_urgent(replica) => None,
            permit = queue => permit,
        };
        StartPermit {
            _urgent: background.is_none().then(|| self.urgent_starts.subscribe()),
            _permits: [background, self.all.acquire().await.ok()],
        }
    }

    /// Waits for a background permit to start a sandbox.
    pub(super) async fn acquire_for_sandbox(&self) -> StartPermit<'_> {
        StartPermit {
            _urgent: None,
            _permits: [
                self.background.acquire().await.ok(),
                self.all.acquire().await.ok(),
            ],
        }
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
        let urgent = late.now_or_never().unwrap();
        drop(running);
        assert!(early.as_mut().now_or_never().is_none());
        drop(urgent);
        assert!(early.now_or_never().is_some());
    }
}
