//! Parses the `schedule` annotation of OpenFaaS's cron connector (docs/functions/triggers.md).
//!
//! A rule is five crontab fields, a name such as `@hourly`, or an interval such as `@every 90s`. A time zone may follow
//! the fields, or precede them in the connector's style (`CRON_TZ=Asia/Tokyo`). Rules are separated by semicolons.

mod crontab;
mod preview;

use std::time::Duration;

use jiff::{
    fmt::temporal::DateTimeParser,
    tz::{Offset, TimeZone},
};
use text::duration;

use crate::{Message, ToMessage, message, units::Timestamp};
use crontab::Crontab;
pub use preview::TriggerPreview;

/// The annotation with the schedule.
pub const ANNOTATION: &str = "schedule";

/// The annotation that controls whether a function catches up on missed scheduled runs: `once` or `skip`.
pub const MISSED_RUNS: &str = "bramble.missed-runs";

/// The annotation that lists the topics that trigger a function.
pub const TOPIC: &str = "topic";

/// The topic by which the cron connector finds functions with a schedule.
pub const CRON: &str = "cron-function";

/// The change of the local time from which schedules simply follow the new time, as in Debian's cron.
pub const CORRECTION: Duration = Duration::from_hours(3);

/// The maximum number of rules in a new schedule. The leader evaluates each of them every second.
const MAX_RULES: usize = 100;

/// Names of common schedules.
const NAMED: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// Why a schedule cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub enum ScheduleError {
    /// Text that cannot be parsed.
    Invalid(String),
    /// A rule that never matches, such as 30 February.
    Never(String),
    /// The schedule has too many rules.
    TooMany,
    /// The function has the cron connector's topic but no `schedule` annotation.
    Missing,
}

impl ToMessage for ScheduleError {
    fn message(&self) -> Message {
        match self {
            Self::Invalid(text) => message!(
                "schedule.invalid",
                "`{text}` is not a valid schedule: use five cron fields (minute, hour, day, month, weekday) \
                 such as `*/5 * * * *`, or an interval such as `@every 90s`",
                text
            ),
            Self::Never(rule) => message!(
                "schedule.impossible-date",
                "`{rule}` never runs, because that date does not exist: check the day and the month",
                rule
            ),
            Self::TooMany => message!(
                "schedule.too-many-rules",
                "the schedule has more than {limit} rules: combine some of them, as in `0 8,20 * * *`",
                limit = MAX_RULES
            ),
            Self::Missing => message!(
                "schedule.missing",
                "the cron topic requires a `schedule` annotation: add one such as `*/5 * * * *`, or remove \
                 the topic"
            ),
        }
    }
}

/// The kinds of rules, which differ in what a change of the time does to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `@every`.
    Interval,
    /// A crontab line whose minute or hour starts with `*`.
    Wildcard,
    /// Any other crontab line in the bramble's time zone.
    Fixed,
    /// Any other crontab line with a time zone of its own.
    FixedElsewhere,
}

/// A validated schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule(Vec<Rule>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Rule {
    Every(Duration),
    /// A crontab line and its optional time zone.
    Crontab(Crontab, Option<TimeZone>),
}

impl Schedule {
    /// Parses an annotation.
    ///
    /// # Errors
    /// Returns the first rule that is invalid.
    pub fn parse(text: &str) -> Result<Self, ScheduleError> {
        let rules: Vec<Rule> = rules(text).map(Rule::parse).collect::<Result<_, _>>()?;
        if rules.is_empty() {
            Err(ScheduleError::Invalid(text.to_owned()))
        } else {
            Ok(Self(rules))
        }
    }

    /// Checks that `text` is a valid schedule, and that each rule matches at least one date.
    pub(crate) fn check(text: &str) -> Result<(), ScheduleError> {
        if rules(text).count() > MAX_RULES {
            return Err(ScheduleError::TooMany);
        }
        for (rule, rule_text) in Self::parse(text)?.0.iter().zip(rules(text)) {
            if let Rule::Crontab(crontab, _) = rule {
                let first = crontab.next_after(jiff::Timestamp::UNIX_EPOCH, &TimeZone::UTC);
                first.ok_or_else(|| ScheduleError::Never(rule_text.to_owned()))?;
            }
        }
        Ok(())
    }

