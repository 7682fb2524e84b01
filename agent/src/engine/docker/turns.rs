//! Makes a start wait for its turn to create a container, and runs trial containers, as [`Turns`] decides.

use std::{collections::BTreeSet, future::pending, time::Duration};

use api::{ReplicaId, backoff::Backoff, memory::tuning::SETTLE};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::warn;

use super::{DockerEngine, self_test::Trial};
use crate::memory::turns::{Ticket, Turns};

/// The time limit of one trial container. A hung one may stay hung after its cause has gone, so another follows.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(45);

/// How long a trial waits for images that are being unpacked, because they can hold up every other write to the card.
const TRANSFER_GRACE: Duration = Duration::from_secs(90);

/// The pause between trials. Each one writes to the card.
const RETRY: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(120));

/// The most trial containers that can be left hanging. Each takes a few megabytes.
const MAX_TRIALS: u32 = 8;

#[derive(Debug)]
pub(super) struct StartQueue {
    turns: watch::Sender<Turns>,
    epoch: Instant,
}

/// A place in the queue, or a turn. Dropping it gives it up.
pub(super) struct Permit<'a> {
    queue: &'a StartQueue,
    ticket: Ticket,
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.queue.change(|turns, now| turns.leave(self.ticket, now));
    }
}

impl StartQueue {
    pub(super) fn new() -> Self {
        Self {
            turns: watch::Sender::default(),
            epoch: Instant::now(),
        }
    }

    fn change(&self, change: impl FnOnce(&mut Turns, Duration)) {
        self.turns
            .send_modify(|turns| change(turns, self.epoch.elapsed()));
    }

    /// Whether no container is being started.
    pub(super) fn is_idle(&self) -> bool {
        self.turns.borrow().is_idle()
    }

    pub(super) fn starts_hang(&self) -> bool {
        self.turns.borrow().starts_hang(self.epoch.elapsed())
    }

    fn is_trial_due(&self) -> bool {
        self.turns
            .borrow()
            .trial_due()
            .is_some_and(|due| self.epoch.elapsed() >= due)
    }

    pub(super) fn set_urgent(&self, urgent: &BTreeSet<ReplicaId>) {
        self.change(|turns, now| turns.set_urgent(urgent, now));
    }

    /// Forgets any doubt about an engine that has been restarted.
    pub(super) fn reset(&self) {
        self.change(|turns, now| turns.acquit(now, now));
    }

    /// Records that a container has started, after Docker had worked on it since `began`.
    pub(super) fn record_started(&self, began: Instant) {
        self.change(|turns, now| turns.record_started(began - self.epoch, now));
    }

    /// Waits for the turn to start `replica` or a pool's sandbox.
    pub(super) async fn acquire(&self, replica: Option<ReplicaId>) -> Permit<'_> {
        let mut ticket = Ticket::default();
        self.change(|turns, now| ticket = turns.join(replica, now));
        let permit = Permit { queue: self, ticket };
        _ = self
            .turns
            .subscribe()
            .wait_for(|turns| turns.has_turn(ticket))
            .await;
        permit
    }

    /// Waits for the time that `due` returns, which may change meanwhile.
    async fn reach(&self, due: fn(&Turns) -> Option<Duration>) {
        let mut turns = self.turns.subscribe();
        loop {
            let due = due(&turns.borrow_and_update());
            tokio::select! {
                biased;
                _ = turns.changed() => {}
                () = async {
                    match due {
                        Some(due) => sleep_until(self.epoch + due).await,
                        None => pending().await,
                    }
                } => return,
            }
        }
    }
}

impl DockerEngine {
    /// Runs a trial container whenever one is due. Never returns.
    pub(super) async fn keep_trying_starts(&self) {
        let mut failures = 0;
        loop {
            self.start_queue.reach(Turns::trial_due).await;
            let arrivals = &self.config.image_store.arrivals;
            let deadline = Instant::now() + TRANSFER_GRACE;
            while arrivals.is_busy() && Instant::now() < deadline {
                sleep(SETTLE).await;
            }
            let is_due = self.start_queue.is_trial_due();
            if !is_due || self.try_start(failures % MAX_TRIALS).await {
                failures = 0;
            } else {
                sleep(RETRY.nth(failures)).await;
                failures = failures.saturating_add(1);
            }
        }
    }

    /// Tells the agent when starts begin to hang, and when that ends. Never returns.
    pub(super) async fn watch_starts(&self) {
        loop {
            self.start_queue.reach(Turns::verdict_due).await;
            warn!("Docker responds, but starts no containers");
            self.changed.notify_one();
            _ = self
                .start_queue
                .turns
                .subscribe()
                .wait_for(|turns| turns.verdict_due().is_none())
                .await;
            self.changed.notify_one();
        }
    }

    /// Returns whether the trial container with this `number` has started.
    async fn try_start(&self, number: u32) -> bool {
        let (queue, node) = (&self.start_queue, self.config.node);
        let Ok(connection) = self.connection() else {
            return false;
        };
        let trial = Trial::new(connection.docker.clone(), node, number);
        if trial.prepare(&self.config.builtin_dir).await.is_err() {
            return false;
        }
        let began = Instant::now();
        queue.change(Turns::begin_trial);
        let result = timeout(TRIAL_TIMEOUT, trial.run()).await;
        match result {
            Ok(true) => queue.record_started(began),
            // A refusal is not a hang, and the replicas report it themselves.
            Ok(false) if !queue.starts_hang() => queue.reset(),
            Ok(false) | Err(_) => return false,
        }
        for number in 0..MAX_TRIALS {
            Trial::new(connection.docker.clone(), node, number).remove().await;
        }
        true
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
        queue.set_urgent(&[ReplicaId(3)].into());
        assert!(late.now_or_never().is_some());
        assert!(early.as_mut().now_or_never().is_none());
        drop(running);
        assert!(early.now_or_never().is_some());
    }
}
