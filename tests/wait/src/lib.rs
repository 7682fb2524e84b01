//! Helpers for tests that must poll for a condition.
//!
//! A check returns `true`, `Some` or `Ok` when the wait is over. Prefer a `Result`, because a timeout reports the last
//! error. A check that finds a real failure should panic instead of returning "not yet".
//!
//! The time limit only stops a test that hangs. It is not an assertion about speed.

mod port;

use std::{fmt::Debug, time::Duration};

use tokio::time::Instant;

pub use port::free_port;

/// The default time limit. It is generous, because tests share a busy machine.
pub const LIMIT: Duration = Duration::from_secs(120);

/// The result of one check.
pub trait Check {
    /// The value that the wait returns once the condition is met.
    type Value;

    /// Returns the value if the condition is met.
    ///
    /// # Errors
    /// If the condition is not met yet. The text describes the current status, and can be empty.
    fn ready(self) -> Result<Self::Value, String>;
}

impl Check for bool {
    type Value = ();

    fn ready(self) -> Result<(), String> {
        self.then_some(()).ready()
    }
}

impl<T> Check for Option<T> {
    type Value = T;

    fn ready(self) -> Result<T, String> {
        self.ok_or_else(String::new)
    }
}

impl<T, E: Debug> Check for Result<T, E> {
    type Value = T;

    fn ready(self) -> Result<T, String> {
        self.map_err(|status| format!("; last status: {status:?}"))
    }
}

/// Polls `check` until it succeeds, and returns its value.
///
/// # Panics
/// After [`LIMIT`].
#[track_caller]
pub fn until<C: Check>(what: &str, check: impl FnMut() -> C) -> C::Value {
    Wait::up_to(LIMIT).until(what, check)
}

/// Like [`until`], but sleeps on tokio's clock, which may be paused.
pub async fn until_async<C: Check>(what: &str, check: impl AsyncFnMut() -> C) -> C::Value {
    Wait::up_to(LIMIT).until_async(what, check).await
}

/// Polls for a condition with a custom time limit.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    limit: Duration,
    max_pause: Duration,
}

impl Wait {
    /// Sets the time limit.
    pub const fn up_to(limit: Duration) -> Self {
        Self {
            limit,
            max_pause: Duration::from_millis(200),
        }
    }

    /// Sets the maximum pause between checks. Use a short pause to catch a brief state, or a long pause if the check is
    /// expensive.
    #[must_use]
    pub const fn every(self, max_pause: Duration) -> Self {
        Self { max_pause, ..self }
    }

    /// See [`until`].
    #[track_caller]
    pub fn until<C: Check>(self, what: &str, check: impl FnMut() -> C) -> C::Value {
        self.until_or_explain(what, check, String::new)
    }

    /// Like [`Self::until`], but a timeout also prints the result of `explain`, such as the end of a log.
    #[track_caller]
    pub fn until_or_explain<C: Check>(
        self,
        what: &str,
        mut check: impl FnMut() -> C,
        explain: impl FnOnce() -> String,
    ) -> C::Value {
        let started = std::time::Instant::now();
        loop {
            let status = match check().ready() {
                Ok(value) => return value,
                Err(status) => status,
            };
            match self.pause(started.elapsed()) {
                Some(pause) => std::thread::sleep(pause),
                None => self.fail(what, &status, &explain()),
            }
        }
    }

    /// See [`until_async`].
    pub async fn until_async<C: Check>(self, what: &str, mut check: impl AsyncFnMut() -> C) -> C::Value {
        let started = Instant::now();
        loop {
            let status = match check().await.ready() {
                Ok(value) => return value,
                Err(status) => status,
            };
            match self.pause(started.elapsed()) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => self.fail(what, &status, ""),
            }
        }
    }

    /// Returns the pause before the next check, or `None` if the time is up. Pauses get longer the longer the test has
    /// waited, because checks take CPU time from the programs that the test is waiting for.
    fn pause(self, waited: Duration) -> Option<Duration> {
        (waited < self.limit).then(|| (waited / 10).clamp(self.max_pause / 10, self.max_pause))
    }

    #[track_caller]
    fn fail(self, what: &str, status: &str, explanation: &str) -> ! {
        panic!(
            "timed out after {:?} waiting for {what}{status}\n{explanation}",
            self.limit
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn until_returns_the_first_successful_result() {
        let mut results = [None, None, Some(3), Some(4)].into_iter();
        assert_eq!(until("a number", || results.next().unwrap()), 3);
    }

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "timed out after 120s waiting for a leader; last status: \"electing\"")]
    async fn a_timeout_reports_the_last_status() {
        until_async("a leader", async || Err::<(), _>("electing")).await;
    }
}
