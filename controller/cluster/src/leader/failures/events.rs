//! Records in the activity list that a function started failing or recovered, and limits how often these events are
//! recorded.
//!
//! Only failure events are rate-limited, because each one is followed by at most one recovery event.

use std::time::Duration;

use api::{FunctionName, Message, Timestamp, backoff::Backoff, message, queue::events::EventKind};

use crate::{
    functions::Function,
    state::{
        State,
        activity::{About, Kind, REPEAT_WINDOW, is_recovery_without_id},
        apply::Change,
    },
    time::Moment,
};

/// The longest time for which new failure events are suppressed after a function has recovered.
const MAX_PAUSE: Duration = Duration::from_secs(24 * 3600);

/// The number of failure events that a [`Budget`] allows in one burst: one for each pupil in a class.
const BURST: u32 = 32;

/// After a burst, a [`Budget`] allows one more event per this interval.
const REFILL: Duration = Duration::from_secs(15 * 60);

pub(super) fn failing(function: &FunctionName, error: &Message) -> Message {
    message!(
        "status.started-failing",
        "The function {function} reported an error: {error}",
        function,
        error
    )
}

pub(super) fn recovered(function: &FunctionName) -> Message {
    message!(
        "status.recovered",
        "Calls to {function} are succeeding again.",
        function
    )
}

impl Change<'_> {
    /// Records a note about the health of `function`, which is either [`failing`] or [`recovered`]. Only the first can
    /// be too long to keep its id.
    pub(crate) fn record_health(&mut self, function: FunctionName, note: Message) {
        let is_recovery = note.id() == recovered(&function).id() || is_recovery_without_id(&note);
        let (kind, trigger) = if is_recovery {
            (Kind::FunctionRecovered, EventKind::FunctionRecovered)
        } else {
            (Kind::FunctionFailing, EventKind::FunctionFailing)
        };
        self.emit(trigger, Some(&function), None, &note);
        self.record(kind, About::function(function), note);
    }
}

/// A function's health as last recorded in the activity list.
#[derive(Clone, Debug, Default)]
pub(super) struct Announced {
    /// Whether the last event reported a failure.
    pub(super) is_failing: bool,
    /// The time of the last recovery that an earlier leader recorded.
    pub(super) recovered_at: Option<Timestamp>,
    /// No failure is recorded before this moment.
    quiet_until: Moment,
    /// How long failure events are suppressed after the last recovery. The duration doubles each time the function
    /// fails and recovers again.
    pause: Duration,
}

impl Announced {
    /// Reads the function's last recorded health from the activity list.
    pub(super) fn read(state: &State, name: &FunctionName, function: &Function) -> Self {
        let last = state
            .activity_since(function.created)
            .rev()
            .filter(|event| event.function.as_ref() == Some(name))
            .find(|event| matches!(event.kind, Kind::FunctionFailing | Kind::FunctionRecovered));
        let recovery = last.filter(|event| event.kind == Kind::FunctionRecovered);
        Self {
            is_failing: last.is_some() && recovery.is_none(),
            recovered_at: recovery.map(|event| event.time),
            ..Self::default()
        }
    }

    /// Returns whether to record now that the function is failing.
    pub(super) fn fail(&mut self, budget: &mut Budget, now: Moment) -> bool {
        let is_due = !self.is_failing && now >= self.quiet_until && budget.take(now);
        if is_due && now.since(self.quiet_until) >= MAX_PAUSE {
            self.pause = Duration::ZERO;
        }
        self.is_failing |= is_due;
        is_due
    }

    /// Returns whether to record now that the function has recovered.
    pub(super) fn recover(&mut self, now: Moment) -> bool {
        if self.is_failing {
            self.pause = Backoff::new(REPEAT_WINDOW, MAX_PAUSE).after(self.pause);
            self.quiet_until = now.after(self.pause);
        }
        std::mem::take(&mut self.is_failing)
    }
}

/// A rate limit on failure events that is shared by many functions.
#[derive(Clone, Debug, Default)]
pub(super) struct Budget {
    /// When the budget will be full again.
    full_at: Moment,
}

impl Budget {
    fn take(&mut self, now: Moment) -> bool {
        let full_at = self.full_at.max(now).after(REFILL);
        let has_room = full_at.since(now) <= REFILL * BURST;
        if has_room {
            self.full_at = full_at;
        }
        has_room
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{state::activity::MAX_EVENTS, testing::moment};

    /// Returns the number of events about `functions` that fail and recover every `seconds` for a day.
    fn events_in_a_day(functions: usize, seconds: u64) -> usize {
        let (mut all, mut budget) = (vec![Announced::default(); functions], Budget::default());
        let mut events = 0;
        for step in 0..86_400 / seconds {
            let now = moment(step * seconds * 1000);
            for announced in &mut all {
                events += usize::from(match step % 2 {
                    0 => announced.fail(&mut budget, now),
                    _ => announced.recover(now),
                });
            }
        }
        events
    }

    #[test]
    fn all_events_are_recorded_when_thirty_functions_fail_at_once() {
        assert_eq!(events_in_a_day(30, 43_200), 60);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn a_flapping_function_causes_few_events(seconds in 5..20_000_u64) {
            prop_assert!((2..=16).contains(&events_in_a_day(1, seconds)));
        }

        #[test]
        fn flapping_functions_cannot_fill_the_activity_list(functions in 1..300_usize, seconds in 60..20_000_u64) {
            prop_assert!(events_in_a_day(functions, seconds) <= MAX_EVENTS * 2 / 3);
        }
    }
}
