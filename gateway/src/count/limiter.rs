//! Limits concurrent calls, and queues the others in order of arrival.
//!
//! If a function sets `max_inflight`, each gateway limits its own calls to the sum of the limits of all ready replicas.
//! Each replica also has a limiter on its own node, for the calls from all gateways.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// The largest supported concurrency limit. No gateway allows this many concurrent calls.
const MAX_LIMIT: usize = 1 << 20;

/// A resizable concurrency limit that admits waiting calls in order of arrival.
#[derive(Debug)]
pub(crate) struct Limiter {
    turns: Semaphore,
    size: Mutex<Size>,
}

#[derive(Debug, Default)]
struct Size {
    /// The limit on concurrent calls.
    limit: usize,
    /// The number of running calls in excess of the limit. This is non-zero only after the limit has been lowered.
    excess: usize,
}

impl Default for Limiter {
    /// Creates a limiter with a limit of zero.
    fn default() -> Self {
        Self {
            turns: Semaphore::new(0),
            size: Mutex::default(),
        }
    }
}

impl Limiter {
    /// Sets the limit on concurrent calls. Calls in flight may finish.
    pub(crate) fn resize(&self, limit: usize) {
        let limit = limit.min(MAX_LIMIT);
        let mut size = self.size.lock();
        let previous = std::mem::replace(&mut size.limit, limit);
        if limit >= previous {
            let grown = limit - previous;
            let absorbed = grown.min(size.excess);
            size.excess -= absorbed;
            self.turns.add_permits(grown - absorbed);
        } else {
            let shrunk = previous - limit;
            size.excess += shrunk - self.turns.forget_permits(shrunk);
        }
    }

    /// Waits until the concurrency limit lets another call run.
    pub(crate) async fn turn(self: Arc<Self>) -> Turn {
        let turn = self.turns.acquire().await;
        turn.expect("it is never closed").forget();
        Turn(self)
    }
}

/// A permit for one call to run. Dropping it admits the next call.
#[derive(Debug)]
pub(crate) struct Turn(Arc<Limiter>);

impl Drop for Turn {
    fn drop(&mut self) {
        let mut size = self.0.size.lock();
        match size.excess {
            0 => self.0.turns.add_permits(1),
            _ => size.excess -= 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinHandle;

    use super::*;

    fn spawn_call(limiter: &Arc<Limiter>) -> JoinHandle<Turn> {
        tokio::spawn(limiter.clone().turn())
    }

    /// Lets all tasks run, then returns the indices of the calls that are no longer waiting.
    async fn with_turn(calls: &[JoinHandle<Turn>]) -> Vec<usize> {
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        let calls = calls.iter().enumerate();
        let ready = calls.filter(|(_, call)| call.is_finished());
        ready.map(|(index, _)| index).collect()
    }

    #[tokio::test]
    async fn waiting_calls_run_in_order_of_arrival() {
        let limiter = Arc::<Limiter>::default();
        limiter.resize(1);
        let mut calls: Vec<_> = (0..4).map(|_| spawn_call(&limiter)).collect();
        assert_eq!(with_turn(&calls).await, [0]);
        calls[1].abort();
        drop(calls.remove(0).await);
        assert_eq!(
            with_turn(&calls).await,
            [0, 1],
            "the cancelled call and its successor"
        );
        drop(calls.remove(1).await);
        assert_eq!(with_turn(&calls).await, [0, 1]);
    }

    #[tokio::test]
    async fn lowering_the_limit_lets_running_calls_finish() {
        let limiter = Arc::<Limiter>::default();
        limiter.resize(3);
        let mut calls: Vec<_> = (0..5).map(|_| spawn_call(&limiter)).collect();
        assert_eq!(with_turn(&calls).await, [0, 1, 2]);
        limiter.resize(1);
        drop((calls.remove(0).await, calls.remove(0).await));
        assert_eq!(with_turn(&calls).await, [0], "only as many as the limit allows");
        drop(calls.remove(0).await);
        assert_eq!(with_turn(&calls).await, [0]);
        limiter.resize(2);
        assert_eq!(with_turn(&calls).await, [0, 1]);
    }
}
