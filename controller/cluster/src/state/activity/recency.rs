//! Decides which events are recent, even if the clock has been set back since they were recorded.

use api::Timestamp;

use super::{Event, REPEAT_WINDOW};
use crate::{
    migrate::events::is_future_recent,
    state::{State, apply::Change},
    time::has_passed,
};

impl State {
    /// Returns the events recorded by the command with timestamp `time` and by later commands, oldest first. If the
    /// clock was set back, some events may have timestamps before `time`.
    pub(crate) fn activity_since(&self, time: Timestamp) -> impl DoubleEndedIterator<Item = &Event> {
        let own = self.activity().position(|event| event.time == time);
        let start = own.or_else(|| self.activity().position(|event| event.time > time));
        self.activity
            .range(start.unwrap_or(self.activity.len())..)
            .map(AsRef::as_ref)
    }
}

impl Change<'_> {
    /// Whether `event` was recorded within [`REPEAT_WINDOW`] of this command.
    pub(crate) fn is_recent(&self, event: &Event) -> bool {
        !has_passed(event.time, REPEAT_WINDOW, self.at)
            || (event.time > self.at && is_future_recent(self.state))
    }
}
