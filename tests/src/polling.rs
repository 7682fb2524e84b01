//! Waiting for a condition that can only be polled.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

/// The time limit of one wait.
#[derive(Debug)]
pub struct Deadline {
    started: Instant,
    limit: Duration,
}

impl Deadline {
    /// Starts a wait that may take up to `limit`.
    pub fn after(limit: Duration) -> Self {
        Self {
            started: Instant::now(),
            limit,
        }
    }

    /// Returns whether the time is up.
    pub fn has_passed(&self) -> bool {
        self.started.elapsed() >= self.limit
    }

    /// Sleeps until the next poll. The interval grows with the wait, because polls take CPU time from the programs that
    /// the test is waiting for.
    pub fn pause(&self) {
        let interval = self.started.elapsed() / 10;
        sleep(interval.clamp(Duration::from_millis(30), Duration::from_millis(200)));
    }
}
