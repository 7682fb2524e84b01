//! The activity log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n};

/// An entry in the activity log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// The time of the event, in RFC 3339 format.
    pub time: String,
    /// The name of the user who caused the event, or `bramble` for automatic events.
    pub actor: String,
    /// The affected function, as `name.namespace`. It may no longer exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
    /// The current name of the affected node. Omitted if the node has been removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The description, as a sentence.
    #[serde(flatten, with = "i18n::text")]
    #[schemars(!flatten, with = "Message")]
    pub text: Message,
}
