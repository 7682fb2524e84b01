//! `moon`: shows the moon's phase on a day.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// Days from new moon to new moon, on average.
const MONTH: f64 = 29.530_588_853;

/// A new moon (6 January 2000, 18:14 UTC), in days since the beginning of 1970.
const NEW_MOON: f64 = 10_962.76;

/// The moon counts as new, half or full for this many days before and after the exact moment.
const PHASE_TOLERANCE: f64 = 1.2;

const PHASES: [(&str, &str); 8] = [
    ("new moon", "🌑"),
    ("waxing crescent", "🌒"),
    ("first quarter", "🌓"),
    ("waxing gibbous", "🌔"),
    ("full moon", "🌕"),
    ("waning gibbous", "🌖"),
    ("last quarter", "🌗"),
    ("waning crescent", "🌘"),
];

pub(crate) fn handle(call: &Call) -> Reply {
    let sent = std::str::from_utf8(&call.body).map(str::trim).ok();
    let date = match call.option("date").or(sent.filter(|text| !text.is_empty())) {
        None => Timestamp::now().to_zoned_datetime(TimeZone::UTC).date(),
        Some(text) => text.parse().map_err(|_| {
            CallError::new(format!(
                "date is `{text}`, but it must be a year, month and day, such as 1969-07-20."
            ))
        })?,
    };
    Ok(CallResponse::text(describe_phase(date)))
}

/// Describes the moon's phase at noon UTC.
fn describe_phase(date: Date) -> String {
    let epoch = jiff::civil::date(1970, 1, 1);
    let days = f64::from(date.since(epoch).map_or(0, |span| span.get_days())) + 0.5;
    let age = (days - NEW_MOON).rem_euclid(MONTH);
    let lit = (1.0 - (age / MONTH * std::f64::consts::TAU).cos()) / 2.0 * 100.0;
    let quarter = age / MONTH * 4.0;
    // Even indices are the four principal phases, and odd indices are the phases between them.
    let nearest = quarter.round();
    let position = if (quarter - nearest).abs() < PHASE_TOLERANCE / MONTH * 4.0 {
        nearest * 2.0
    } else {
        quarter.floor() * 2.0 + 1.0
    };
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a whole number from 0 to 8"
    )]
    let phase = position as usize % PHASES.len();
    let (name, sign) = PHASES[phase];
    format!("{date}: {name} {sign}, {lit:.0}% lit, {age:.1} days after new moon\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moon_phase_is_correct_on_known_dates() {
        // Solar eclipses happen at new moon, and lunar eclipses at full moon.
        for (date, expected) in [
            ((1999, 8, 11), "new moon"),
            ((2017, 8, 21), "new moon"),
            ((2018, 7, 27), "full moon"),
            ((2022, 5, 16), "full moon"),
            ((1969, 7, 20), "waxing crescent"),
        ] {
            let actual = describe_phase(jiff::civil::date(date.0, date.1, date.2));
            assert!(actual.contains(expected), "{actual}");
        }
    }
}
