//! The activity list: a bounded history of recent events. Code reads an event's kind and subjects, never its text.

mod recency;
mod subjects;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

pub use api::v1::ActivityKind as Kind;
use api::{FunctionName, Message, NodeId, Timestamp, i18n};
use serde::{Deserialize, Serialize};

pub(crate) use crate::migrate::events::is_recovery_without_id;
use crate::state::{State, apply::Change, command::Actor, message_ids::stored};
pub(crate) use subjects::{About, kind_of_note, quotes, words};

/// The maximum number of stored events. This covers several days on a quiet bramble, and typically takes about 130 KB
/// in a snapshot.
pub const MAX_EVENTS: usize = 400;

/// The period during which a repeated event is not recorded.
pub(crate) const REPEAT_WINDOW: Duration = Duration::from_secs(600);

/// An entry of the activity list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When the event happened.
    pub time: Timestamp,
    /// What happened. It is never [`Kind::Unknown`] once the state has been loaded.
    #[serde(default)]
    pub kind: Kind,
    /// Who caused the event.
    pub actor: Actor,
    /// The function concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<FunctionName>,
    /// The node concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The users and namespaces concerned, apart from the actor and the namespace of `function`. A pupil is listed by
    /// the name that their user and their namespace share.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub names: BTreeSet<String>,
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
    /// An event that names a user, a namespace or a pupil must say so in `about`, or it outlives a pupil who is erased.
    pub(crate) fn record(&mut self, kind: Kind, about: About, message: Message) {
        debug_assert!(about.name.is_some() || !subjects::needs_name(kind), "{kind:?}");
        let quoted = quotes(&message);
        let text = stored(message);
        let is_repeat = |event: &Event| event.text == text && self.is_recent(event);
        if *self.actor == Actor::Bramble && self.state.activity().rev().take(16).any(is_repeat) {
            return;
        }
        let mut event = Event {
            time: self.at,
            kind,
            actor: self.actor.clone(),
            function: about.function,
            node: about.node,
            names: about.name.into_iter().collect(),
            text,
        };
        event.add_quoted_names(self.state, &quoted);
        let activity = &mut self.state.activity;
        while activity.len() >= MAX_EVENTS {
            activity.pop_front();
        }
        activity.push_back(Arc::new(event));
    }
}

#[cfg(test)]
mod tests;
