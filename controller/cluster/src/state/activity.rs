//! The activity list: a bounded history of recent events.

mod recency;

use std::{sync::Arc, time::Duration};

use api::{FunctionName, Message, NodeId, Timestamp, i18n};
use serde::{Deserialize, Serialize};

use crate::state::{State, apply::Change, command::Actor, message_ids::stored};

/// The maximum number of stored events. This covers several days on a quiet bramble, and typically takes about 120 KB
/// in a snapshot.
pub const MAX_EVENTS: usize = 400;

/// The period during which a repeated event is not recorded.
pub(crate) const REPEAT_WINDOW: Duration = Duration::from_secs(600);

/// An entry of the activity list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When the event happened.
    pub time: Timestamp,
    /// Who caused the event.
    pub actor: Actor,
    /// The function concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<FunctionName>,
    /// The node concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The description, as a sentence.
    #[serde(flatten, with = "i18n::text")]
    pub text: Message,
}

impl State {
    /// The activity list, oldest first; at most [`MAX_EVENTS`].
    pub fn activity(&self) -> impl DoubleEndedIterator<Item = &Event> {
        self.activity.iter().map(Arc::as_ref)
    }
}

impl Change<'_> {
    /// Adds an event to the activity list. An event that no user caused is skipped if it repeats within
    /// [`REPEAT_WINDOW`], because a crash loop would otherwise push out all other events.
    ///
    /// Repeats are recognised by their text, since commands from older releases have no message ids. When you reword an
    /// event, keep its arguments, so that the same events count as repeats.
    pub(crate) fn record(&mut self, function: Option<FunctionName>, node: Option<NodeId>, message: Message) {
        let text = stored(message);
        let is_repeat = |event: &Event| event.text == text && self.is_recent(event);
        if *self.actor == Actor::Bramble && self.state.activity().rev().take(16).any(is_repeat) {
            return;
        }
        let activity = &mut self.state.activity;
        while activity.len() >= MAX_EVENTS {
            activity.pop_front();
        }
        activity.push_back(Arc::new(Event {
            time: self.at,
            actor: self.actor.clone(),
            function,
            node,
            text,
        }));
    }
}

#[cfg(test)]
mod tests;
