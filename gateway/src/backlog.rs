//! Refuses a call early if its function is unlikely to start within the time limit.
//!
//! Namespaces take turns to start functions, so each has its own [`Backlog`], and is judged by its own recent pace.

use std::{
    collections::{HashMap, VecDeque},
    sync::Mutex,
    time::Duration,
};

use api::FunctionName;
use tokio::time::Instant;

/// The number of functions that may always wait. It covers a whole class, and any slow image pulls.
const FLOOR: usize = 32;

/// The namespaces that are waiting share [`FLOOR`], but each gets at least this much.
const MIN_SHARE: usize = 4;

/// The period over which the pace is measured. A backlog must last this long before it refuses calls, so neither a burst
/// nor an election does.
const WINDOW: Duration = Duration::from_secs(15);

/// The functions of one namespace that are waiting to start. Pure.
#[derive(Debug, Default)]
struct Backlog {
    /// The number of waiting calls, by function.
    waiting: HashMap<String, usize>,
    /// When functions started, oldest first.
    starts: VecDeque<Instant>,
    /// When the backlog reached its `floor`, unless it has since dropped to half of that.
    long_since: Option<Instant>,
    /// Its share of [`FLOOR`] at the last call.
    floor: usize,
}

impl Backlog {
    /// Adds a call that can wait for `limit`, or returns `false` if it should be refused.
    fn join(&mut self, function: &str, limit: Duration, namespaces: usize, now: Instant) -> bool {
        self.floor = (FLOOR / namespaces.max(1)).max(MIN_SHARE);
        self.starts
            .drain(..self.starts.partition_point(|at| now - *at > WINDOW));
        if self.waiting.len() >= self.floor && !self.waiting.contains_key(function) {
            let is_measured = now - *self.long_since.get_or_insert(now) >= WINDOW;
            // A quarter of the limit is kept in reserve, because the pace varies.
            let expected_starts =
                self.starts.len() as u128 * (limit * 3 / 4).as_millis() / WINDOW.as_millis();
            if is_measured && self.waiting.len() as u128 >= expected_starts {
                return false;
            }
        }
        *self.waiting.entry(function.to_owned()).or_default() += 1;
        true
    }

    /// Removes a call. `started` is when its function started, if it did.
    fn leave(&mut self, function: &str, started: Option<Instant>) {
        if let Some(calls @ 2..) = self.waiting.get_mut(function) {
            *calls -= 1;
            return;
        }
        self.waiting.remove(function);
        self.starts.extend(started);
        if self.waiting.len() <= self.floor / 2 {
            self.long_since = None;
        }
    }
}

/// The backlogs of the namespaces that have waiting calls.
#[derive(Debug, Default)]
pub(crate) struct Backlogs(Mutex<HashMap<String, Backlog>>);

impl Backlogs {
    /// Adds a call that can wait for `limit`, or returns `None` if it should be refused.
    pub(crate) fn join<'a>(&'a self, function: &'a FunctionName, limit: Duration) -> Option<Waiter<'a>> {
        let mut all = self.0.lock().expect("no panic while held");
        let namespaces = all.len();
        let backlog = all.entry(function.namespace().to_owned()).or_default();
        backlog
            .join(function.name(), limit, namespaces, Instant::now())
            .then(|| Waiter {
                backlogs: self,
                function,
                has_started: false,
            })
    }
}

/// Keeps a call in its backlog until it is dropped.
pub(crate) struct Waiter<'a> {
    backlogs: &'a Backlogs,
    function: &'a FunctionName,
    has_started: bool,
}

impl Waiter<'_> {
    /// Records that the function has started.
    pub(crate) fn finish(mut self) {
        self.has_started = true;
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut all = self.backlogs.0.lock().expect("no panic while held");
        if let Some(backlog) = all.get_mut(self.function.namespace()) {
            backlog.leave(self.function.name(), self.has_started.then(Instant::now));
            if backlog.waiting.is_empty() {
                all.remove(self.function.namespace());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    /// Runs for five minutes, given the new functions and the starts in each second. Returns the number of refusals
    /// and the longest wait.
    fn simulate(calls: fn(u64) -> usize, starts: fn(u64) -> usize) -> (usize, Duration) {
        let (mut backlog, mut queue, began) = (Backlog::default(), VecDeque::new(), Instant::now());
        let (mut refusals, mut longest) = (0, Duration::ZERO);
        for second in 0..300 {
            let now = began + Duration::from_secs(second);
            for function in (0..calls(second)).map(|call| format!("{second}-{call}")) {
                match backlog.join(&function, LIMIT, 1, now) {
                    true => queue.push_back((function, now)),
                    false => refusals += 1,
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
    fn lasting_overload_refuses_only_the_excess_and_serves_the_rest_in_time() {
        let (refusals, longest) = simulate(|_| 20, |_| 5);
        assert!((4000..4500).contains(&refusals), "{refusals}");
        assert!(longest < LIMIT, "{longest:?}");
    }

    #[test]
    fn slow_pulls_bursts_and_elections_cause_no_refusals() {
        let pulls = simulate(|second| usize::from(second < 30), |_| 0);
        let bursts = simulate(|second| if second % 100 == 0 { 200 } else { 0 }, |_| 5);
        let elections = simulate(|_| 20, |second| if second % 100 < 10 { 0 } else { 25 });
        assert_eq!([pulls.0, bursts.0, elections.0], [0; 3]);
    }

    #[test]
    fn a_short_backlog_is_refused_if_many_namespaces_are_waiting() {
        for (namespaces, is_admitted) in [(1, true), (30, false)] {
            let (mut backlog, now) = (Backlog::default(), Instant::now());
            for function in ["a", "b", "c", "d", "e"] {
                assert!(backlog.join(function, LIMIT, namespaces, now));
            }
            assert_eq!(backlog.join("f", LIMIT, namespaces, now + WINDOW), is_admitted);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_backlog_refuses_only_further_functions_of_its_own_namespace() {
        let name = |name: &str| name.parse::<FunctionName>().unwrap();
        let backlogs = Backlogs::default();
        let functions: Vec<_> = (0..40).map(|number| name(&format!("f{number}.ada"))).collect();
        let waiters: Vec<_> = functions
            .iter()
            .map(|function| backlogs.join(function, LIMIT))
            .collect();
        tokio::time::sleep(WINDOW).await;
        let admits = |function| backlogs.join(&name(function), LIMIT).is_some();
        assert_eq!(["new.ada", "f0.ada", "new.ben"].map(admits), [false, true, true]);
        drop(waiters);
        assert!(backlogs.0.lock().unwrap().is_empty());
    }
}
