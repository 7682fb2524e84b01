//! Decides whether a function is failing, based on the outcomes of its calls.
//!
//! A rarely called function is judged by its consecutive failures or successes. A busy function is judged by its
//! failure rate. If neither gives a clear result, the status stays as it was.

use std::time::Duration;

use crate::time::Moment;

/// The number of consecutive failures or successes that change a function's health status.
const MIN_RUN_LENGTH: u64 = 3;

/// A streak of failures or successes counts only if the opposite outcome has not occurred for this long. Every gateway
/// reports within this time, so a streak at one gateway cannot outweigh the calls at other gateways.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(3);

/// After this long without a failure, a single successful call marks the function as healthy again.
const RECOVERY_TIME: Duration = Duration::from_secs(30);

/// The minimum number of calls needed to compute a meaningful failure rate.
const MIN_SAMPLE_SIZE: u64 = 10;

/// The recent outcomes of calls to one version of a function.
#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    is_failing: bool,
    last_success: Option<Moment>,
    last_failure: Option<Moment>,
    successes_in_a_row: u64,
    failures_in_a_row: u64,
    /// The failures since the function last recovered.
    failures: u64,
    sample: Option<Sample>,
}

/// Counts the calls since the failure rate was last evaluated.
#[derive(Clone, Copy, Debug)]
struct Sample {
    started: Moment,
    calls: u64,
    failed: u64,
}

impl Health {
    /// Returns whether the function was failing at the last evaluation.
    pub(super) const fn is_failing(&self) -> bool {
        self.is_failing
    }

    /// Whether the last call failed.
    pub(super) const fn last_call_failed(&self) -> bool {
        self.failures_in_a_row > 0
    }

    /// Whether the last call succeeded.
    pub(super) const fn last_call_succeeded(&self) -> bool {
        self.successes_in_a_row > 0
    }

    /// Records `count` successful calls.
    pub(super) fn succeeded(&mut self, count: u64, now: Moment) {
        if count > 0 {
            self.last_success = Some(now);
            self.successes_in_a_row = self.successes_in_a_row.saturating_add(count);
            self.failures_in_a_row = 0;
            self.add_to_sample(count, 0, now);
        }
    }

    /// Records `count` failed calls.
    pub(super) fn failed(&mut self, count: u64, now: Moment) {
        if count > 0 {
            self.last_failure = Some(now);
            self.failures_in_a_row = self.failures_in_a_row.saturating_add(count);
            self.failures = self.failures.saturating_add(count);
            self.successes_in_a_row = 0;
            self.add_to_sample(count, count, now);
        }
    }

    /// Records that calls succeeded at some time before `now`. Otherwise a single failure would look like the
    /// function's only call, and would mark the function as failing.
    pub(super) fn succeeded_earlier(&mut self, now: Moment) {
        self.last_success.get_or_insert(now);
    }

    fn add_to_sample(&mut self, calls: u64, failed: u64, now: Moment) {
        let sample = self.sample.get_or_insert(Sample {
            started: now,
            calls: 0,
            failed: 0,
        });
        sample.calls = sample.calls.saturating_add(calls);
        sample.failed = sample.failed.saturating_add(failed);
    }

    /// Re-evaluates whether the function is failing. Calls are sampled even while none fails, because a sample that
    /// always started with a failure would overstate the failure rate.
    pub(super) fn evaluate(&mut self, now: Moment) {
        let is_complete =
            |sample: &mut Sample| sample.calls >= MIN_SAMPLE_SIZE && now.since(sample.started) >= SETTLE_TIME;
        if self.failures > 0 && self.only_succeeds(now) {
            (self.is_failing, self.failures, self.sample) = (false, 0, None);
        } else if self.only_fails(now) {
            (self.is_failing, self.sample) = (true, None);
        } else if let Some(Sample { calls, failed, .. }) = self.sample.take_if(is_complete) {
            self.is_failing = if self.is_failing {
                failed > calls / 4
            } else {
                failed >= calls.div_ceil(2)
            };
        }
    }

