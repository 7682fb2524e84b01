//! The list of problems, and the settings for notifications (docs/operating/problems.md).

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::problem_kind::ProblemKind;
use crate::{Message, i18n, nodes::sensors::Severity};

/// A description of something that needs an admin's attention.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProblemDetails {
    /// The problem's id, as `KIND` or `KIND:SUBJECT`. An example is `node-lost:pi-4b-7f2a`.
    pub id: String,
    /// A stable identifier, such as `node-lost`.
    pub kind: String,
    /// The severity.
    #[serde(default)]
    pub severity: Severity,
    /// A short summary.
    #[serde(flatten, with = "i18n::title")]
    #[schemars(!flatten, with = "Message")]
    pub title: Message,
    /// An explanation of the problem.
    #[serde(flatten, with = "i18n::text")]
    #[schemars(!flatten, with = "Message")]
    pub text: Message,
    /// How to fix the problem.
    #[serde(flatten, with = "i18n::fix")]
    #[schemars(!flatten, with = "Message")]
    pub fix: Message,
    /// The path of the portal page where the problem can be fixed.
    pub link: String,
}

impl ProblemDetails {
    /// Whether this is only a recommended precaution.
    pub fn is_advice(&self) -> bool {
        self.kind == ProblemKind::AppNotBackedUp.as_str()
    }
}

/// An entry in the list of problems.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListedProblem {
    /// The problem's description.
    #[serde(flatten)]
    pub details: ProblemDetails,
    /// When the problem was recorded, in RFC 3339 format. Omitted if the problem is very recent, or is caused by
    /// another problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<String>,
    /// Whether the problem currently exists. Only a muted problem can be listed as inactive.
    pub active: bool,
    /// Whether the problem stays muted after it is resolved.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub always_muted: bool,
}

/// A bramble's problems, with the most serious first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProblemList {
    /// The problems that need attention.
    pub problems: Vec<ListedProblem>,
    /// Recommended precautions, which do not mean that anything has failed. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advice: Vec<ListedProblem>,
    /// The problems that an admin has muted.
    pub muted: Vec<ListedProblem>,
}

/// A request to mute a problem.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct MuteProblem {
    /// Whether the problem stays muted if it is resolved and then recurs.
    pub always: bool,
}

/// The format in which notifications are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NotificationFormat {
    /// JSON that Slack, Discord and Home Assistant accept.
    Webhook,
    /// Plain text with the HTTP headers that the ntfy service expects.
    Ntfy,
}

/// A URL that may contain credentials.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct SecretUrl(pub String);

impl fmt::Debug for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// A request to set the receiver of notifications.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewReceiver {
    /// The format that the receiver expects.
    pub format: NotificationFormat,
    /// The receiver's URL, which is stored encrypted and never returned.
    pub url: SecretUrl,
}

/// A request to set the heartbeat address.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewHeartbeat {
    /// The address, which is stored encrypted and never returned.
    pub url: SecretUrl,
}

/// The status of notifications.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Notifications {
    /// The receiver's format, or null if there is no receiver.
    pub format: Option<NotificationFormat>,
    /// Whether a heartbeat address is set.
    pub heartbeat: bool,
    /// The number of unsent notifications about new or resolved problems.
    pub pending: usize,
    /// Why the last notification could not be sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receiver_error: Option<crate::Reason>,
    /// Why the last heartbeat could not be sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heartbeat_error: Option<crate::Reason>,
}
