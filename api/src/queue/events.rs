//! The events that can trigger a function, and the JSON that it receives (docs/functions/events.md).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Message, ToMessage, message, suggest::nearest};

/// The annotation that lists a function's events.
pub const ANNOTATION: &str = "bramble.events";

macro_rules! kinds {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// A kind of event. Kinds are stored in the replicated state, so a new kind may be used only after checking
        /// that the controllers' versions support it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum EventKind {
            $($(#[$doc])* #[serde(rename = $name)] $variant,)*
        }

        impl EventKind {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the event's name, such as `node.lost`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

kinds! {
    /// A node is admitted to the bramble.
    NodeJoined = "node.joined",
    /// A node is unplugged or becomes unreachable.
    NodeLost = "node.lost",
    /// A node shuts down or reboots on request.
    NodeStopped = "node.stopped",
    /// A lost or stopped node is back online.
    NodeReturned = "node.returned",
    /// A node is removed.
    NodeRemoved = "node.removed",
    /// Another node becomes the leader.
    LeaderChanged = "leader.changed",
    /// A function is deployed, or its code or settings are saved.
    FunctionDeployed = "function.deployed",
    /// A function is removed individually. Removing a whole namespace or class does not trigger this event.
    FunctionRemoved = "function.removed",
    /// Calls to a function start failing.
    FunctionFailing = "function.failing",
    /// Calls to a failing function succeed again.
    FunctionRecovered = "function.recovered",
    /// A replica crashes, cannot start or fails a health check.
    ReplicaFailed = "replica.failed",
    /// A queued call becomes a dead letter.
    CallFailed = "call.failed",
    /// A problem is added to the list of problems.
    ProblemBegan = "problem.began",
    /// A problem is resolved.
    ProblemEnded = "problem.ended",
    /// An app is deployed.
    AppDeployed = "app.deployed",
    /// An app is removed.
    AppRemoved = "app.removed",
    /// A backup is saved to a USB stick.
    BackupSaved = "backup.saved",
    /// An update of Bramble or the system starts.
    UpdateStarted = "update.started",
    /// An update fails or is cancelled.
    UpdateStopped = "update.stopped",
}

/// The request body that a function receives for an event. Fields may be added, but never changed or removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriggerEvent {
    /// Identifies the event within its bramble. Every triggered function receives the same id, including on retries.
    pub id: String,
    /// The kind of event.
    #[serde(rename = "type")]
    pub kind: EventKind,
    /// The time by the leader's clock, in RFC 3339 format.
    pub time: String,
    /// The user who caused the event, or `bramble`.
    pub actor: String,
    /// An English description.
    pub text: String,
    /// The affected function, as `name.namespace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
    /// The name of the affected node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The name of the affected app.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// The id of the problem that began or ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A name or pattern that matches no event.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.message())]
pub struct UnknownEvent(String);

impl ToMessage for UnknownEvent {
    fn message(&self) -> Message {
        let names: Vec<_> = EventKind::ALL.iter().map(|kind| kind.name().to_owned()).collect();
        let event = self.0.escape_debug().to_string();
        match nearest(&self.0.to_lowercase(), &names) {
            Some(meant) => message!(
                "spec.misspelt-event",
                "unknown event `{event}`; did you mean `{meant}`?",
                event,
                meant
            ),
            None => message!(
                "spec.unknown-event",
                "unknown event `{event}`; choose from {names}",
                event,
                names = names.join(", ")
            ),
        }
    }
}

/// Parses a list of names, and of patterns such as `node.*` or `*`.
///
/// # Errors
/// Returns the first entry that matches no event.
pub fn parse(list: &str) -> Result<BTreeSet<EventKind>, UnknownEvent> {
    let mut kinds = BTreeSet::new();
    for entry in list.split(',').flat_map(str::split_whitespace) {
        let matches = |kind: &EventKind| match entry.strip_suffix('*') {
            Some(prefix) => kind.name().starts_with(prefix),
            None => kind.name() == entry,
        };
        if !EventKind::ALL.iter().any(matches) {
            return Err(UnknownEvent(entry.chars().take(64).collect()));
        }
        kinds.extend(EventKind::ALL.iter().copied().filter(matches));
    }
    Ok(kinds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_names_and_patterns_are_expanded() {
        let expected = [EventKind::NodeLost, EventKind::AppDeployed, EventKind::AppRemoved];
        assert_eq!(parse(" node.lost,\napp.* node.lost,"), Ok(expected.into()));
        assert_eq!(parse("*").unwrap().len(), EventKind::ALL.len());
        assert!(parse(" ").unwrap().is_empty());
    }

    #[test]
    fn unknown_events_are_rejected_with_a_suggestion() {
        for (list, expected) in [
            ("app.*, Node_Lost", "`Node_Lost`; did you mean `node.lost`?"),
            ("weather.*", "choose from node.joined, node.lost"),
        ] {
            let error = parse(list).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn every_event_is_listed_in_the_manual_and_the_portal() {
        let manual = include_str!("../../../docs/functions/events.md");
        let portal = include_str!("../../../web/static/controls/events.js");
        for name in EventKind::ALL.iter().map(|kind| kind.name()) {
            assert!(manual.contains(&format!("| `{name}` |")), "{name}");
            assert!(portal.contains(&format!("{name:?}:")), "{name}");
        }
    }
}
