//! The most memory that a replica of one version has recently used.

use std::time::Duration;

use super::tuning::{PEAK_STEP, PEAK_WINDOW};
use crate::Memory;

/// A maximum that rises at once, and falls only while the function is being called. It therefore stays the same on a
/// quiet bramble.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Peak {
    current: Memory,
    previous: Memory,
    /// When the first call of the current window was seen.
    since: Option<Duration>,
}

impl Peak {
    /// Returns the peak.
    pub fn get(&self) -> Memory {
        self.current.max(self.previous)
    }

    /// Records a measurement. `has_worked` is whether the replica has had a call since the last one.
    pub fn record(&mut self, used: Memory, has_worked: bool, now: Duration) {
        if has_worked && now >= *self.since.get_or_insert(now) + PEAK_WINDOW {
            (self.previous, self.since) = (std::mem::take(&mut self.current), Some(now));
        }
        let rounded = used.bytes().checked_next_multiple_of(PEAK_STEP.bytes());
        self.current = self.current.max(rounded.map_or(used, Memory::from_bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peak_falls_only_after_a_whole_window_of_smaller_calls() {
        let mut peak = Peak::default();
        let mut record = |mib, has_worked, seconds| {
            peak.record(Memory::from_mib(mib), has_worked, Duration::from_secs(seconds));
            peak.get().bytes() >> 20
        };
        assert_eq!(record(78, true, 0), 80);
        assert_eq!(record(10, false, 9000), 80);
        assert_eq!(record(10, true, 9001), 80);
        assert_eq!(record(10, true, 9300), 80);
        assert_eq!(record(10, true, 9301), 12);
        assert_eq!(record(90, false, 9302), 92);
    }
}
