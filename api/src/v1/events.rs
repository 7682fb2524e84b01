//! The activity log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, i18n};

/// An entry in the activity log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// The time of the event, in RFC 3339 format.
    pub time: String,
    /// What kind of thing happened. Use it instead of the text, whose wording may change.
    #[serde(default)]
    pub kind: ActivityKind,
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

/// What kind of thing happened. The part before the dot is what it happened to. A kind without a dot covers the other
/// events about such a thing, and more specific kinds may be added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ActivityKind {
    /// Another event about a function, its replicas or its data.
    Function,
    /// A function was deployed, or its code was changed.
    #[serde(rename = "function.deployed")]
    FunctionDeployed,
    /// A function's number of replicas changed.
    #[serde(rename = "function.scaled")]
    FunctionScaled,
    /// A function's image is unavailable.
    #[serde(rename = "function.waiting")]
    FunctionWaiting,
    /// Calls to a function started to fail.
    #[serde(rename = "function.failing")]
    FunctionFailing,
    /// Calls to a function succeed again.
    #[serde(rename = "function.recovered")]
    FunctionRecovered,
    /// A function's previous version serves, because its update does not work.
    #[serde(rename = "function.reverted")]
    FunctionReverted,
    /// A function was removed.
    #[serde(rename = "function.removed")]
    FunctionRemoved,
    /// A replica failed.
    #[serde(rename = "replica.failed")]
    ReplicaFailed,
    /// A queued call failed permanently.
    #[serde(rename = "call.failed")]
    CallFailed,
    /// Another event about a namespace.
    Namespace,
    /// A namespace was created.
    #[serde(rename = "namespace.created")]
    NamespaceCreated,
    /// A namespace was removed.
    #[serde(rename = "namespace.removed")]
    NamespaceRemoved,
    /// A secret was created or changed.
    Secret,
    /// A secret was removed.
    #[serde(rename = "secret.removed")]
    SecretRemoved,
    /// Another event about a user or their tokens.
    User,
    /// A user was removed.
    #[serde(rename = "user.removed")]
    UserRemoved,
    /// Another event about a class.
    Class,
    /// A pupil joined a class.
    #[serde(rename = "class.joined")]
    ClassJoined,
    /// A class was ended or deleted.
    #[serde(rename = "class.removed")]
    ClassRemoved,
    /// Another event about an app.
    App,
    /// An app was removed.
    #[serde(rename = "app.removed")]
    AppRemoved,
    /// A wheel was uploaded, or the package index was changed.
    Package,
    /// A wheel was removed.
    #[serde(rename = "package.removed")]
    PackageRemoved,
    /// An event about images.
    Image,
    /// An event about the Pis.
    Node,
    /// The replacement of a Pi started or ended.
    Replacement,
    /// An event about an update of Bramble or the system.
    Update,
    /// An event about a problem or about notifications.
    Problem,
    /// A setting was changed.
    Setting,
    /// An event about a backup.
    Backup,
    /// An event that fits no other kind.
    Other,
    /// The kind is missing, or this program does not know it.
    #[default]
    #[serde(other)]
    Unknown,
}

impl ActivityKind {
    /// Whether the text gives the cause of a function's failure, which can quote its code and its callers' data.
    pub const fn has_cause(self) -> bool {
        matches!(
            self,
            Self::FunctionWaiting | Self::FunctionFailing | Self::FunctionReverted | Self::ReplicaFailed
        )
    }
}
