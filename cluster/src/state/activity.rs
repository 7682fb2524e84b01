//! The activity list: a bounded history of recent events.

use std::{sync::Arc, time::Duration};

use api::{FunctionName, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::state::{State, apply::Change, command::Actor};

/// How many events are kept: some days of a quiet bramble, under 100 KB in a snapshot.
pub const MAX_EVENTS: usize = 400;

/// How long the same event is not recorded again.
pub(crate) const QUIET: Duration = Duration::from_secs(600);

/// An entry of the activity list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its time.
    pub time: Timestamp,
    /// Its author.
    pub actor: Actor,
    /// The function concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<FunctionName>,
    /// The node concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The description, as a sentence.
    pub text: String,
}

impl State {
    /// The activity list, oldest first; at most [`MAX_EVENTS`].
    pub fn activity(&self) -> impl DoubleEndedIterator<Item = &Event> {
        self.activity.iter().map(Arc::as_ref)
    }
}

impl Change<'_> {
    /// Adds an event to the activity list. One that the bramble itself recorded lately is not repeated: a crash loop
    /// would push out everything else.
    pub(crate) fn record(&mut self, function: Option<FunctionName>, node: Option<NodeId>, text: String) {
        let lately = |event: &Arc<Event>| self.at.since(event.time) < QUIET && event.text == text;
        let activity = &mut self.state.activity;
        if *self.actor == Actor::Bramble && activity.iter().rev().take(16).any(lately) {
            return;
        }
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
