//! Time as a value. This crate never reads a clock, so callers pass the time in.

use std::{hash::Hash, time::Duration};

use api::Timestamp;

/// The earliest plausible time. An earlier time means that the clock was never set, because a Pi has no battery-backed
/// clock.
pub(crate) const CLOCK_IS_SET_FROM: Timestamp = Timestamp::from_millis(1_735_689_600_000);

/// Whether `wait` has passed since `then`. This is also true if `now` is at least `wait` before `then`, so that setting
/// the clock back cannot delay anything for months.
pub(crate) fn has_passed(then: Timestamp, wait: Duration, now: Timestamp) -> bool {
    now.since(then).max(then.since(now)) >= wait
}

/// A point on the caller's monotonic clock, measured from an arbitrary start. Moments can be compared only within one
/// process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Moment(Duration);

impl Moment {
    /// Creates the moment that is `elapsed` after the arbitrary start.
    pub const fn new(elapsed: Duration) -> Self {
        Self(elapsed)
    }

    /// Returns the time from `earlier` to this moment, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns the moment that is `wait` after this one.
    pub const fn after(self, wait: Duration) -> Self {
        Self(self.0.saturating_add(wait))
    }
}
