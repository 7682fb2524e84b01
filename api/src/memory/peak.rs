//! The most memory that a replica of one version has recently used.

use std::{collections::VecDeque, time::Duration};

use super::tuning::{PEAK_STEP, PEAK_WINDOW};
use crate::Memory;

/// What the next call may need: a maximum that rises at once, and falls only while the function is being called.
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
        self.current = self.current.max(round(used));
    }
}

/// What a reservation keeps between calls: the maximum of the last measurements, with or without calls.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecentPeak {
    /// Each measurement that no later one has reached, with its time. The largest comes first.
    steps: VecDeque<(Duration, Memory)>,
    since: Option<Duration>,
    has_full_window: bool,
}

impl RecentPeak {
    /// Returns the peak, or `None` until the measurements cover a whole window.
    pub fn get(&self) -> Option<Memory> {
        self.steps
            .front()
            .filter(|_| self.has_full_window)
            .map(|(_, used)| *used)
    }

    /// Records a measurement, and forgets those that are older than `window`.
    pub fn record(&mut self, used: Memory, window: Duration, now: Duration) {
        let used = round(used);
        self.has_full_window = now >= *self.since.get_or_insert(now) + window;
        self.steps
            .retain(|(at, earlier)| *earlier > used && now < *at + window);
        self.steps.push_back((now, used));
    }
}

fn round(used: Memory) -> Memory {
    let rounded = used.bytes().checked_next_multiple_of(PEAK_STEP.bytes());
    rounded.map_or(used, Memory::from_bytes)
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

    #[test]
    fn recent_peak_is_the_maximum_of_its_window() {
        let mut peak = RecentPeak::default();
        let mut record = |mib, seconds| {
            peak.record(Memory::from_mib(mib), PEAK_WINDOW, Duration::from_secs(seconds));
            peak.get().map(|peak| peak.bytes() >> 20)
        };
        assert_eq!(record(10, 0), None);
        assert_eq!(record(338, 100), None);
        assert_eq!(record(78, 300), Some(340));
        assert_eq!(record(10, 400), Some(80));
        assert_eq!(record(10, 600), Some(12));
    }
}
