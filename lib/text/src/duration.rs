//! Parses durations. It accepts whole seconds (`30`) and Go's syntax (`1m30s`, `250ms`), as OpenFaaS does, and informal
//! spellings such as `1 s` or `1 min 30 sec`.

use std::time::Duration;

/// Go's name for a unit, its length in seconds, and its other spellings.
type Unit = (&'static str, f64, &'static [&'static str]);

const UNITS: [Unit; 6] = [
    ("ns", 1e-9, &["nanosecond", "nanoseconds"]),
    ("us", 1e-6, &["µs", "μs", "microsecond", "microseconds"]),
    ("ms", 1e-3, &["msec", "millisecond", "milliseconds"]),
    ("s", 1.0, &["sec", "secs", "second", "seconds"]),
    ("m", 60.0, &["min", "mins", "minute", "minutes"]),
    ("h", 3600.0, &["hr", "hrs", "hour", "hours"]),
];

/// Parses a duration. Returns `None` if it is invalid or negative.
pub fn parse(text: &str) -> Option<Duration> {
    let text = text.trim();
    if let Ok(seconds) = text.parse::<u32>() {
        return Some(Duration::from_secs(seconds.into()));
    }
    let mut seconds = 0.0;
    for (number, _, unit) in parts(text)? {
        seconds += number.parse::<f64>().ok()? * unit;
    }
    Duration::try_from_secs_f64(seconds).ok()
}

/// Converts a duration to Go's syntax. For example, `1 min 30 s` becomes `1m30s`.
pub fn to_go_syntax(text: &str) -> Option<String> {
    parse(text)?;
    let text = text.trim();
    match text.parse::<u32>() {
        Ok(_) => Some(text.to_owned()),
        Err(_) => {
            let parts = parts(text)?.into_iter();
            Some(parts.map(|(number, unit, _)| format!("{number}{unit}")).collect())
        }
    }
}

/// Splits a duration into tuples of the number, Go's name for the unit, and the unit's length in seconds.
fn parts(text: &str) -> Option<Vec<(&str, &'static str, f64)>> {
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    let mut parts = Vec::new();
    while !rest.is_empty() {
        let number_end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, after) = rest.split_at(number_end);
        let after = after.trim_start();
        let unit_end = after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len());
        let (unit, after) = after.split_at(unit_end);
        let unit = unit.to_lowercase();
        let is_match = |(short, _, aliases): &&Unit| *short == unit || aliases.contains(&unit.as_str());
        let (short, seconds, _) = UNITS.iter().find(is_match)?;
        parts.push((number, *short, *seconds));
        rest = after.trim_start();
    }
    (!parts.is_empty()).then_some(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_seconds_and_go_durations_are_parsed() {
        for (text, millis) in [
            ("30", Some(30_000)),
            ("0", Some(0)),
            ("0s", Some(0)),
            ("1m30s", Some(90_000)),
            ("1h", Some(3_600_000)),
            ("+1.5s", Some(1500)),
            ("1m0.5s", Some(60_500)),
            ("250ms", Some(250)),
            ("", None),
            ("-5", None),
            ("-5s", None),
            ("s", None),
            ("5x", None),
            ("1.2.3s", None),
            ("1s soon", None),
            ("soon", None),
        ] {
            assert_eq!(parse(text), millis.map(Duration::from_millis), "{text:?}");
        }
        assert_eq!(parse("10us"), parse("10µs"));
    }

    #[test]
    fn informal_durations_are_converted_to_go_syntax() {
        for (text, go) in [
            ("1 s", "1s"),
            ("1s ", "1s"),
            ("1\u{a0}s", "1s"),
            (" 30 ", "30"),
            ("1 min", "1m"),
            ("1 Min 30 sec", "1m30s"),
            ("2 hours", "2h"),
            ("0.5 S", "0.5s"),
            ("1m30s", "1m30s"),
            ("10 µs", "10us"),
        ] {
            assert_eq!(to_go_syntax(text).as_deref(), Some(go), "{text:?}");
            assert_eq!(parse(text), parse(go), "{text:?}");
            assert!(parse(text).is_some(), "{text:?}");
        }
        assert_eq!(to_go_syntax("soon"), None);
    }
}
