//! A suspended function has no replicas. Its queued calls wait, and neither schedules nor MQTT messages trigger it.

use api::{FunctionName, Message, ToMessage, message};

use crate::{lessons::Lesson, state::State};

/// The reason why a function is suspended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Suspension<'a> {
    /// The function belongs to a pupil whose lesson is paused.
    PausedLesson(&'a Lesson),
}

impl ToMessage for Suspension<'_> {
    fn message(&self) -> Message {
        match self {
            Self::PausedLesson(lesson) => message!(
                "lessons.is-paused",
                "the lesson {title} is paused",
                title = lesson.title
            ),
        }
    }
}

impl State {
    /// Returns the reason why the function `name` is suspended, if it is.
    pub(crate) fn suspension(&self, name: &FunctionName) -> Option<Suspension<'_>> {
        self.paused_lesson(name.namespace()).map(Suspension::PausedLesson)
    }

    pub(crate) fn is_suspended(&self, name: &FunctionName) -> bool {
        self.suspension(name).is_some()
    }
}