    fn only_succeeds(&self, now: Moment) -> bool {
        let is_run = self.successes_in_a_row >= self.failures.min(MIN_RUN_LENGTH);
        let needed = if is_run { SETTLE_TIME } else { RECOVERY_TIME };
        self.last_call_succeeded() && self.last_failure.is_none_or(|at| now.since(at) >= needed)
    }

    fn only_fails(&self, now: Moment) -> bool {
        match self.last_success {
            None => self.last_call_failed(),
            Some(at) => self.failures_in_a_row >= MIN_RUN_LENGTH && now.since(at) >= SETTLE_TIME,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::moment;

    /// A function whose health is evaluated after every report.
    #[derive(Default)]
    struct Watched {
        health: Health,
        ms: u64,
    }

    impl Watched {
        /// Advances the time by `ms`, records the successes and then the failures, and returns whether the function is
        /// failing.
        fn after(&mut self, ms: u64, succeeded: u64, failed: u64) -> bool {
            self.ms += ms;
            let now = moment(self.ms);
            self.health.evaluate(now);
            self.health.succeeded(succeeded, now);
            self.health.failed(failed, now);
            self.health.evaluate(now);
            self.health.is_failing()
        }
    }

    fn any_history() -> impl Strategy<Value = Vec<(u64, u64, u64)>> {
        prop::collection::vec((0..20_000_u64, 0..30_u64, 0..30_u64), 0..30)
    }

    fn with_history(history: Vec<(u64, u64, u64)>) -> Watched {
        let mut function = Watched::default();
        for (ms, succeeded, failed) in history {
            function.after(ms, succeeded, failed);
        }
        function
    }

    #[test]
    fn function_is_failing_if_its_first_call_fails() {
        let mut function = Watched::default();
        assert!(!function.after(1000, 0, 0));
        assert!(function.after(0, 0, 1));
        assert!(function.after(86_400_000, 0, 0), "time alone fixes nothing");
        assert!(!function.after(0, 1, 0));
    }

    #[test]
    fn single_success_clears_the_failing_status_only_after_a_delay() {
        let mut function = Watched::default();
        function.after(0, 0, 20);
        assert!(function.after(5000, 1, 0));
        assert!(!function.after(25_000, 0, 0));
    }

    proptest! {
        #[test]
        fn isolated_failures_never_mark_a_function_as_failing(
            rounds in prop::collection::vec((0..100_000_u64, 5..1000_u64, 0..100_000_u64), 1..50),
        ) {
            let mut function = Watched::default();
            for (pause, succeeded, later) in rounds {
                prop_assert!(!function.after(pause, succeeded, 0));
                prop_assert!(!function.after(later, 0, 1));
            }
        }

        #[test]
        fn three_consecutive_failures_mark_a_function_as_failing(history in any_history(), pause in 0..100_000_u64) {
            let mut function = with_history(history);
            (0..MIN_RUN_LENGTH).for_each(|_| _ = function.after(pause, 0, 1));
            prop_assert!(function.after(3000, 0, 0));
        }

        #[test]
        fn three_consecutive_successes_mark_a_function_as_healthy(history in any_history(), pause in 0..100_000_u64) {
            let mut function = with_history(history);
            (0..MIN_RUN_LENGTH).for_each(|_| _ = function.after(pause, 1, 0));
            prop_assert!(!function.after(3000, 0, 0));
        }

        /// One gateway reports only successes, and another only failures.
        #[test]
        fn constant_failure_rate_gives_a_stable_health_status(percent in 1..100_u64, was_failing in any::<bool>()) {
            let mut function = Watched::default();
            function.after(0, u64::from(!was_failing), u64::from(was_failing));
            let verdicts: Vec<bool> = (0..60)
                .map(|_| {
                    function.after(1000, 100 - percent, 0);
                    function.after(0, 0, percent)
                })
                .collect();
            let expected = match percent {
                ..20 => Some(false),
                33..42 => Some(was_failing),
                58.. => Some(true),
                _ => None,
            };
            if let Some(expected) = expected {
                prop_assert!(verdicts[10..].iter().all(|verdict| *verdict == expected), "{verdicts:?}");
            }
        }
    }
}
