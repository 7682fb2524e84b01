//! Throttles function starts, and refuses a call early if it is unlikely to be served in time.
//!
//! Namespaces take turns to start functions, so each has its own [`Backlog`] and its own measured start rate. Nested
//! calls never join one.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName,
    memory::tuning::{BACKLOG_FLOOR, BACKLOG_WINDOW, CONCURRENT_LOADS, PLACEMENT_BURST, PLACEMENTS_IN_FLOOD},
};
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep},
};

/// A namespace's permits for requesting replicas from the leader.
#[derive(Debug)]
struct StartPermits(Arc<Semaphore>);

impl Default for StartPermits {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(PLACEMENT_BURST)))
    }
}

/// A function that is waiting to start.
#[derive(Debug)]
struct Waiting {
    calls: usize,
    /// The function's position in the order of arrival.
    sequence: u64,
}

/// The functions of one namespace that are waiting to start.
#[derive(Debug, Default)]
struct Backlog {
    waiting: HashMap<String, Waiting>,
    arrivals: u64,
    /// The number of functions that have started since the backlog began.
    started: u64,
    permits: StartPermits,
    /// The times of recent function starts, oldest first.
    starts: VecDeque<Instant>,
    /// When the number of waiting functions reached `floor`. Reset once the number drops to half of `floor`.
    congested_since: Option<Instant>,
    /// The number of functions that can wait before any call is refused. It is this namespace's share of [`BACKLOG_FLOOR`],
    /// recomputed for each call.
    floor: usize,
}

impl Backlog {
    /// Adds a call that can wait for `limit`, or returns `false` if it should be refused.
    fn join(&mut self, function: &str, limit: Duration, namespaces: usize, now: Instant) -> bool {
        self.floor = (BACKLOG_FLOOR / namespaces.max(1)).max(CONCURRENT_LOADS);
        self.starts
            .drain(..self.starts.partition_point(|at| now - *at > BACKLOG_WINDOW));
        if self.waiting.len() >= self.floor && !self.waiting.contains_key(function) {
            let is_measured = now - *self.congested_since.get_or_insert(now) >= BACKLOG_WINDOW;
            // Count on only three quarters of the call's time limit, because the start rate varies.
            let expected_starts =
                self.starts.len() as u128 * (limit * 3 / 4).as_millis() / BACKLOG_WINDOW.as_millis();
            if is_measured && self.waiting.len() as u128 >= expected_starts {
                return false;
            }
        }
        self.arrivals += 1;
        let new = Waiting {
            calls: 0,
            sequence: self.arrivals,
        };
        self.waiting.entry(function.to_owned()).or_insert(new).calls += 1;
        true
    }

    /// Returns the number of functions that have waited longer than `function`.
    fn ahead_of(&self, function: &str) -> usize {
        let own = self.waiting[function].sequence;
        self.waiting.values().filter(|other| other.sequence < own).count()
    }

    /// Removes a call from the backlog. `started` is the time when the function started, or `None` if it has not
    /// started.
    fn leave(&mut self, function: &str, started: Option<Instant>) {
        if let Some(Waiting {
            calls: calls @ 2.., ..
        }) = self.waiting.get_mut(function)
        {
            *calls -= 1;
            return;
        }
        self.waiting.remove(function);
        self.starts.extend(started);
        self.started += u64::from(started.is_some());
        if self.waiting.len() <= self.floor / 2 {
            self.congested_since = None;
        }
    }
}

/// The backlogs of the namespaces that have waiting calls.
#[derive(Debug, Default)]
pub(crate) struct Backlogs(Mutex<HashMap<String, Backlog>>);

impl Backlogs {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, Backlog>> {
        self.0.lock()
    }

    /// Adds a call that can wait for `limit`, or returns `None` if it should be refused.
    pub(crate) fn join<'a>(&'a self, function: &'a FunctionName, limit: Duration) -> Option<Waiter<'a>> {
        let mut backlogs = self.lock();
        let namespaces = backlogs.len();
        let backlog = backlogs.entry(function.namespace().to_owned()).or_default();
        backlog
            .join(function.name(), limit, namespaces, Instant::now())
            .then(|| Waiter {
                backlogs: self,
                function,
                limit,
                has_started: false,
            })
    }
}

/// A guard for a waiting call. Dropping the guard removes the call from its namespace's backlog.
pub(crate) struct Waiter<'a> {
    backlogs: &'a Backlogs,
    function: &'a FunctionName,
    limit: Duration,
    has_started: bool,
}

