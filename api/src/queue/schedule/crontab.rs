//! The five fields of a crontab line, and the times that they select.
//!
//! The fields follow robfig/cron, which OpenFaaS's cron connector uses. `L`, `W`, `#` and Sunday as 7 are extensions.

use jiff::{
    SignedDuration, Timestamp,
    civil::{Date, DateTime, Weekday},
    tz::TimeZone,
};

/// How far ahead to search. The rarest dates, such as a fifth Monday in February, are at most 40 years apart.
const HORIZON_YEARS: i16 = 41;

/// The values that a field may have.
struct Field {
    min: i8,
    max: i8,
    /// The last value of open-ended ranges such as `*` and `5/2`.
    open_end: i8,
    /// Names of the values, starting at `min`.
    names: &'static [&'static str],
}

const MINUTE: Field = Field::numbers(0, 59);
const HOUR: Field = Field::numbers(0, 23);
const DAY: Field = Field::numbers(1, 31);
const NTH: Field = Field::numbers(1, 5);
const MONTH: Field = Field {
    names: &[
        "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
    ],
    ..Field::numbers(1, 12)
};
const WEEKDAY: Field = Field {
    open_end: 6,
    names: &["sun", "mon", "tue", "wed", "thu", "fri", "sat"],
    ..Field::numbers(0, 7)
};

impl Field {
    const fn numbers(min: i8, max: i8) -> Self {
        Self {
            min,
            max,
            open_end: max,
            names: &[],
        }
    }

    fn value(&self, text: &str) -> Option<i8> {
        let mut named = (self.min..).zip(self.names);
        let named = named.find_map(|(value, name)| text.eq_ignore_ascii_case(name).then_some(value));
        let value = named.or_else(|| text.parse().ok());
        value.filter(|value| (self.min..=self.max).contains(value))
    }

    /// Parses `*`, `5` or `1-5`, each with an optional step.
    fn item(&self, text: &str) -> Option<Set> {
        let (range, step) = match text.split_once('/') {
            Some((range, step)) => (range, Some(step.parse().ok().filter(|step| *step > 0)?)),
            None => (text, None),
        };
        let (first, last) = match range.split_once('-') {
            Some((first, last)) => (self.value(first)?, self.value(last)?),
            None if range == "*" => (self.min, self.open_end),
            None => {
                let first = self.value(range)?;
                (first, step.map_or(first, |_| self.open_end.max(first)))
            }
        };
        // Reject steps above the field's maximum. Users would expect `*/90` to run every 90 minutes, but it would not.
        let step: usize = step.unwrap_or(1);
        let is_valid = first <= last && step <= usize::from(self.max.unsigned_abs());
        let values = (first..=last).step_by(step);
        is_valid.then(|| Set(values.fold(0, |bits, value| bits | 1 << value)))
    }

    fn list(&self, text: &str) -> Option<Set> {
        let mut items = text.split(',');
        items.try_fold(Set(0), |all, item| Some(Set(all.0 | self.item(item)?.0)))
    }
}

/// A bit set of numbers from 0 to 63.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Set(u64);

impl Set {
    fn contains(self, value: i8) -> bool {
        self.0 >> value & 1 == 1
    }
}

/// One item of the day-of-month or day-of-week field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Days {
    OfMonth(Set),
    /// `L`: the last day of the month.
    LastOfMonth,
    /// `15W`: the weekday (Monday to Friday) closest to the 15th, within the same month.
    NearestWorkday(i8),
    OfWeek(Set),
    /// `5L`: the last Friday of the month.
    LastWeekday(i8),
    /// `5#2`: the second Friday of the month.
    NthWeekday(i8, i8),
}

impl Days {
    fn of_month(item: &str) -> Option<Self> {
        match item.strip_suffix('W') {
            Some(day) => DAY.value(day).map(Self::NearestWorkday),
            None if item == "L" => Some(Self::LastOfMonth),
            None => DAY.item(item).map(Self::OfMonth),
        }
    }

