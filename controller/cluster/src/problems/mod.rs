//! Problems that need an admin's attention, and the notifications about them.
//!
//! ```text
//! state and reports ─► Survey ─► Tracker ─► ProblemAction::RecordProblems ─► events, and notices in the outbox
//! ```
//!
//! `views::problems` builds the survey, which lists the current problems. A notice is either an alert, sent when a
//! problem begins, or an all-clear, sent when it ends. The state holds only the open problems and the unsent notices,
//! which is enough for a new leader to neither repeat an alert nor lose an all-clear. [`outage`] handles alerts while
//! there is no leader.

mod action;
pub mod outage;
mod pacing;
#[cfg(test)]
mod tests;
mod tracker;

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionName, Message, NodeId, Reason, Revision, Timestamp,
    nodes::sensors::Severity,
    problems::ProblemKind,
    problems::{NotificationFormat, ProblemDetails},
};
use serde::{Deserialize, Serialize};

pub use action::ProblemAction;
pub use pacing::Pacing;
pub use tracker::{Onset, Survey, Tracker};

use crate::{
    sealed::Sealed,
    state::{State, message_ids::stored},
};

/// The maximum number of open problems in the state. The same limit applies to muted problems. Problems beyond the
/// limit are still shown to users.
pub const MAX_PROBLEMS: usize = 128;

pub(crate) const BACKUP_FAILED: &str = ProblemKind::BackupFailed.as_str();

/// The maximum number of unsent notices. The oldest are dropped first.
const MAX_NOTICES: usize = 2 * MAX_PROBLEMS;

/// The size limit for each of a problem's texts. A text can be long because it may quote a program's output.
const MAX_TEXT_BYTES: usize = 600;

/// Something that needs attention.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Problem {
    /// The problem's unique key. Unlike the id that users see, this does not change when a node is renamed.
    pub key: String,
    /// The description for users.
    pub details: ProblemDetails,
    /// The affected node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The affected function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<FunctionName>,
}

impl Problem {
    /// Creates a problem. `link` is the relevant page in the portal, and `texts` holds the title, the explanation and
    /// the suggested fix.
    pub fn new(id: &str, severity: Severity, link: &str, texts: [Message; 3]) -> Self {
        let [title, text, fix] = texts.map(bounded);
        Self {
            key: id.to_owned(),
            details: ProblemDetails {
                id: id.to_owned(),
                kind: id.split_once(':').map_or(id, |(kind, _)| kind).to_owned(),
                severity,
                title,
                text,
                fix,
                link: link.to_owned(),
            },
            node: None,
            function: None,
        }
    }
}

fn bounded(text: Message) -> Message {
    if text.len() <= MAX_TEXT_BYTES {
        return stored(text);
    }
    format!("{}…", &text[..text.floor_char_boundary(MAX_TEXT_BYTES)]).into()
}

/// A recorded problem that is not resolved yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct OpenProblem {
    pub(crate) problem: Problem,
    pub(crate) since: Timestamp,
    /// Whether the alert has been queued.
    announced: bool,
}

/// A muted problem.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mute {
    /// The problem.
    pub problem: Problem,
    /// Whether the problem stays muted after it is resolved.
    pub always: bool,
}

/// An unsent notification that a problem has begun (an alert) or ended (an all-clear).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Notice {
    /// The notice's serial number.
    pub number: u64,
    /// When the problem began or ended.
    pub at: Timestamp,
    /// Whether the notice reports that the problem has ended.
    pub resolved: bool,
    /// The problem.
    pub problem: Problem,
}

/// The service that receives notifications.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Receiver {
    /// The format that the service expects.
    pub format: NotificationFormat,
    /// The service's encrypted URL.
    pub url: Sealed,
}

/// The replicated data about problems and notifications.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problems {
    /// The receiver of notifications.
    pub receiver: Option<Receiver>,
    /// The encrypted heartbeat address.
    pub heartbeat: Option<Sealed>,
    /// The muted problems, by key.
    pub muted: BTreeMap<String, Mute>,
    /// The unsent notices, oldest first.
    pub outbox: Vec<Notice>,
    /// The reason why the latest backup failed, keyed by the node with the USB stick.
    pub(crate) backup_failures: BTreeMap<NodeId, Reason>,
    /// When a USB stick was last confirmed to hold an up-to-date backup, even if no new backup had to be written.
    pub(crate) backup_verified: Option<Timestamp>,
    pub(crate) open: BTreeMap<String, OpenProblem>,
    last_notice: u64,
    /// The revision at which the latest outage was recorded.
    last_outage: Revision,
}

impl Problems {
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the notices to send in the next message. One message never mixes new and resolved problems, and notices
    /// about the same problem are sent in order.
    pub fn next_message(&self) -> Vec<Notice> {
        let resolved = self.outbox.first().is_some_and(|notice| notice.resolved);
        let mut seen = BTreeSet::new();
        let earliest = self
            .outbox
            .iter()
            .filter(|notice| seen.insert(notice.problem.key.clone()));
        earliest
            .filter(|notice| notice.resolved == resolved)
            .cloned()
            .collect()
    }

    /// Returns the permanently muted problems, for a backup. Problems about nodes are omitted, because the backup may
    /// be restored to a bramble with different nodes.
    pub(crate) fn permanent_mutes(&self) -> Option<Vec<Mute>> {
        let permanent = self
            .muted
            .values()
            .filter(|mute| mute.always && mute.problem.node.is_none());
        Some(permanent.cloned().collect::<Vec<_>>()).filter(|mutes| !mutes.is_empty())
    }
}

impl State {
    /// The data about problems and notifications.
    pub fn problems(&self) -> &Problems {
        &self.problems
    }
}
