//! Watches the leader's clock and the bramble's time zone, and keeps a [`Cursor`] for each schedule.

use std::time::Duration;

use api::{
    FunctionName, Timestamp,
    queue::schedule::{CORRECTION, offset_ms},
};

use super::{
    Memory,
    cursor::{Bookmark, Cursor, MAX_DELAY, before},
};
use crate::{functions::Function, state::State, time::Moment};

/// How long a controller must have known a leader to be sure that it was working. A controller that has just started
/// may only remember it.
const PROOF_OF_LEADER: Duration = Duration::from_secs(60);

/// What this controller has last seen of the time.
#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    reading: Option<Reading>,
    /// Since when and until when another controller was the leader.
    followed: Option<(Moment, Moment)>,
}

#[derive(Clone, Debug)]
struct Reading {
    now: Moment,
    wall: Timestamp,
    zone: String,
}

fn stored_bookmark<'a>(state: &'a State, name: &FunctionName) -> Option<&'a Bookmark> {
    state.queue().runs.get(name)?.bookmark.as_ref()
}

impl Memory {
    /// Notes that another controller is the leader at `now`.
    pub fn note_other_leader(&mut self, now: Moment) {
        let recent = self
            .watch
            .followed
            .filter(|(_, until)| now.since(*until) < PROOF_OF_LEADER);
        self.watch.followed = Some((recent.map_or(now, |(since, _)| since), now));
    }

    /// Adjusts the schedules to any change of the `wall` clock or the `zone`. The leader calls this before [`super::due`].
    pub fn follow_time(&mut self, state: &State, now: Moment, wall: Timestamp, zone: &str) {
        let reading = Reading {
            now,
            wall,
            zone: zone.to_owned(),
        };
        let previous = self.watch.reading.replace(reading);
        let is_handover = self.watch.followed.take().is_some_and(|(since, until)| {
            until.since(since) >= PROOF_OF_LEADER && now.since(until) < MAX_DELAY
        });
        for (name, function) in state.functions() {
            let is_known = self.runs(state, name).is_some_and(|runs| runs.cursor.is_some());
            if function.spec.schedule_annotation().is_none() {
                if is_known {
                    self.runs_mut(state, name).cursor = None;
                }
                continue;
            }
            let mut cursor = self.unadjusted(state, name, function, wall);
            let bookmark = stored_bookmark(state, name);
            // Until a user chooses a zone, each leader has its own. However much they differ, a day has each run once.
            let has_own_zone =
                state.time_zone().is_none() && bookmark.is_some_and(|stored| stored.zone != zone);
            let limit = if has_own_zone { Duration::MAX } else { CORRECTION };
            match previous.as_ref().filter(|_| is_known) {
                Some(previous) => {
                    let elapsed = now.since(previous.now);
                    cursor.follow_clock(previous.wall, previous.wall.after(elapsed), wall);
                    if previous.zone != zone {
                        let shift_ms = offset_ms(wall, zone) - offset_ms(wall, &previous.zone);
                        cursor.follow_zone(before(wall, elapsed), shift_ms, wall);
                    }
                }
                None => {
                    cursor.is_timed = previous.is_some();
                    if let Some(bookmark) = bookmark {
                        cursor.resume(bookmark, limit, wall, zone);
                    }
                }
            }
            cursor.return_to(wall);
            if is_handover && let Some(schedule) = function.spec.schedule() {
                cursor.take_over(&schedule, limit, wall, zone);
            }
            let runs = self.runs_mut(state, name);
            (runs.cursor, runs.handled) = (Some(cursor), None);
        }
    }

    /// Returns the bookmark for the run at `time`, unless the state already has it.
    pub(crate) fn new_bookmark(
        &self,
        state: &State,
        name: &FunctionName,
        time: Timestamp,
    ) -> Option<Bookmark> {
        let zone = &self.watch.reading.as_ref()?.zone;
        let bookmark = self.runs(state, name)?.cursor?.bookmark(time, zone);
        (stored_bookmark(state, name) != Some(&bookmark)).then_some(bookmark)
    }

    /// Returns how far the schedule of `function` has been dealt with.
    pub(super) fn cursor(
        &self,
        state: &State,
        name: &FunctionName,
        function: &Function,
        now: Timestamp,
    ) -> Cursor {
        let mut cursor = self.unadjusted(state, name, function, now);
        cursor.return_to(now);
        cursor
    }

    /// Returns the stored cursor, with the runs and deployments since it was stored.
    fn unadjusted(&self, state: &State, name: &FunctionName, function: &Function, now: Timestamp) -> Cursor {
        let runs = self.runs(state, name);
        let mut cursor = runs.and_then(|runs| runs.cursor).unwrap_or_default();
        // If the function has never run, count from its deployment.
        let last = state.queue().fired(name).unwrap_or(function.updated);
        cursor.follow_state(last, function.updated, now);
        if let Some(handled) = runs
            .and_then(|runs| runs.handled)
            .filter(|handled| *handled <= now)
        {
            cursor.advance(handled);
        }
        cursor
    }
}
