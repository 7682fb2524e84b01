//! Compares what two programs do with the pins: each pin must have the same changes at about the same times.

use api::{Message, message};
use serde::Deserialize;

/// A change may be early or late by this many seconds, plus this share of its time.
const SLACK: (f64, f64) = (0.05, 0.03);
/// How far two brightnesses may differ.
const LEVEL_SLACK: f64 = 0.05;

/// How many seconds are compared even if a program has used up its record sooner, as it does without `sleep`.
const MIN_COMPARED: f64 = 10.0;

/// The time in seconds, and the new level from 0 to 1.
type Change = (f64, f64);

/// The changes of a program's output pins.
#[derive(Clone, Debug, Default, Deserialize)]
pub(super) struct Record {
    changes: Vec<(u8, Vec<Change>)>,
    /// When the record ends, if the program had not finished by then.
    until: Option<f64>,
}

impl Record {
    /// Returns the pins that change.
    pub(super) fn used(&self) -> Vec<u8> {
        let changing = self
            .changes
            .iter()
            .filter(|(pin, _)| !self.visible(*pin).is_empty());
        changing.map(|(pin, _)| *pin).collect()
    }

    /// Returns the changes of `pin`, without those that are undone in the same instant.
    fn visible(&self, pin: u8) -> Vec<Change> {
        let all = self
            .changes
            .iter()
            .find(|(number, _)| *number == pin)
            .map_or(&[][..], |(_, all)| all);
        let mut visible: Vec<Change> = Vec::new();
        for instant in all.chunk_by(|one, other| other.0 - one.0 < 1e-5) {
            let (before, last) = (
                visible.last().map_or(0.0, |(_, level)| *level),
                instant[instant.len() - 1],
            );
            visible.extend(((last.1 - before).abs() > 1e-9).then_some(last));
        }
        visible
    }

    /// Returns the time of the first change of any of these pins, because a program may wait before it starts.
    fn start(&self, pins: &[u8]) -> f64 {
        let times = pins.iter().filter_map(|pin| Some(self.visible(*pin).first()?.0));
        times.reduce(f64::min).unwrap_or_default()
    }
}

/// Returns how `actual` differs from `expected`. A program may also use pins that the model answer does not.
pub(super) fn difference(expected: &Record, actual: &Record) -> Option<Message> {
    let pins = expected.used();
    let slack = |time: f64| SLACK.0 + SLACK.1 * time;
    let length = |record: &Record| record.until.map(|until| until - record.start(&pins));
    let ends = [
        length(expected),
        length(actual).map(|length| length.max(MIN_COMPARED)),
    ];
    let end = ends.into_iter().flatten().reduce(f64::min).unwrap_or(f64::MAX);
    let differences = pins.iter().filter_map(|pin| {
        let [wanted, found] = [expected, actual].map(|record| {
            let start = record.start(&pins);
            Vec::from_iter(
                record
                    .visible(*pin)
                    .into_iter()
                    .map(|(time, level)| (time - start, level)),
            )
        });
        let is_same = |(one, other): &(&Change, &Change)| {
            (one.0 - other.0).abs() <= slack(one.0) && (one.1 - other.1).abs() <= LEVEL_SLACK
        };
        let same = wanted.iter().zip(&found).take_while(is_same).count();
        let ((time, level), is_wanted) = match (wanted.get(same), found.get(same)) {
            // The pins switch off anyway when a program ends.
            (None, Some((_, level)))
                if *level < LEVEL_SLACK && found.len() == same + 1 && expected.until.is_none() =>
            {
                return None;
            }
            (Some(one), Some(other)) if other.0 < one.0 - slack(one.0) => (*other, false),
            (Some(one), _) => (*one, true),
            (None, other) => (*other?, false),
        };
        (time + slack(time) < end).then(|| (time, describe(*pin, time, level, is_wanted)))
    });
    let first = differences.min_by(|one, other| one.0.total_cmp(&other.0));
    first.map(|(_, message)| message)
}

fn describe(pin: u8, time: f64, level: f64, is_wanted: bool) -> Message {
    let seconds = ((time * 100.0).round() / 100.0).to_string();
    if !is_wanted {
        message!(
            "checks.pin-surplus",
            "GPIO {pin} should not change at {seconds} s",
            pin,
            seconds
        )
    } else if level < LEVEL_SLACK {
        message!(
            "checks.pin-off",
            "GPIO {pin} should turn off at {seconds} s",
            pin,
            seconds
        )
    } else if level > 1.0 - LEVEL_SLACK {
        message!(
            "checks.pin-on",
            "GPIO {pin} should turn on at {seconds} s",
            pin,
            seconds
        )
    } else {
        let percent = (level * 100.0).round().to_string();
        message!(
            "checks.pin-level",
            "GPIO {pin} should change to {percent}% at {seconds} s",
            pin,
            percent,
            seconds
        )
    }
}
