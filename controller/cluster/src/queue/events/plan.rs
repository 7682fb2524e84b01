//! Decides which waiting events become calls, and which are withheld or dropped.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use api::{FunctionName, Message, Timestamp, ToMessage, message, queue::events::EventKind};

use super::{Event, LoopGuard, MAX_PENDING};
use crate::{
    access::{
        shares::{Resource, Usage},
        visibility::{has_limited_user, is_private_function, is_shared_problem},
    },
    queue::{QueueAction, QueuedCall},
    state::State,
};

/// Once a namespace has this many calls and dropped events in a plan, its other functions wait for the next plan.
const BATCH_SIZE: usize = 256;

/// The approximate size of a stored request without its body.
const HEADER_BYTES: u64 = 400;

/// A call for one event.
#[derive(Clone, Debug)]
pub struct Call {
    /// The subscriber.
    pub function: FunctionName,
    /// The event, as JSON.
    pub body: Vec<u8>,
    pub(super) event: Arc<Event>,
}

impl Call {
    /// Returns the kind of the event.
    pub fn kind(&self) -> EventKind {
        self.event.kind
    }
}

/// The events that one command handles. The resulting calls belong to one namespace, and their requests share a file.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// The calls to queue. Each function's calls are in event order.
    pub calls: Vec<Call>,
    /// The subscriber and the reason for each event that is dropped.
    pub dropped: Vec<(FunctionName, Message)>,
    handled: BTreeMap<FunctionName, Range<u64>>,
}

impl Batch {
    /// Returns the action that queues `calls` and marks the batch's events as handled. The requests must already be
    /// stored in `file`.
    pub fn action(
        &self,
        state: &State,
        file: String,
        bytes: u64,
        calls: Vec<QueuedCall>,
        now: Timestamp,
    ) -> QueueAction {
        // Do not update the last run time of scheduled functions, because their next scheduled run is calculated from
        // it.
        let specs = calls
            .iter()
            .filter_map(|call| Some(&state.function(&call.function)?.spec));
        let unscheduled = specs.filter(|spec| spec.schedule_annotation().is_none());
        QueueAction::QueueEvents {
            fired: unscheduled.map(|spec| (spec.name.clone(), now)).collect(),
            handled: self.handled.clone(),
            file,
            bytes,
            calls,
        }
    }
}

/// Whether the function `subscriber` may receive `event`.
///
/// Anyone who can read a subscriber's logs or data could learn what events it received. Events about private functions
/// therefore go only to private functions in the same namespace. The namespace of a pupil or another limited user gets
/// no events about other namespaces' functions, nor about problems that only admins may see.
fn may_see(state: &State, subscriber: &FunctionName, event: &Event) -> bool {
    let Some(subject) = &event.subject.function else {
        let problem = event.subject.problem.as_deref();
        let is_public = event.subject.node.is_some() || problem.is_none_or(is_shared_problem);
        return is_public || !has_limited_user(state, subscriber.namespace());
    };
    let is_own = subject.namespace() == subscriber.namespace();
    if event.is_private || is_private_function(state, subject) {
        is_own && is_private_function(state, subscriber)
    } else {
        is_own || !has_limited_user(state, subscriber.namespace())
    }
}

/// Whether `event` is a `call.failed` event about a function that itself subscribes to `call.failed`. Two such
/// functions could trigger each other forever. With long retry delays, that loop would be too slow for the
/// [`LoopGuard`] to detect.
fn is_failed_handler(state: &State, event: &Event) -> bool {
    let subject = event
        .subject
        .function
        .as_ref()
        .and_then(|name| state.function(name));
    event.kind == EventKind::CallFailed
        && subject.is_some_and(|function| function.spec.events.contains(&event.kind))
}

/// Returns the batches that handle the waiting events.
pub fn plan(state: &State, guard: &LoopGuard) -> Vec<Batch> {
    let outbox = &state.queue.events;
    if outbox.cursors.is_empty() {
        return Vec::new();
    }
    let mut calls = Usage::of(state, Resource::QueuedCalls);
    let mut bytes = Usage::of(state, Resource::QueuedBytes);
    let mut admit = |function: &FunctionName, event: &Arc<Event>| {
        if !guard.allows(function, event) {
            return Err(message!(
                "triggers.event-loop",
                "the event {event} was repeated too often in a row; check that the function does not cause it",
                event = event.kind.name()
            ));
        }
        let body = serde_json::to_vec(&event.body(state, function)).expect("an event contains only text");
        let (namespace, size) = (function.namespace(), HEADER_BYTES + body.len() as u64);
        calls
            .check(namespace, 1)
            .and_then(|()| bytes.check(namespace, size))
            .map_err(|full| full.message())?;
        calls.add(namespace, 1);
        bytes.add(namespace, size);
        Ok(Call {
            function: function.clone(),
            body,
            event: Arc::clone(event),
        })
    };

    // The function that has waited longest goes first.
    let mut cursors: Vec<_> = outbox.cursors.iter().collect();
    cursors.sort_by_key(|(_, first)| **first);
    let mut batches = BTreeMap::<&str, Batch>::new();
    for (name, &first) in cursors {
        let batch = batches.entry(name.namespace()).or_default();
        if batch.calls.len() + batch.dropped.len() >= BATCH_SIZE {
            continue;
        }
        batch.handled.insert(name.clone(), first..outbox.next);
        if outbox.pending.len() == MAX_PENDING && first < outbox.pending[0].number {
            let reason = message!(
                "triggers.events-overflowed",
                "more than {limit} events were waiting, so the oldest were discarded; check the controllers for full or failing cards",
                limit = MAX_PENDING
            );
            batch.dropped.push((name.clone(), reason));
        }
        let wanted = outbox
            .pending
            .iter()
            .filter(|event| event.number >= first && event.is_wanted_by(state, name));
        for event in wanted.filter(|event| may_see(state, name, event) && !is_failed_handler(state, event)) {
            match admit(name, event) {
                Ok(call) => batch.calls.push(call),
                Err(reason) => batch.dropped.push((name.clone(), reason)),
            }
        }
    }

    // Batches without calls need no file, so one command can handle them all.
    let (empty, mut batches): (Vec<_>, Vec<_>) =
        batches.into_values().partition(|batch| batch.calls.is_empty());
    batches.extend(empty.into_iter().reduce(|mut all, batch| {
        all.handled.extend(batch.handled);
        all.dropped.extend(batch.dropped);
        all
    }));
    batches
}
