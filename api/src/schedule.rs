//! When a function runs by itself: the annotation `schedule` of OpenFaaS's cron connector (docs/triggers.md).
//!
//! Five fields as in a crontab, with a time zone behind them if it is not the bramble's own, or in front as the connector
//! wants it (`CRON_TZ=Asia/Tokyo`); `@hourly` and its relatives; `@every 90s`. Semicolons separate several.

use std::time::Duration;

use cronexpr::{Crontab, FallbackTimezoneOption, MakeTimestamp, ParseOptions, parse_crontab_with};
use text::duration;

use crate::units::Timestamp;

/// The annotation with the schedule; it counts if [`TOPIC`] is [`CRON`].
pub const ANNOTATION: &str = "schedule";

/// The annotation that names a function's events.
pub const TOPIC: &str = "topic";

/// Its value for functions that run by a schedule.
pub const CRON: &str = "cron-function";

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

/// Text that is not a schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a schedule; write minute, hour, day of the month, month and day of the week, for example `*/5 * * * *`, or `@every 90s`"
)]
pub struct ScheduleError(String);

/// A checked schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule(Vec<Rule>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Rule {
    Every(Duration),
    /// Five fields, perhaps with a time zone.
    Crontab(String),
}

impl Schedule {
    /// Reads an annotation.
    ///
    /// # Errors
    /// [`ScheduleError`] with the part that is none.
    pub fn parse(text: &str) -> Result<Self, ScheduleError> {
        let rules = text.split(';').map(str::trim).filter(|rule| !rule.is_empty());
        let rules: Vec<Rule> = rules.map(Rule::parse).collect::<Result<_, _>>()?;
        match rules.is_empty() {
            true => Err(ScheduleError(text.to_owned())),
            false => Ok(Self(rules)),
        }
    }

    /// The first time after `after`, and after the `last` run for rules that count from it. Without `after`, nobody knows the
    /// time of the day, and only the latter count. `zone` is the time zone of schedules that name none, such as
    /// `Europe/Berlin`.
    pub fn next_after(&self, last: Timestamp, after: Option<Timestamp>, zone: &str) -> Option<Timestamp> {
        let times = self.0.iter().filter_map(|rule| match rule {
            Rule::Every(every) => Some(last.after(*every)),
            Rule::Crontab(crontab) => next_in(crontab, after?, zone),
        });
        times.min()
    }

    /// Whether it needs to know the time of the day.
    pub fn needs_clock(&self) -> bool {
        self.0.iter().any(|rule| matches!(rule, Rule::Crontab(_)))
    }
}

impl Rule {
    fn parse(text: &str) -> Result<Self, ScheduleError> {
        let wrong = || ScheduleError(text.to_owned());
        let zoned = text.strip_prefix("CRON_TZ=").or_else(|| text.strip_prefix("TZ="));
        let (zone, text) = match zoned {
            Some(zoned) => zoned.split_once(' ').ok_or_else(wrong)?,
            None => ("", text),
        };
        let text = text.trim_start();
        if let Some(every) = text.strip_prefix("@every") {
            let every = duration::parse(every).filter(|every| *every >= Duration::from_secs(1));
            return every.map(Self::Every).ok_or_else(wrong);
        }
        let named = NAMED.iter().find(|(name, _)| text.eq_ignore_ascii_case(name));
        // The connector knows `?`, too, for fields that do not matter.
        let fields = named.map_or(text, |(_, crontab)| crontab).replace('?', "*");
        let crontab = format!("{fields} {zone}").trim_end().to_owned();
        match read(&crontab) {
            Some(_) => Ok(Self::Crontab(crontab)),
            None => Err(wrong()),
        }
    }
}

fn next_in(crontab: &str, after: Timestamp, zone: &str) -> Option<Timestamp> {
    let has_zone = crontab.split_whitespace().count() > 5;
    let crontab = match has_zone {
        true => read(crontab),
        false => read(&format!("{crontab} {zone}")).or_else(|| read(crontab)),
    };
    let after = MakeTimestamp::from_millisecond(after.millis().try_into().ok()?).ok()?;
    let next = crontab?.find_next(after).ok()?.timestamp().as_millisecond();
    Some(Timestamp::from_millis(next.try_into().ok()?))
}

fn read(crontab: &str) -> Option<Crontab> {
    let mut options = ParseOptions::default();
    options.fallback_timezone_option = FallbackTimezoneOption::UTC;
    parse_crontab_with(crontab, options).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(schedule: &str, after: &str, zone: &str) -> String {
        let after = Timestamp::from_rfc3339(after).unwrap();
        let next = Schedule::parse(schedule)
            .unwrap()
            .next_after(after, Some(after), zone);
        next.unwrap().to_rfc3339()
    }

    #[test]
    fn the_next_time_is_that_of_the_earliest_rule() {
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
    fn the_clock_on_the_wall_counts_in_winter_and_summer() {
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
    fn what_the_cron_connector_understands_means_the_same() {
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
    fn what_is_no_schedule_is_named_with_an_example() {
        for wrong in [
            "",
            "soon",
            "* * * *",
            "61 * * * *",
            "@every 0s",
            "@every day",
            "@hourly; x",
            "CRON_TZ=Asia/Tokyo",
            "CRON_TZ=Nowhere 0 8 * * *",
        ] {
            let error = Schedule::parse(wrong).unwrap_err().to_string();
            assert!(error.contains("*/5 * * * *"), "{wrong}: {error}");
        }
    }
}