    fn of_week(item: &str) -> Option<Self> {
        if let Some((weekday, nth)) = item.split_once('#') {
            return Some(Self::NthWeekday(WEEKDAY.value(weekday)? % 7, NTH.value(nth)?));
        }
        match item.strip_suffix('L') {
            Some(weekday) => Some(Self::LastWeekday(WEEKDAY.value(weekday)? % 7)),
            None => WEEKDAY.item(item).map(Self::OfWeek),
        }
    }

    fn includes(self, date: Date) -> bool {
        let (day, last) = (date.day(), date.days_in_month());
        let weekday = date.weekday().to_sunday_zero_offset();
        match self {
            Self::OfMonth(days) => days.contains(day),
            Self::LastOfMonth => day == last,
            Self::NearestWorkday(near) if near > last => false,
            Self::NearestWorkday(near) => match date.weekday() {
                Weekday::Saturday | Weekday::Sunday => false,
                Weekday::Monday => near == day || near == day - 1 || (near == 1 && day == 3),
                Weekday::Friday => near == day || near == day + 1 || (near == last && near == day + 2),
                _ => near == day,
            },
            Self::OfWeek(days) => days.contains(weekday) || (weekday == 0 && days.contains(7)),
            Self::LastWeekday(wanted) => weekday == wanted && day + 7 > last,
            Self::NthWeekday(wanted, nth) => weekday == wanted && (day + 6) / 7 == nth,
        }
    }
}

/// A parsed crontab line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Crontab {
    minutes: Set,
    hours: Set,
    months: Set,
    /// The items of the day-of-month and day-of-week fields. A date needs to match only one item. Empty if neither
    /// field restricts the day.
    days: Vec<Days>,
}

impl Crontab {
    pub(super) fn parse([minute, hour, day, month, weekday]: [&str; 5]) -> Option<Self> {
        let restriction = |field: &str, item: fn(&str) -> Option<Days>| {
            let items: Vec<_> = field.split(',').map(item).collect::<Option<_>>()?;
            let is_any = field.split(',').any(|item| matches!(item, "*" | "*/1"));
            Some(if is_any { Vec::new() } else { items })
        };
        let days = [
            restriction(day, Days::of_month)?,
            restriction(weekday, Days::of_week)?,
        ];
        Some(Self {
            minutes: MINUTE.list(minute)?,
            hours: HOUR.list(hour)?,
            months: MONTH.list(month)?,
            days: days.concat(),
        })
    }

    /// Returns the first matching time after `after`. A local time skipped by daylight saving never matches, and a
    /// repeated one matches twice.
    pub(super) fn next_after(&self, after: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        let last_year = zone.to_datetime(after).year() + HORIZON_YEARS;
        let mut from = Timestamp::from_second(after.as_second() + 1).ok()?;
        // Each iteration searches with a fixed UTC offset. A match counts only if it comes before the time zone's next
        // change of offset.
        loop {
            let offset = zone.to_offset(from);
            let local = self.first_from(offset.to_datetime(from), last_year)?;
            let found = offset.to_timestamp(local).ok()?;
            match zone.following(from).next() {
                Some(transition) if transition.timestamp() <= found => from = transition.timestamp(),
                _ => return Some(found),
            }
        }
    }

    /// Returns the first matching local time at or after `from`.
    fn first_from(&self, from: DateTime, last_year: i16) -> Option<DateTime> {
        let from = from.checked_add(SignedDuration::from_secs(59)).ok()?;
        let (mut date, mut earliest) = (from.date(), (from.hour(), from.minute()));
        while date.year() <= last_year {
            if !self.months.contains(date.month()) {
                date = date.last_of_month();
            } else if self.days.is_empty() || self.days.iter().any(|days| days.includes(date)) {
                let hours = (earliest.0..24).filter(|hour| self.hours.contains(*hour));
                let mut times = hours.flat_map(|hour| (0..60).map(move |minute| (hour, minute)));
                if let Some((hour, minute)) =
                    times.find(|time| *time >= earliest && self.minutes.contains(time.1))
                {
                    return Some(date.at(hour, minute, 0, 0));
                }
            }
            (date, earliest) = (date.tomorrow().ok()?, (0, 0));
        }
        None
    }
}
