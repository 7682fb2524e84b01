//! Ends loops in which a function causes the events that trigger it.
//!
//! A function can cause an event through the API, another function or an outside service, so causes cannot be traced.
//! Instead, a loop is recognised as a *streak*: a function receives many batches of similar events without a pause.
//! Further similar events are dropped until there has been a pause, and this breaks the loop.

use std::{collections::BTreeMap, time::Duration};

use api::{FunctionName, queue::events::EventKind};

use super::{Batch, Event, Subject};
use crate::{state::State, time::Moment};

/// What two events of the same kind must have in common to count as similar.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Subject(Subject),
    /// Events about the same namespace. This catches loops that use a new function name each time, without letting one
    /// user's events block another's.
    Namespace(Option<String>),
}

impl Scope {
    fn of(event: &Event) -> [Self; 2] {
        let namespace = event
            .subject
            .function
            .as_ref()
            .map(|name| name.namespace().to_owned());
        [Self::Subject(event.subject.clone()), Self::Namespace(namespace)]
    }

    /// Returns the maximum number of batches and of events in an unbroken run of similar events. The event limit stops
    /// loops in which each call causes several events.
    const fn limits(&self) -> (u32, u32) {
        match self {
            Self::Subject(_) => (10, 100),
            Self::Namespace(_) => (100, 2000),
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Streak {
    /// The number of batches. Events in the same batch cannot have caused each other.
    rounds: u32,
    events: u32,
    /// An exclusive upper bound on the numbers of the calls that this streak of events has queued.
    next_call: u64,
    ends: Moment,
}

/// The leader's record of the events that each function has received recently.
#[derive(Clone, Debug, Default)]
pub struct LoopGuard {
    streaks: BTreeMap<(FunctionName, EventKind, Scope), Streak>,
}

/// Returns the quiet time that ends a streak of similar events. It must be longer than one iteration of a trigger loop.
fn pause(kind: EventKind) -> Duration {
    let minutes = match kind {
        EventKind::FunctionDeployed
        | EventKind::FunctionRemoved
        | EventKind::AppDeployed
        | EventKind::AppRemoved => 1,
        // The default retries take about a quarter of an hour.
        EventKind::CallFailed => 30,
        // Long enough for a Pi to reboot.
        _ => 5,
    };
    Duration::from_secs(60 * minutes)
}

impl LoopGuard {
    /// Forgets the streaks of similar events that have ended. The quiet time starts only when all of a streak's calls
    /// have finished, because each retry may cause another event.
    pub fn expire(&mut self, state: &State, now: Moment) {
        if self.streaks.is_empty() {
            return;
        }
        let mut oldest = BTreeMap::<&FunctionName, u64>::new();
        for (number, call, _) in state.queue.calls().filter(|(_, call, _)| call.failed.is_none()) {
            oldest.entry(&call.function).or_insert(number);
        }
        self.streaks.retain(|(name, kind, _), streak| {
            if oldest.get(name).is_some_and(|number| *number < streak.next_call) {
                streak.ends = now.after(pause(*kind));
            }
            now < streak.ends
        });
    }

    pub(super) fn allows(&self, subscriber: &FunctionName, event: &Event) -> bool {
        Scope::of(event).into_iter().all(|scope| {
            let (rounds, events) = scope.limits();
            let streak = self.streaks.get(&(subscriber.clone(), event.kind, scope));
            streak.is_none_or(|streak| streak.rounds < rounds && streak.events < events)
        })
    }

    /// Counts the calls of a batch that has been queued.
    pub fn record(&mut self, state: &State, batch: &Batch, now: Moment) {
        let mut counts = BTreeMap::<_, u32>::new();
        for call in &batch.calls {
            for scope in Scope::of(&call.event) {
                *counts
                    .entry((call.function.clone(), call.event.kind, scope))
                    .or_default() += 1;
            }
        }
        for ((name, kind, scope), events) in counts {
            let streak = self.streaks.entry((name, kind, scope)).or_default();
            streak.rounds += 1;
            streak.events += events;
            streak.next_call = state.queue.next;
            streak.ends = now.after(pause(kind));
        }
    }
}
