//! How far a schedule has been dealt with, and what a change of the clock or the time zone does to that.
//!
//! The rules are those of Debian's cron. After a change of less than [`CORRECTION`], fixed times that were skipped run at
//! once, and those that come round again are not repeated. Everything else follows the new time.

use std::{iter, mem, time::Duration};

use api::{
    Timestamp,
    queue::schedule::{CORRECTION, Kind, Schedule, offset_ms},
};
use serde::{Deserialize, Serialize};

use crate::time::CLOCK_IS_SET_FROM;

/// How late a scheduled run may start before it counts as missed. This allows for an election, a busy leader or
/// a reboot.
pub(super) const MAX_DELAY: Duration = Duration::from_secs(300);

/// How far a clock may go back without repeating any run, and how late a run may be after a leap or a deployment.
const CLOCK_SLACK: Duration = Duration::from_secs(60);

const FIXED: [Kind; 2] = [Kind::Fixed, Kind::FixedElsewhere];
const TIMES_OF_DAY: [Kind; 3] = [Kind::Wildcard, Kind::Fixed, Kind::FixedElsewhere];

/// A time for each [`Kind`] of rule.
type Times = [Timestamp; 4];

/// The progress of one function's schedule.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    /// The runs up to these times have been made or recorded.
    done: Times,
    /// The latest time that was ever dealt with.
    highest: Timestamp,
    /// Whether the current interval began while this leader was watching, so that its true length is known.
    pub(super) is_timed: bool,
    /// The function's last run and last deployment, as the state had them.
    pub(super) last: Timestamp,
    deployed: Timestamp,
    leap: Option<Leap>,
}

/// Replaces [`MAX_DELAY`] for a while after the time has leapt forwards.
#[derive(Clone, Copy, Debug)]
struct Leap {
    at: Timestamp,
    /// The runs up to these times are too late.
    too_late: Times,
}

/// What the next leader needs besides the time of the last run, so that it repeats no fixed time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bookmark {
    /// The bramble's time zone at the last run.
    pub(super) zone: String,
    /// The end of a repeated period, for each of the [`FIXED`] kinds.
    held: [Option<Timestamp>; 2],
}

/// Returns the moment at which the local time is that of `time`, after it has moved forwards by `shift_ms`. Returns `None`
/// for a shift of `limit` or more.
fn shifted(time: Timestamp, shift_ms: i64, limit: Duration) -> Option<Timestamp> {
    let millis = time.millis().saturating_add_signed(-shift_ms);
    (Duration::from_millis(shift_ms.unsigned_abs()) < limit).then_some(Timestamp::from_millis(millis))
}

pub(super) fn before(time: Timestamp, span: Duration) -> Timestamp {
    let span = u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
    Timestamp::from_millis(time.millis().saturating_sub(span))
}

impl Cursor {
    fn done(&self, kind: Kind) -> Timestamp {
        self.done[kind as usize]
    }

    fn raise(&mut self, kinds: &[Kind], time: Timestamp) {
        for kind in kinds {
            self.done[*kind as usize] = self.done(*kind).max(time);
        }
    }

    fn lower(&mut self, kind: Kind, time: Timestamp) {
        self.done[kind as usize] = self.done(kind).min(time);
    }

    /// Notes that the runs up to `time` have been dealt with.
    pub(super) fn advance(&mut self, time: Timestamp) {
        self.done = self.done.map(|done| done.max(time));
        self.highest = self.highest.max(time);
        self.is_timed = true;
    }

    /// Takes in the times of the function's `last` run and its deployment, if they have changed.
    pub(super) fn follow_state(&mut self, last: Timestamp, deployed: Timestamp, now: Timestamp) {
        if last != self.last {
            self.advance(last);
        }
        // A deployment does not drop a run that has just become due, but a new schedule has no late runs.
        if deployed != self.deployed && deployed <= now.after(CLOCK_SLACK) {
            self.raise(&TIMES_OF_DAY, before(deployed, CLOCK_SLACK));
            self.leap = None;
        }
        (self.last, self.deployed) = (last, deployed);
    }

    /// Deals with a last run that lies in the future, because another clock or an earlier boot has recorded it.
    pub(super) fn return_to(&mut self, now: Timestamp) {
        let last = self.done(Kind::Wildcard);
        self.go_back(last, last, now);
        self.lower(Kind::Interval, now);
    }

    /// Follows a clock that shows `now`, when it was `expected` to show another time. It was last `checked` before the
    /// change.
    pub(super) fn follow_clock(&mut self, checked: Timestamp, expected: Timestamp, now: Timestamp) {
        let (forwards, backwards) = (now.since(expected), expected.since(now));
        // If the interval began before a shutdown, the correction is the time for which the Pi was off.
        if self.is_timed && forwards.max(backwards) >= Duration::from_secs(1) {
            self.done[Kind::Interval as usize] = before(self.done(Kind::Interval).after(forwards), backwards);
        }
        self.go_back(checked, expected, now);
        if forwards > MAX_DELAY {
            // A clock that started with an old date is back at a time that it has shown before.
            if self.highest <= now {
                self.done = self.done.map(|done| done.max(self.highest));
            }
            let mut too_late = [before(now, CLOCK_SLACK); 4];
            for kind in FIXED {
                if now.since(self.done(kind).max(expected)) < CORRECTION {
                    too_late[kind as usize] = before(expected, MAX_DELAY);
                }
            }
            self.leap = Some(Leap { at: now, too_late });
        }
    }

