//! Removes the cause of a failure from what is shown to those who may not change the function. A cause can quote the
//! function's code, its output and its callers' data.

use api::{FunctionName, Message, message, v1};

use super::{sentences, trial};
use crate::{leader::memory::LeaderMemory, queue::events::without_cause, state::State};

/// The ids of the sentences of a status that any caller may see. They describe the bramble, and not the function.
const FOR_CALLERS: [&str; 9] = [
    "status.blocked",
    "status.docker-down",
    "status.docker-starts-hang",
    "status.looking-up-image",
    "status.no-nodes",
    "status.older-version",
    "status.ready",
    "status.scaled-to-zero",
    "status.unplaceable",
];

/// The ids of the sentences of a status that give a cause.
const WITH_CAUSE: [&str; 4] = [
    "status.calls-failing",
    "status.failing-because",
    "status.replica-starting-because",
    "status.waiting-for-image",
];

fn has_id(sentence: &Message, ids: &[&str]) -> bool {
    sentence.id().is_some_and(|id| ids.contains(&&*id.id))
}

/// The sentence that replaces a cause.
pub fn withheld() -> Message {
    message!(
        "privacy.cause-withheld",
        "Only users who can change this function can see the details."
    )
}

/// Returns the status of the function `name` for any caller, or `None` if they may see all of it.
pub fn status_for_callers(state: &State, memory: &LeaderMemory, name: &FunctionName) -> Option<Message> {
    let all = sentences(state, memory, name).into_iter();
    let (public, private): (Vec<_>, Vec<_>) = all.partition(|sentence| has_id(sentence, &FOR_CALLERS));
    (!private.is_empty()).then(|| Message::join(" ", public.into_iter().chain([withheld()])))
}

/// Returns `event` without a cause.
pub fn event(event: v1::Event) -> v1::Event {
    let function = event.function.as_deref().filter(|_| event.kind.has_cause());
    let text = function.map(without_cause);
    v1::Event {
        text: text.unwrap_or(event.text),
        ..event
    }
}

fn sentence(sentence: Message) -> Message {
    if has_id(&sentence, &WITH_CAUSE) || trial::OPENINGS.iter().any(|id| sentence.includes(id)) {
        withheld()
    } else {
        sentence
    }
}

/// Returns `summary` without causes.
pub fn summary(summary: v1::FunctionSummary) -> v1::FunctionSummary {
    v1::FunctionSummary {
        sentence: sentence(summary.sentence),
        error: None,
        ..summary
    }
}

/// Returns `function` without causes.
pub fn function(mut function: v1::Function) -> v1::Function {
    for sentences in [&mut function.sentences, &mut function.why] {
        *sentences = sentences.drain(..).map(sentence).collect();
        sentences.dedup();
    }
    for placement in &mut function.placements {
        if !has_id(
            &placement.reason,
            &["status.node-offline", "status.node-switched-off"],
        ) {
            placement.reason = Message::default();
        }
    }
    if let Some(trial) = &mut function.trial {
        trial.cause = None;
        trial.note = trial.note.as_ref().map(|_| withheld().into());
    }
    v1::Function {
        error: None,
        error_response: None,
        events: function.events.into_iter().map(event).collect(),
        ..function
    }
}
