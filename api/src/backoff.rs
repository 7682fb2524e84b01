//! Exponential back-off.

use std::time::Duration;

/// A delay that doubles up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The first delay.
    pub first: Duration,
    /// The longest delay.
    pub max: Duration,
}

impl Backoff {
    /// Creates a back-off from its first and longest delay.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// Returns delay number `index`, counting from zero. It stops doubling at number 16.
    pub fn nth(self, index: u32) -> Duration {
        self.first.saturating_mul(1 << index.min(16)).min(self.max)
    }

    /// Returns the delay that follows `previous`. The first delay follows zero.
    pub fn after(self, previous: Duration) -> Duration {
        previous.saturating_mul(2).max(self.first).min(self.max)
    }
}
