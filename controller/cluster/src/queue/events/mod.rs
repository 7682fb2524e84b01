//! Turns the bramble's events into queued calls (docs/internals/architecture.md#triggers-and-timelines).
//!
//! ```text
//! a transition ─► the outbox, if a function subscribes ─► the leader's plan ─► queued calls
//! ```
//!
//! The command that causes an event also adds it to the outbox. The command that queues the event's calls also removes
//! it from the outbox. A change of leader therefore never loses or repeats an event.

mod loops;
mod plan;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};

use api::{
    FunctionName, NodeId, Timestamp,
    queue::events::{EventKind, TriggerEvent},
};
use serde::{Deserialize, Serialize};

use crate::{
    access::visibility::is_private_function,
    state::{
        State,
        apply::Change,
        command::Actor,
        outcome::{Refusal, Stale},
    },
};
pub use loops::LoopGuard;
pub use plan::{Batch, Call, plan};

/// The maximum number of events in the outbox. The leader empties the outbox every second, so it fills up only while
/// calls cannot be stored.
const MAX_PENDING: usize = 1024;

/// The maximum length of an event's description.
const MAX_TEXT_BYTES: usize = 1024;

/// Returns the text that replaces an event which gives the cause of a failure of `function`.
pub(crate) fn without_cause(function: &str) -> api::Message {
    api::message!(
        "privacy.event-withheld",
        "{function} has failed. Only users who can change it can see why.",
        function
    )
}

/// The events that have not been turned into calls yet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Outbox {
    /// The number of the next event.
    next: u64,
    pending: VecDeque<Arc<Event>>,
    /// The functions that have events waiting, each with the number of its first unhandled event.
    cursors: BTreeMap<FunctionName, u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Event {
    number: u64,
    kind: EventKind,
    time: Timestamp,
    actor: Actor,
    text: String,
    subject: Subject,
    /// Whether the function that the event is about was private. This is stored because the function may be removed
    /// before the event is delivered.
    is_private: bool,
}

/// The function, node, app or problem that an event concerns.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Subject {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) function: Option<FunctionName>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) app: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
}

impl Event {
    /// Returns the event as `subscriber` receives it. The cause of a failure stays in its function's namespace.
    fn body(&self, state: &State, subscriber: &FunctionName) -> TriggerEvent {
        let subject = self.subject.function.as_ref();
        let has_cause = matches!(self.kind, EventKind::FunctionFailing | EventKind::ReplicaFailed);
        let reduced = subject
            .filter(|function| has_cause && function.namespace() != subscriber.namespace())
            .map(|function| without_cause(&function.to_string()));
        TriggerEvent {
            // The epoch keeps the id unique. Recovering from an outdated copy of the state reuses event numbers, but
            // starts a new epoch.
            id: format!("{}-{}", state.epoch(), self.number),
            kind: self.kind,
            time: self.time.to_rfc3339(),
            actor: self.actor.to_string(),
            text: reduced.map_or_else(|| self.text.clone(), String::from),
            function: self.subject.function.as_ref().map(ToString::to_string),
            node: self.subject.node.clone(),
            app: self.subject.app.clone(),
            problem: self.subject.problem.clone(),
        }
    }

    /// Whether the function `name` subscribes to this event. A function never receives events about itself.
    fn is_wanted_by(&self, state: &State, name: &FunctionName) -> bool {
        state
            .function(name)
            .is_some_and(|function| function.spec.events.contains(&self.kind))
            && self.subject.function.as_ref() != Some(name)
            && !state.is_suspended(name)
    }
}

impl Outbox {
    pub(crate) fn is_unused(&self) -> bool {
        self.next == 0
    }

    /// Removes the events that no function is waiting for.
    fn prune(&mut self) {
        let first = self.cursors.values().copied().min().unwrap_or(self.next);
        self.pending.retain(|event| event.number >= first);
    }
}

impl Change<'_> {
    /// Stores an event for the functions that subscribe to it. Does nothing if there are no subscribers.
    pub(crate) fn emit(
        &mut self,
        kind: EventKind,
        function: Option<&FunctionName>,
        node: Option<NodeId>,
        text: &str,
    ) {
        let subject = Subject {
            function: function.cloned(),
            node: node.map(|node| self.state.node_name(node)),
            ..Subject::default()
        };
        self.emit_about(kind, subject, text);
    }

    /// Like [`Self::emit`], for an event about an app.
    pub(crate) fn emit_for_app(&mut self, kind: EventKind, app: &str, text: &str) {
        let subject = Subject {
            app: Some(app.to_owned()),
            ..Subject::default()
        };
        self.emit_about(kind, subject, text);
    }

    /// Like [`Self::emit`], for any subject.
    pub(crate) fn emit_about(&mut self, kind: EventKind, subject: Subject, text: &str) {
        let event = Event {
            number: self.state.queue.events.next,
            kind,
            time: self.at,
            actor: self.actor.clone(),
            text: text[..text.floor_char_boundary(MAX_TEXT_BYTES)].to_owned(),
            is_private: subject
                .function
                .as_ref()
                .is_some_and(|name| is_private_function(self.state, name)),
            subject,
        };
        let functions = self.state.functions.iter();
        let subscribers: Vec<_> = functions
            .filter(|(name, function)| {
                !function.spec.events.is_empty() && event.is_wanted_by(self.state, name)
            })
            .map(|(name, _)| name.clone())
            .collect();
        if subscribers.is_empty() {
            return;
        }
        let outbox = &mut self.queue().events;
        for name in subscribers {
            outbox.cursors.entry(name).or_insert(event.number);
        }
        if outbox.pending.len() >= MAX_PENDING {
            outbox.pending.pop_front();
        }
        outbox.pending.push_back(Arc::new(event));
        outbox.next += 1;
    }

    /// Moves each function's cursor past the events that were `handled`. Refused if another command has already moved
    /// one of these cursors.
    pub(super) fn advance_cursors(
        &mut self,
        handled: BTreeMap<FunctionName, Range<u64>>,
    ) -> Result<(), Refusal> {
        let cursors = &self.state.queue.events.cursors;
        if let Some((name, _)) = handled
            .iter()
            .find(|(name, numbers)| cursors.get(*name) != Some(&numbers.start))
        {
            return Err(Refusal::Stale(Stale::Function(name.clone())));
        }
        let outbox = &mut self.queue().events;
        for (name, numbers) in handled {
            if numbers.end < outbox.next {
                outbox.cursors.insert(name, numbers.end);
            } else {
                outbox.cursors.remove(&name);
            }
        }
        outbox.prune();
        Ok(())
    }

    /// Drops the events that are waiting for a removed function.
    pub(crate) fn forget_subscriber(&mut self, name: &FunctionName) {
        if self.state.queue.events.cursors.contains_key(name) {
            let outbox = &mut self.queue().events;
            outbox.cursors.remove(name);
            outbox.prune();
        }
    }

    /// Drops the undelivered events about a pupil's functions when the pupil is deleted.
    pub(crate) fn erase_pending_events(&mut self, namespace: &str) {
        let is_elsewhere = |name: &FunctionName| name.namespace() != namespace;
        let pending = &mut self.queue().events.pending;
        pending.retain(|event| event.subject.function.as_ref().is_none_or(is_elsewhere));
    }
}
