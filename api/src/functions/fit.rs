//! `/api/v1/fit`: checks whether the bramble has capacity for some functions, without deploying them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Message, functions::openfaas::FunctionDeployment, i18n};

/// The maximum number of functions in one request.
pub const MAX_FUNCTIONS: usize = 100;

/// Body of POST `/api/v1/fit`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FitQuestion {
    /// Up to 100 deployments, checked in order. Each is checked against the capacity that the earlier ones leave. An
    /// entry with only `service` and `namespace` refers to the function as currently deployed.
    pub functions: Vec<FunctionDeployment>,
    /// The number of replicas of each function. Defaults to the number that a real deployment would start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u64>,
    /// Whether these are new functions, as opposed to updates of existing ones.
    #[serde(default)]
    pub new: bool,
}

/// The result of checking one deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fit {
    /// Whether the name is available.
    pub name: NameIs,
    /// The requested name, or a similar available name if the requested one cannot be used.
    pub free_name: String,
    /// Why the deployment would be rejected. Problems with its name or secrets are reported in other fields.
    #[serde(flatten, with = "i18n::problem")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub problem: Option<Message>,
    /// The secrets that the function uses but that do not exist in its namespace.
    pub missing_secrets: Vec<String>,
    /// The capacity for the function's replicas. Omitted if the deployment cannot be parsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room: Option<Room>,
}

/// Whether a function name is available.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NameIs {
    /// The name is available.
    Free,
    /// Another function in the namespace has this name.
    Taken,
    /// The name is not valid.
    Invalid,
}

/// The capacity for a function's replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Room {
    /// The number of replicas that the function would have.
    pub replicas: u64,
    /// The maximum number of replicas, including existing ones.
    pub most: u32,
    /// The factor that limits the number of replicas.
    pub limit: RoomLimit,
    /// The memory request of each replica, in bytes.
    pub memory_bytes: u64,
    /// Whether the bramble knows the image. An unknown image is assumed to run on every node; no registry is contacted.
    pub image_known: bool,
    /// The capacity of each node, sorted by name.
    pub nodes: Vec<NodeRoom>,
}

/// The factor that limits the number of replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RoomLimit {
    /// The capacity of the nodes.
    Nodes,
    /// The namespace's quota.
    Quota,
    /// The function's `com.openfaas.scale.max` label.
    Maximum,
}

/// The capacity for a function on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeRoom {
    /// The node's name.
    pub name: String,
    /// The maximum number of replicas on this node, including existing ones.
    pub most: u32,
    /// The reason why no replica fits on this node.
    #[serde(flatten, with = "i18n::reason")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub reason: Option<Message>,
    /// Free memory in bytes. Present only if the node has too little memory for a replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
}
