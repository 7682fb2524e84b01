//! Decides which events are recent, even if the clock has been set back since they were recorded.

use api::Timestamp;

use super::{Event, REPEAT_WINDOW};
use crate::{
    state::{
        State,
        apply::Change,
        versions::{Release, controllers_before},
    },
    time::has_passed,
};

impl State {
    /// Returns the events from the command at `time` onwards, oldest first. Some of them may have earlier times.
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
        // Before 0.8, every event with a future time was recent, and all controllers must reach the same result.
        !has_passed(event.time, REPEAT_WINDOW, self.at)
            || (event.time > self.at && !controllers_before(self.state, Release::V0_8).is_empty())
    }
}