impl Waiter<'_> {
    /// Waits for the call's turn to ask the leader for a replica.
    pub(crate) async fn turn(&self) -> OwnedSemaphorePermit {
        let (semaphore, concurrency) = {
            let backlogs = self.backlogs.lock();
            let waiting: usize = backlogs.values().map(|backlog| backlog.waiting.len()).sum();
            let concurrency = if waiting > PLACEMENT_BURST {
                PLACEMENTS_IN_FLOOD.div_ceil(backlogs.len())
            } else {
                PLACEMENT_BURST
            };
            (backlogs[self.function.namespace()].permits.0.clone(), concurrency)
        };
        let permits = u32::try_from(PLACEMENT_BURST / concurrency).expect("the constant is small");
        semaphore
            .acquire_many_owned(permits)
            .await
            .expect("the semaphore is never closed")
    }

    /// Returns `true` if the functions ahead in the backlog are starting too slowly for this call to be served in time.
    /// Checks at 25%, 50% and 75% of the call's time limit. This catches a sudden flood of calls, which the backlog
    /// admits before it knows the start rate.
    pub(crate) async fn falls_behind(&self) -> bool {
        let namespace = self.function.namespace();
        let mut before = self.backlogs.lock()[namespace].started;
        let mut best_quarter = 0;
        for quarters in 1..4 {
            sleep(self.limit / 4).await;
            let backlog = &self.backlogs.lock()[namespace];
            best_quarter =
                best_quarter.max(backlog.started - std::mem::replace(&mut before, backlog.started));
            // A short stall, such as an election or an image pull, does not reflect the start rate.
            let is_measured = best_quarter > 0 || self.limit / 4 * quarters > BACKLOG_WINDOW;
            let ahead = backlog.ahead_of(self.function.name());
            if is_measured && ahead >= BACKLOG_FLOOR && ahead as u64 > best_quarter * u64::from(4 - quarters)
            {
                return true;
            }
        }
        false
    }

    /// Records that the function has started.
    pub(crate) fn finish(mut self) {
        self.has_started = true;
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut backlogs = self.backlogs.lock();
        if let Some(backlog) = backlogs.get_mut(self.function.namespace()) {
            backlog.leave(self.function.name(), self.has_started.then(Instant::now));
            if backlog.waiting.is_empty() {
                backlogs.remove(self.function.namespace());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    /// Simulates five minutes of load. For each second, `calls` gives the number of newly called functions and `starts`
    /// the number that start. Returns the number of refused calls and the longest wait.
    fn simulate(calls: fn(u64) -> usize, starts: fn(u64) -> usize) -> (usize, Duration) {
        let (mut backlog, mut queue, started) = (Backlog::default(), VecDeque::new(), Instant::now());
        let (mut refusals, mut longest) = (0, Duration::ZERO);
        for second in 0..300 {
            let now = started + Duration::from_secs(second);
            for function in (0..calls(second)).map(|call| format!("{second}-{call}")) {
                if backlog.join(&function, LIMIT, 1, now) {
                    queue.push_back((function, now))
                } else {
                    refusals += 1;
                }
            }
            for (function, since) in queue.drain(..starts(second).min(queue.len())) {
                backlog.leave(&function, Some(now));
                longest = longest.max(now - since);
            }
        }
        (refusals, longest)
    }

    #[test]
    fn sustained_overload_refuses_only_excess_calls() {
        let (refusals, longest) = simulate(|_| 20, |_| 5);
        assert!((4000..4500).contains(&refusals), "{refusals}");
        assert!(longest < LIMIT, "{longest:?}");
    }

    #[test]
    fn calls_are_not_refused_during_a_small_or_brief_backlog() {
        let pulls = simulate(|second| usize::from(second < 30), |_| 0);
        let bursts = simulate(|second| if second % 100 == 0 { 200 } else { 0 }, |_| 5);
        let elections = simulate(|_| 20, |second| if second % 100 < 10 { 0 } else { 25 });
        assert_eq!([pulls.0, bursts.0, elections.0], [0; 3]);
    }

    #[test]
    fn backlog_limit_shrinks_when_many_namespaces_are_waiting() {
        for (namespaces, is_admitted) in [(1, true), (30, false)] {
            let (mut backlog, now) = (Backlog::default(), Instant::now());
            for function in ["a", "b", "c", "d", "e"] {
                assert!(backlog.join(function, LIMIT, namespaces, now));
            }
            assert_eq!(
                backlog.join("f", LIMIT, namespaces, now + BACKLOG_WINDOW),
                is_admitted
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_call_is_refused_only_if_functions_keep_starting_slowly() {
        for (stall_s, start_ms, is_refused) in [(0, 1000, true), (0, 400, false), (20, 100, false)] {
            let backlogs = Backlogs::default();
            let functions: Vec<FunctionName> = (0..100)
                .map(|number| format!("f{number}").parse().unwrap())
                .collect();
            let mut waiters: Vec<_> = functions
                .iter()
                .filter_map(|function| backlogs.join(function, LIMIT))
                .collect();
            let last = waiters.pop().unwrap();
            let starts = async {
                sleep(Duration::from_secs(stall_s)).await;
                for waiter in waiters {
                    sleep(Duration::from_millis(start_ms)).await;
                    waiter.finish();
                }
            };
            assert_eq!(tokio::join!(last.falls_behind(), starts).0, is_refused);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn full_backlog_refuses_only_new_functions_in_its_namespace() {
        let name = |name: &str| name.parse::<FunctionName>().unwrap();
        let backlogs = Backlogs::default();
        let functions: Vec<_> = (0..40).map(|number| name(&format!("f{number}.ada"))).collect();
        let waiters: Vec<_> = functions
            .iter()
            .map(|function| backlogs.join(function, LIMIT))
            .collect();
        sleep(BACKLOG_WINDOW).await;
        let admits = |function| backlogs.join(&name(function), LIMIT).is_some();
        assert_eq!(["new.ada", "f0.ada", "new.ben"].map(admits), [false, true, true]);
        drop(waiters);
        assert!(backlogs.0.lock().is_empty());
    }
}
