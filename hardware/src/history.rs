//! Remembers past hardware problems, because the sensors report only the current state.

use std::time::Duration;

use api::nodes::sensors::Sensors;

use crate::sensors::{Power, Throttled};

/// Records when a machine's voltage dipped and when its CPU was throttled.
///
/// The kernel reports a dip for only two seconds, so the caller must record a reading every second.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Undervoltage events.
    pub low_power: Event,
    /// CPU throttling caused by low voltage or heat.
    pub throttling: Event,
}

/// A transient condition that is still reported after it has cleared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// When the condition was last observed.
    last: Option<Duration>,
    /// Whether the condition occurred before the first reading.
    before: bool,
    /// The firmware's sticky bit at the last reading, or `None` before the first reading.
    sticky_bit: Option<bool>,
}

impl History {
    /// Rebuilds the history of voltage dips from a node's report. Also returns the current time, measured from the same
    /// origin as the history's times.
    pub(crate) fn resume(sensors: &Sensors) -> (Self, Duration) {
        let low_power = Event {
            last: sensors.under_voltage_ago_s.map(|_| Duration::ZERO),
            before: sensors.under_voltage_before,
            sticky_bit: None,
        };
        let history = Self {
            low_power,
            ..Self::default()
        };
        (
            history,
            Duration::from_secs(sensors.under_voltage_ago_s.unwrap_or(0)),
        )
    }

    /// Records a reading. `now` is a monotonic time, and must have the same origin in every call.
    pub fn record(&mut self, power: Power, now: Duration) {
        let firmware = |flag: fn(Throttled) -> bool| power.throttled.is_some_and(flag);
        self.low_power
            .record(power.is_low(), firmware(Throttled::was_under_voltage), now);
        self.throttling
            .record(firmware(Throttled::slowed), firmware(Throttled::was_slowed), now);
    }
}

impl Event {
    fn record(&mut self, is_active: bool, has_occurred: bool, now: Duration) {
        match self.sticky_bit.replace(has_occurred) {
            _ if is_active => self.last = Some(now),
            // The condition occurred and cleared between two readings.
            Some(false) if has_occurred => self.last = Some(now),
            None if has_occurred => self.before = true,
            _ => {}
        }
    }

    /// Returns how long ago the condition was last observed.
    pub fn ago(&self, now: Duration) -> Option<Duration> {
        self.last.map(|last| now.saturating_sub(last))
    }

    /// Returns whether the condition occurred between boot and the first reading, but not since.
    pub fn only_before(&self) -> bool {
        self.before && self.last.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    const MINUTE: Duration = Duration::from_secs(60);

    fn reading(alarm: Option<bool>, bits: Option<u32>) -> Power {
        Power {
            alarm,
            throttled: bits.map(Throttled::from_bits),
        }
    }

    #[test]
    fn voltage_dip_is_recorded_with_its_time() {
        let mut history = History::default();
        history.record(reading(Some(false), None), MINUTE);
        assert_eq!(history.low_power.ago(MINUTE), None);
        history.record(reading(Some(true), None), 2 * MINUTE);
        history.record(reading(Some(false), None), 3 * MINUTE);
        assert_eq!(history.low_power.ago(16 * MINUTE), Some(14 * MINUTE));
    }

    #[test]
    fn voltage_dip_between_readings_is_detected() {
        let mut history = History::default();
        history.record(reading(None, Some(0)), MINUTE);
        history.record(reading(None, Some(0x10000)), 2 * MINUTE);
        // The bit stays set until the next boot, and must not count as a new dip.
        history.record(reading(None, Some(0x10000)), 9 * MINUTE);
        assert_eq!(history.low_power.ago(9 * MINUTE), Some(7 * MINUTE));
        assert!(!history.low_power.only_before());
    }

    #[test]
    fn voltage_dip_before_the_first_reading_has_no_timestamp() {
        let mut history = History::default();
        history.record(reading(None, Some(0x50000)), MINUTE);
        history.record(reading(None, Some(0x50000)), 2 * MINUTE);
        assert_eq!(history.low_power.ago(2 * MINUTE), None);
        assert!(history.low_power.only_before() && history.throttling.only_before());
    }
}
