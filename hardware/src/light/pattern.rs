//! Repeating blink patterns.

use std::time::Duration;

use api::nodes::light::LightSignal;

/// Alternating on and off durations in milliseconds, starting with on. The length must be even.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pattern(pub(super) &'static [u16]);

impl Pattern {
    /// Returns the pattern for `signal`.
    pub(super) const fn of(signal: LightSignal) -> Self {
        Self(signal.look().rhythm_ms)
    }

    /// Returns the length of one cycle.
    pub(super) fn period_ms(self) -> u64 {
        self.0.iter().map(|run| u64::from(*run)).sum()
    }

    /// Returns whether the light is on at `time_ms`, and the milliseconds until it changes.
    pub(super) fn at(self, time_ms: u64) -> (bool, u64) {
        let mut left = time_ms % self.period_ms();
        for (n, run) in self.0.iter().enumerate() {
            let run = u64::from(*run);
            if left < run {
                return (n % 2 == 0, run - left);
            }
            left -= run;
        }
        (false, 1)
    }
}

/// Converts `time` to whole milliseconds.
pub(super) fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_alternates_and_repeats() {
        let pattern = Pattern(&[100, 200, 300, 400]);
        let states = [0, 99, 100, 299, 300, 599, 600, 999, 1000, 1100].map(|time| pattern.at(time));
        assert_eq!(
            states,
            [
                (true, 100),
                (true, 1),
                (false, 200),
                (false, 1),
                (true, 300),
                (true, 1),
                (false, 400),
                (false, 1),
                (true, 100),
                (false, 200)
            ]
        );
    }
}
