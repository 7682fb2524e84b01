//! Decides when new names need approval.

use std::time::Duration;

use api::Timestamp;

use crate::{LessonAction, lessons::Lesson, state::State};

/// How long new names can join a class without approval. It covers a school day, and ends before the next one.
const FIRST_DAY: Duration = Duration::from_hours(12);

impl Lesson {
    /// Whether new names can join without approval at `now`, on a controller that has been running since `started`.
    ///
    /// A Pi's clock may stop while it is switched off, so a restart also ends the first day.
    pub fn is_first_day(&self, started: Timestamp, now: Timestamp) -> bool {
        !self.is_first_day_over && (started..=now).contains(&self.began) && now.since(self.began) < FIRST_DAY
    }
}

/// Returns an action that ends the first day of a class that began after `now`. The clock has gone back, so that day
/// would otherwise come round again.
pub fn end_first_day(state: &State, now: Timestamp) -> Option<LessonAction> {
    let mut classes = state.lessons().iter();
    let (code, _) = classes.find(|(_, class)| !class.is_first_day_over && now < class.began)?;
    Some(LessonAction::EndFirstDay { code: code.clone() })
}
