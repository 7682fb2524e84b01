//! Formats durations. See `text::duration` for parsing.

use std::fmt;
use std::time::Duration;

/// Shows a duration the way Go does: `1m30s`, `250ms`, `0s`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GoDuration(pub(crate) Duration);

impl fmt::Display for GoDuration {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.0.as_secs();
        if whole == 0 && !self.0.is_zero() {
            return write!(out, "{}ms", self.0.as_secs_f64() * 1000.0);
        }
        let seconds = (whole % 60) as f64 + f64::from(self.0.subsec_millis()) / 1000.0;
        match (whole / 3600, whole / 60 % 60) {
            (0, 0) => write!(out, "{seconds}s"),
            (0, minutes) => write!(out, "{minutes}m{seconds}s"),
            (hours, minutes) => write!(out, "{hours}h{minutes}m{seconds}s"),
        }
    }
}

/// Appends a duration in seconds, truncated to `DECIMALS` places (at most nine). Avoids floating point and `format!`,
/// because it runs twice per request.
pub(crate) fn append_seconds<const DECIMALS: usize>(duration: Duration, out: &mut String) {
    out.push_str(itoa::Buffer::new().format(duration.as_secs()));
    out.push('.');
    // Adding a billion preserves the fraction's leading zeros.
    out.push_str(&itoa::Buffer::new().format(1_000_000_000 + duration.subsec_nanos())[1..=DECIMALS]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_truncated_to_the_requested_decimals() {
        let time = Duration::from_nanos(12_034_567_891);
        let formatted = |append: fn(Duration, &mut String), time| {
            let mut text = String::new();
            append(time, &mut text);
            text
        };

        assert_eq!(formatted(append_seconds::<4>, time), "12.0345");
        assert_eq!(formatted(append_seconds::<6>, time), "12.034567");
        assert_eq!(formatted(append_seconds::<6>, Duration::ZERO), "0.000000");
    }

    #[test]
    fn durations_are_formatted_as_in_go() {
        for (millis, expected) in [
            (0, "0s"),
            (250, "250ms"),
            (1500, "1.5s"),
            (30_000, "30s"),
            (60_000, "1m0s"),
            (90_000, "1m30s"),
            (3_600_000, "1h0m0s"),
        ] {
            assert_eq!(GoDuration(Duration::from_millis(millis)).to_string(), expected);
        }
    }
}
