//! The five fields of a crontab line, and the times that they select.
//!
//! The fields follow robfig/cron, which OpenFaaS's cron connector uses. `L`, `W`, `#` and Sunday as 7 are extensions.
//! `croner` evaluates them in local time, and this module applies the rules of Debian's cron to changes of the offset.

use croner::{Cron, parser::CronParser};
use jiff::{SignedDuration, Timestamp, tz::TimeZone};

use super::CORRECTION;

/// How far ahead to search. The rarest dates, such as a fifth Monday in February, are at most 40 years apart.
const HORIZON: SignedDuration = SignedDuration::from_hours(41 * 366 * 24);

/// Without a limit, `croner` would search 3,000 years for a date that does not exist.
const YEARS: &str = "1969-2199";

/// The largest value of each field.
const MAXIMA: [u8; 5] = [59, 23, 31, 12, 7];

/// More than any two offsets differ.
const MAX_SHIFT: SignedDuration = SignedDuration::from_hours(48);

const SECOND: SignedDuration = SignedDuration::from_secs(1);

/// A parsed crontab line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Crontab {
    cron: Box<Cron>,
    /// Whether neither the minute nor the hour starts with `*`.
    pub(super) is_fixed: bool,
}

impl Crontab {
    pub(super) fn parse(fields: [&str; 5]) -> Option<Self> {
        // Reject steps above the field's maximum. Users would expect `*/90` to run every 90 minutes, but it would not.
        for (field, max) in fields.into_iter().zip(MAXIMA) {
            for (_, step) in field.split(',').filter_map(|item| item.split_once('/')) {
                step.parse().ok().filter(|step: &u8| *step <= max)?;
            }
        }
        // `croner` lifts the restriction of a day field only for a leading `*`, the connector also for `*/1` and `5,*`.
        let days = |field: &str| {
            let is_any = field.split(',').any(|item| matches!(item, "*" | "*/1"));
            format!("{}{field}", if is_any { "*," } else { "" })
        };
        let [minute, hour, day, month, weekday] = fields;
        // `croner` would read `0-SUN` as the whole week, and a leading `+` as "both day fields must match".
        let weekday = weekday.to_ascii_uppercase().replace("-SUN", "-0");
        let pattern = format!(
            "0 {minute} {hour} {} {month} {} {YEARS}",
            days(day),
            days(&weekday)
        );
        let parser = CronParser::builder().sloppy_ranges(true).build();
        Some(Self {
            cron: Box::new(parser.parse(&pattern.replace('+', "")).ok()?),
            is_fixed: !minute.starts_with('*') && !hour.starts_with('*'),
        })
    }

    /// Returns the first run after `after`. If a change of offset skips a fixed time, it runs at the change, and if the
    /// change repeats it, it runs only the first time.
    pub(super) fn next_after(&self, after: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        let mut from = Timestamp::from_second(after.as_second() + 1).ok()?;
        // Each iteration searches with one UTC offset. A match counts only if it comes before the next change of offset.
        while from.duration_since(after) < HORIZON {
            let offset = zone.to_offset(from);
            let mut start = offset.to_datetime(from);
            if self.is_fixed
                && let Some(change) = zone.preceding(from.checked_add(SECOND).ok()?).next()
            {
                let change = change.timestamp();
                let earlier = zone.to_offset(change.checked_sub(SECOND).ok()?);
                if offset.duration_since(earlier).unsigned_abs() < CORRECTION {
                    // Continue from the local time that the clock had reached.
                    let reached = earlier.to_datetime(change);
                    start = if change == from {
                        reached
                    } else {
                        start.max(reached)
                    };
                }
            }
            let local = self.cron.find_next_occurrence(&start, true).ok()?;
            let found = offset.to_timestamp(local).ok()?.max(from);
            from = match zone.following(from).next().map(|change| change.timestamp()) {
                Some(change) if change > found => return Some(found),
                // Of several distant changes, only those near the match can affect it.
                Some(change) if change.duration_since(from) > MAX_SHIFT => {
                    change.max(found.checked_sub(MAX_SHIFT).ok()?)
                }
                Some(change) => change,
                None => return Some(found),
            };
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::iter;

    use super::*;

    /// Returns the minutes at which Debian's cron runs a rule. It compares the local clock with the last minute that it
    /// has dealt with.
    fn debian(rule: &Crontab, zone: &TimeZone, minutes: impl Iterator<Item = i64>) -> Vec<i64> {
        let time = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
        let matches = |local| {
            rule.cron
                .is_time_matching(&TimeZone::UTC.to_datetime(time(local)))
                .unwrap()
        };
        let mut reached = None;
        let runs = minutes.filter(|minute| {
            let local = minute + i64::from(zone.to_offset(time(*minute)).seconds() / 60);
            let last = reached
                .filter(|last: &i64| (local - 1 - last).abs() < 180)
                .unwrap_or(local - 1);
            reached = Some(last.max(local));
            if rule.is_fixed {
                (last + 1..=local).any(matches)
            } else {
                matches(local)
            }
        });
        runs.collect()
    }

    #[test]
    fn runs_match_debians_cron_when_a_time_zone_changes_its_offset() {
        let mut random = fastrand::Rng::with_seed(1);
        // These shift by half an hour, at midnight, at 23:00, by two hours, by three hours and by a day.
        for (name, year) in [
            ("Europe/Berlin", 2026),
            ("Australia/Lord_Howe", 2026),
            ("America/Santiago", 2026),
            ("America/Havana", 2026),
            ("America/Nuuk", 2026),
            ("Antarctica/Troll", 2026),
            ("Antarctica/Casey", 2022),
            ("Pacific/Apia", 2011),
        ] {
            let zone = TimeZone::get(name).unwrap();
            for change in zone
                .following(format!("{year}-01-01T00:00:00Z").parse().unwrap())
                .take(3)
            {
                let (at, local) = (
                    change.timestamp().as_second() / 60,
                    zone.to_datetime(change.timestamp()),
                );
                for _ in 0..30 {
                    let (minute, hour) = (random.u8(..4) * 15, (local.hour() + random.i8(21..27)) % 24);
                    let minutes = [
                        format!("{minute}"),
                        format!("{minute},59"),
                        "0-59/20".into(),
                        "*/20".into(),
                    ];
                    let hours = [
                        format!("{hour}"),
                        format!("{hour},0,23"),
                        "0-23".into(),
                        "*".into(),
                    ];
                    let days = ["*".into(), local.day().to_string(), "*/2".into()];
                    let [minute, hour, day] =
                        [&minutes[..], &hours, &days].map(|all| all[random.usize(..all.len())].as_str());
                    let rule = Crontab::parse([minute, hour, day, "*", "*"]).unwrap();
                    let (start, end) = (at + random.i64(-300..120), at + 400);
                    let mut expected = debian(&rule, &zone, at - 300..end);
                    expected.retain(|minute| *minute > start);
                    let after = Timestamp::from_second(start * 60 + random.i64(0..60)).ok();
                    let runs = iter::successors(after, |time| rule.next_after(*time, &zone)).skip(1);
                    let runs: Vec<_> = runs
                        .map(|time| time.as_second() / 60)
                        .take_while(|minute| *minute < end)
                        .collect();
                    assert_eq!(runs, expected, "{minute} {hour} {day} in {name} around {local}");
                }
            }
        }
    }
}