    /// Returns the time of the next run. `since` gives the time from which each kind of rule counts, or `None` to leave
    /// that kind out. `zone`, such as `Europe/Berlin`, applies to rules without a time zone.
    pub fn next_after(&self, since: impl Fn(Kind) -> Option<Timestamp>, zone: &str) -> Option<Timestamp> {
        let times = self.0.iter().filter_map(|rule| {
            let after = since(rule.kind())?;
            match rule {
                Rule::Every(every) => Some(after.after(*every)),
                Rule::Crontab(crontab, own_zone) => {
                    let zone = own_zone.clone().or_else(|| time_zone(zone));
                    let next = crontab.next_after(instant(after), &zone.unwrap_or(TimeZone::UTC))?;
                    Some(Timestamp::from_millis(next.as_millisecond().try_into().ok()?))
                }
            }
        });
        times.min()
    }

    /// Whether the schedule depends on the time of day.
    pub fn needs_clock(&self) -> bool {
        self.0.iter().any(|rule| matches!(rule, Rule::Crontab(..)))
    }
}

impl Rule {
    fn kind(&self) -> Kind {
        match self {
            Self::Every(_) => Kind::Interval,
            Self::Crontab(crontab, _) if !crontab.is_fixed => Kind::Wildcard,
            Self::Crontab(_, None) => Kind::Fixed,
            Self::Crontab(_, Some(_)) => Kind::FixedElsewhere,
        }
    }

    fn parse(text: &str) -> Result<Self, ScheduleError> {
        let invalid = || ScheduleError::Invalid(text.to_owned());
        let zoned = text.strip_prefix("CRON_TZ=").or_else(|| text.strip_prefix("TZ="));
        let (zone, text) = match zoned {
            Some(zoned) => zoned.split_once(' ').ok_or_else(invalid)?,
            None => ("", text),
        };
        let text = text.trim_start();
        if let Some(every) = text.strip_prefix("@every") {
            let every = duration::parse(every).filter(|every| *every >= Duration::from_secs(1));
            return every.map(Self::Every).ok_or_else(invalid);
        }
        let named = NAMED.iter().find(|(name, _)| text.eq_ignore_ascii_case(name));
        // The cron connector also accepts `?` as a wildcard.
        let fields = named.map_or(text, |(_, crontab)| crontab).replace('?', "*");
        let words: Vec<&str> = fields.split_whitespace().chain(zone.split_whitespace()).collect();
        let (fields, zone) = match words.split_first_chunk().ok_or_else(invalid)? {
            (fields, []) => (fields, None),
            (fields, [zone]) => (fields, Some(time_zone(zone).ok_or_else(invalid)?)),
            _ => return Err(invalid()),
        };
        Ok(Self::Crontab(Crontab::parse(*fields).ok_or_else(invalid)?, zone))
    }
}

fn rules(text: &str) -> impl Iterator<Item = &str> {
    text.split(';').map(str::trim).filter(|rule| !rule.is_empty())
}

fn time_zone(name: &str) -> Option<TimeZone> {
    static PARSER: DateTimeParser = DateTimeParser::new();
    PARSER.parse_time_zone(name).ok()
}

