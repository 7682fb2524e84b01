//! Human-readable sizes, times and counts.

use std::time::Duration;

use api::Timestamp;
pub(crate) use api::human::{bytes, duration};

/// Formats how long ago `time` (RFC 3339) was. An invalid time is returned unchanged.
pub(crate) fn ago(time: &str, now: Timestamp) -> String {
    let Some(then) = Timestamp::from_rfc3339(time) else {
        return time.to_owned();
    };
    let since = now.since(then);
    if since < Duration::from_secs(1) {
        return "just now".to_owned();
    }
    format!("{} ago", duration(since))
}

/// Formats a short duration, such as `0.3 ms`, `12 ms` or `1.50 s`.
pub(crate) fn milliseconds(time: Duration) -> String {
    let ms = time.as_secs_f64() * 1000.0;
    if ms < 10.0 {
        format!("{ms:.1} ms")
    } else if ms < 1000.0 {
        format!("{ms:.0} ms")
    } else {
        format!("{:.2} s", ms / 1000.0)
    }
}

/// Formats a floating-point count as a whole number, such as `1200`.
pub(crate) fn count(number: f64) -> String {
    format!("{number:.0}")
}

/// Formats calls per second, such as `0.3` or `120`. A rate that rounds to zero is shown as `-`.
pub(crate) fn rate(per_second: f64) -> String {
    match per_second {
        rate if rate < 0.05 => "-".to_owned(),
        rate if rate < 10.0 => format!("{rate:.1}"),
        rate => format!("{rate:.0}"),
    }
}

/// Returns the current time on this computer.
pub(crate) fn now() -> Timestamp {
    let since = std::time::SystemTime::now()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_relative_to_now() {
        let now = Timestamp::from_millis(1_800_000_000_000);
        let then = Timestamp::from_millis(1_800_000_000_000 - 300_000).to_rfc3339();
        assert_eq!(ago(&then, now), "5 min ago");
        assert_eq!(ago(&now.to_rfc3339(), now), "just now");
        assert_eq!(ago("yesterday", now), "yesterday");
    }

    #[test]
    fn latencies_and_rates_are_rounded() {
        assert_eq!(milliseconds(Duration::from_micros(320)), "0.3 ms");
        assert_eq!(milliseconds(Duration::from_millis(1500)), "1.50 s");
        assert_eq!(
            (rate(0.0), rate(0.31), rate(120.4)),
            ("-".to_owned(), "0.3".to_owned(), "120".to_owned())
        );
    }
}
