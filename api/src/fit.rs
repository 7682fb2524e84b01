//! What would become of a deployment, asked before it is made: `/api/v1/fit`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{MessageId, openfaas::FunctionDeployment};

/// Most functions in one question.
pub const MAX_FUNCTIONS: usize = 100;

/// Body of POST `/api/v1/fit`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FitQuestion {
    /// Up to 100 deployments; each takes its room from those after it. One with only `service` and `namespace` is that function as it
    /// is deployed.
    pub functions: Vec<FunctionDeployment>,
    /// So many replicas of each; without it, as many as deploying it would give.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u64>,
    /// Whether they are new functions, which replace none of the same name.
    #[serde(default)]
    pub new: bool,
}

/// What would become of one deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fit {
    /// Whether its name can be had.
    pub name: NameIs,
    /// Its name if that is free, or else a similar one that is.
    pub free_name: String,
    /// Why it would be refused, apart from its name and its secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The message id of `problem`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_i18n: Option<MessageId>,
    /// The secrets that it names and its namespace lacks.
    pub missing_secrets: Vec<String>,
    /// The room for its replicas; absent where it cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room: Option<Room>,
}

/// Whether a name can be had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NameIs {
    /// No function of the namespace has it.
    Free,
    /// A function of the namespace has it.
    Taken,
    /// No function can have it.
    Invalid,
}

/// The room for the replicas of a function.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Room {
    /// The replicas that it would have.
    pub replicas: u64,
    /// The most that it can have, with those that it has.
    pub most: u32,
    /// What allows no more.
    pub limit: RoomLimit,
    /// Bytes of memory that each replica requests.
    pub memory_bytes: u64,
    /// Whether the bramble knows its image. If not, the image is taken to suit every node; no registry is asked.
    pub image_known: bool,
    /// Every node, by name.
    pub nodes: Vec<NodeRoom>,
}

/// What limits the replicas of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RoomLimit {
    /// The nodes.
    Nodes,
    /// The quota of its namespace.
    Quota,
    /// Its label `com.openfaas.scale.max`.
    Maximum,
}

/// The room for a function on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeRoom {
    /// The node's name.
    pub name: String,
    /// The most replicas of the function there, with those that it has.
    pub most: u32,
    /// Why that is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
    /// Bytes of memory that are free, where the reason is that these are too few.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
}