fn instant(time: Timestamp) -> jiff::Timestamp {
    let millis = i64::try_from(time.millis()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(millis).unwrap_or(jiff::Timestamp::MAX)
}

fn offset(time: Timestamp, zone: &str) -> Offset {
    time_zone(zone).unwrap_or(TimeZone::UTC).to_offset(instant(time))
}

/// Returns the milliseconds by which `zone` is ahead of UTC at `time`.
pub fn offset_ms(time: Timestamp, zone: &str) -> i64 {
    i64::from(offset(time, zone).seconds()) * 1000
}

/// Formats `time` as RFC 3339, with the offset that applies in `zone` at that time.
pub fn local_time(time: Timestamp, zone: &str) -> String {
    format!("{:.0}", instant(time).display_with_offset(offset(time, zone)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(schedule: &str, after: &str, zone: &str) -> String {
        let after = Timestamp::from_rfc3339(after).unwrap();
        let next = Schedule::parse(schedule)
            .unwrap()
            .next_after(|_| Some(after), zone);
        next.unwrap().to_rfc3339()
    }

    #[test]
    fn next_run_is_the_earliest_time_that_any_rule_matches() {
        let at = "2026-12-18T07:58:30Z";
        assert_eq!(next("*/5 * * * *", at, "UTC"), "2026-12-18T08:00:00Z");
        assert_eq!(next("@hourly; 59 * * * *", at, "UTC"), "2026-12-18T07:59:00Z");
        assert_eq!(next("@every 1m30s", at, "UTC"), "2026-12-18T08:00:00Z");
        assert_eq!(
            next("0 8 * * MON-FRI", "2026-12-18T08:00:00Z", "UTC"),
            "2026-12-21T08:00:00Z"
        );
    }

    #[test]
    fn schedules_follow_local_time_across_daylight_saving() {
        assert_eq!(
            next("0 8 * * *", "2026-03-27T12:00:00Z", "Europe/Berlin"),
            "2026-03-28T07:00:00Z"
        );
        assert_eq!(
            next("0 8 * * *", "2026-03-28T12:00:00Z", "Europe/Berlin"),
            "2026-03-29T06:00:00Z"
        );
        assert_eq!(
            next("0 8 * * * Asia/Tokyo", "2026-03-28T12:00:00Z", "Europe/Berlin"),
            "2026-03-28T23:00:00Z"
        );
    }

    #[test]
    fn cron_connector_syntax_is_supported() {
        for schedule in [
            "CRON_TZ=Asia/Tokyo 0 8 * * ?",
            "TZ=Asia/Tokyo 0 8 ? * *",
            "0 8 * * * Asia/Tokyo",
        ] {
            assert_eq!(
                next(schedule, "2026-03-28T12:00:00Z", "Europe/Berlin"),
                "2026-03-28T23:00:00Z"
            );
        }
        assert_eq!(
            next("CRON_TZ=Asia/Tokyo @daily", "2026-03-28T12:00:00Z", "UTC"),
            "2026-03-28T15:00:00Z"
        );
    }

    #[test]
    fn day_fields_support_standard_and_extended_cron_syntax() {
        for (schedule, day) in [
            ("0 0 L * *", "2026-12-31"),
            ("0 0 * * 4L", "2026-12-31"),
            ("0 0 */2 * TUE", "2026-12-27"),
            ("0 0 1 * */3", "2026-12-27"),
            ("0 0 */1 * tue", "2026-12-29"),
            ("0 0 29 * 1,*", "2026-12-29"),
            ("0 0 * 3 0-SUN", "2027-03-07"),
            ("0 0 * * 1/2", "2026-12-28"),
            ("0 0 * * 5-7", "2026-12-27"),
            ("0 0 * * FRI#2", "2027-01-08"),
            ("0 0 27W * *", "2026-12-28"),
            ("0 0 1W MAY *", "2027-05-03"),
            ("0 0 31W 1 *", "2027-01-29"),
            ("0 0 29 2 *", "2028-02-29"),
            ("0 0 * 2 1#5", "2044-02-29"),
        ] {
            assert_eq!(Schedule::check(schedule), Ok(()));
            let next = next(schedule, "2026-12-26T12:00:00Z", "UTC");
            assert_eq!(next, format!("{day}T00:00:00Z"), "{schedule}");
        }
    }

    #[test]
    fn daylight_saving_neither_skips_nor_repeats_a_fixed_time() {
        for (schedule, after, expected) in [
            ("30 2 * * *", "2027-03-27T12:00:00Z", "2027-03-28T01:00:00Z"),
            ("30 2 * * *", "2027-03-28T01:00:00Z", "2027-03-29T00:30:00Z"),
            ("0 2 * * 0", "2027-03-22T12:00:00Z", "2027-03-28T01:00:00Z"),
            ("30 * * * *", "2027-03-28T00:30:00Z", "2027-03-28T01:30:00Z"),
            ("30 2 * * *", "2026-10-24T12:00:00Z", "2026-10-25T00:30:00Z"),
            ("30 2 * * *", "2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"),
            ("30 * * * *", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"),
        ] {
            assert_eq!(
                next(schedule, after, "Europe/Berlin"),
                expected,
                "{schedule} after {after}"
            );
        }
    }

    #[test]
    fn error_for_an_invalid_schedule_includes_an_example() {
        for invalid in [
            "",
            "soon",
            "* * * *",
            "61 * * * *",
            "*/0 * * * *",
            "*/90 * * * *",
            "5-1 * * * *",
            "0 0 * * 1#6",
            "0 0 8 * * *",
            "@every 0s",
            "@every day",
            "@hourly; x",
            "CRON_TZ=Asia/Tokyo",
            "CRON_TZ=Nowhere 0 8 * * *",
        ] {
            let error = Schedule::parse(invalid).unwrap_err().to_string();
            assert!(error.contains("*/5 * * * *"), "{invalid}: {error}");
        }
    }
}