    fn go_back(&mut self, checked: Timestamp, from: Timestamp, now: Timestamp) {
        if from.since(now) <= CLOCK_SLACK {
            return;
        }
        self.leap = None;
        self.lower(Kind::Wildcard, now);
        for kind in FIXED {
            if self.done(kind).max(from).since(now) < CORRECTION {
                self.raise(&[kind], checked);
            } else {
                self.lower(kind, now);
            }
        }
    }

    /// Follows a change of the bramble's time zone, after the runs up to `checked` were dealt with. The local time has
    /// moved forwards by `shift_ms`.
    pub(super) fn follow_zone(&mut self, checked: Timestamp, shift_ms: i64, now: Timestamp) {
        self.raise(&[Kind::Wildcard], checked);
        let reached = self.done(Kind::Fixed).max(checked);
        self.done[Kind::Fixed as usize] = shifted(reached, shift_ms, CORRECTION).unwrap_or(checked);
        self.owe(&[Kind::Fixed], now);
    }

    /// Returns what must be stored with the run at `time`.
    pub(super) fn bookmark(&self, time: Timestamp, zone: &str) -> Bookmark {
        Bookmark {
            zone: zone.to_owned(),
            held: FIXED.map(|kind| Some(self.done(kind)).filter(|done| *done > time)),
        }
    }

    /// Continues from the local time that an earlier leader had reached, unless its zone differs by `limit` or more.
    pub(super) fn resume(&mut self, bookmark: &Bookmark, limit: Duration, now: Timestamp, zone: &str) {
        let [here, elsewhere] = bookmark
            .held
            .map(|held| held.unwrap_or_default().max(self.highest));
        let shift_ms = offset_ms(here, zone) - offset_ms(here, &bookmark.zone);
        self.done[Kind::Fixed as usize] = shifted(here, shift_ms, limit).unwrap_or(self.highest);
        self.raise(&[Kind::FixedElsewhere], elsewhere);
        // A later deployment still counts.
        let deployed = mem::take(&mut self.deployed);
        self.follow_state(self.last, deployed, now);
    }

    /// Follows a leader that was working until just now. Any run that it has left was still ahead by its clock, and is
    /// made if it is less than `limit` late.
    pub(super) fn take_over(&mut self, schedule: &Schedule, limit: Duration, now: Timestamp, zone: &str) {
        let first = schedule.next_after(|kind| FIXED.contains(&kind).then(|| self.done(kind)), zone);
        if first.is_some_and(|first| now.since(first) < limit) {
            self.owe(&FIXED, now);
        }
    }

    /// Lets the runs of these kinds start, however late they are.
    fn owe(&mut self, kinds: &[Kind], now: Timestamp) {
        let mut too_late = [before(now, MAX_DELAY); 4];
        for kind in kinds {
            too_late[*kind as usize] = Timestamp::default();
        }
        self.leap = Some(Leap { at: now, too_late });
    }

    /// Returns the time of the first run that can still be made. If the function `catches_up`, none is too late.
    pub(super) fn next(
        &self,
        schedule: &Schedule,
        catches_up: bool,
        now: Timestamp,
        zone: &str,
    ) -> Option<Timestamp> {
        let leap = self.leap.filter(|leap| now.since(leap.at) < MAX_DELAY);
        let too_late = leap.map_or([before(now, MAX_DELAY); 4], |leap| leap.too_late);
        let since = |kind: Kind| match kind {
            Kind::Interval => Some(self.done(kind)),
            _ if now < CLOCK_IS_SET_FROM => None,
            _ if catches_up => Some(self.done(kind)),
            _ => Some(self.done(kind).max(too_late[kind as usize])),
        };
        schedule.next_after(since, zone)
    }

    /// Returns the scheduled times up to `now` that have not been dealt with.
    pub(super) fn passed(
        mut self,
        schedule: &Schedule,
        now: Timestamp,
        zone: &str,
    ) -> impl Iterator<Item = Timestamp> {
        if self.deployed <= now {
            self.raise(&[Kind::Interval], self.deployed);
        }
        iter::from_fn(move || {
            let since = |kind| Some(self.done(kind)).filter(|done| *done >= CLOCK_IS_SET_FROM);
            let time = schedule.next_after(since, zone).filter(|time| *time <= now)?;
            self.advance(time);
            Some(time)
        })
    }

    /// Returns the runs after `now`. An interval that is overdue runs immediately.
    pub(super) fn upcoming(
        mut self,
        schedule: &Schedule,
        now: Timestamp,
        zone: &str,
    ) -> impl Iterator<Item = Timestamp> {
        self.raise(&TIMES_OF_DAY, now);
        iter::from_fn(move || {
            let time = self.next(schedule, false, now, zone)?.max(now);
            self.advance(time);
            Some(time)
        })
    }

    /// Returns the end of a repeated period, if the schedule has a fixed time in what remains of it.
    pub(super) fn repeats_until(&self, schedule: &Schedule, now: Timestamp, zone: &str) -> Option<Timestamp> {
        let mut held = FIXED
            .into_iter()
            .filter(|kind| self.done(*kind).since(now) > CLOCK_SLACK);
        held.find_map(|kind| {
            let next = schedule.next_after(|other| (other == kind).then_some(now), zone)?;
            Some(self.done(kind)).filter(|until| next <= *until)
        })
    }
}
