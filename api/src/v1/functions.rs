//! Functions and their replicas: `/api/v1/functions`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Event, Pupil, SourceInUse, Trigger};
use crate::{
    Message, Reason,
    functions::openfaas::FunctionStatus,
    i18n,
    ids::{NodeId, ReplicaId},
    leader::sync::Phase,
    memory::{Obstacle, Residence},
};

/// Response to GET and body of PUT `/api/v1/sleep`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sleep {
    /// The idle time in seconds after which a function sleeps, unless its labels specify otherwise. If omitted, a
    /// function sleeps only if its labels enable sleep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_seconds: Option<u32>,
}

/// Response to GET `/api/v1/functions/{namespace}/{name}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Function {
    /// The OpenFaaS fields.
    #[serde(flatten)]
    pub status: FunctionStatus,
    /// The function's version. Replicas of older versions are replaced.
    #[serde(default)]
    pub version: u64,
    /// The previous version, if it serves because the latest update does not work. `sentences` gives the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<Fallback>,
    /// Whether the latest version can start, and which version serves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<Trial>,
    /// The replicas and their nodes.
    pub placements: Vec<Placement>,
    /// The reason why each node cannot take another replica. Empty if all replicas can be placed.
    pub refusals: Vec<Refusal>,
    /// The status in human-readable sentences.
    #[serde(flatten, with = "i18n::sentences")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub sentences: Vec<Message>,
    /// A detailed explanation of the status with suggested fixes. Includes `sentences`.
    #[serde(flatten, with = "i18n::why")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub why: Vec<Message>,
    /// Whether the function's invocations are failing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failing: bool,
    /// The last error, if the function is failing or no invocation has succeeded since that error.
    #[serde(flatten, with = "i18n::error")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub error: Option<Message>,
    /// The first line of the failed response, if the function itself produced that response. Only visible to users who
    /// may change the function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_response: Option<String>,
    /// Recent events, newest first.
    pub events: Vec<Event>,
    /// The number of completed invocations by HTTP status, since the leader started counting.
    #[schemars(with = "BTreeMap<String, u64>")]
    pub invocations_by_code: BTreeMap<u16, u64>,
    /// The function's schedule and topics, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// The source code in use, if the function is deployed from source code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceInUse>,
    /// Whether earlier versions of source code are stored, which a function that now runs an image can also have.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_earlier_source: bool,
}

/// The previous version of a function, which serves instead of an update that does not work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fallback {
    /// The version, as in `placements`.
    pub version: u64,
    /// Its image.
    pub image: String,
    /// Whether the update has been given up. Otherwise it takes over as soon as it is ready.
    pub is_final: bool,
}

/// The trial of a function's latest version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trial {
    /// The number of the latest version.
    pub latest: u64,
    /// The number of the version that serves.
    pub serving: u64,
    /// The result so far.
    pub result: TrialResult,
    /// Why the latest version cannot start, with the file and line if they are known. Once it has passed, this names any
    /// Pi that still cannot run it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Reason>,
    /// The cause, what changed and which version serves. Omitted unless the previous version serves instead, or the code
    /// cannot be loaded. It is also one of the function's `sentences`, and its summary's `sentence`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<Reason>,
}

/// The result of a trial.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TrialResult {
    /// No replica has tried the version yet, or one is still starting.
    #[default]
    Pending,
    /// No Pi can take the version, or one cannot provide its code, packages or data files.
    Blocked,
    /// The version has started.
    Passed,
    /// The version cannot start, or stopped soon afterwards.
    Failed,
}

/// Response to a deployment, if there is anything to report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Deployed {
    /// Any change in who can call the function, followed by warnings.
    #[serde(flatten, with = "i18n::notes")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub notes: Vec<Message>,
}

/// One function in GET `/api/v1/functions`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionSummary {
    /// The OpenFaaS fields.
    #[serde(flatten)]
    pub function: FunctionStatus,
    /// The function's status.
    pub status: FunctionPhase,
    /// Whether the previous version serves, because the latest one cannot start. `status` then describes the previous one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub falls_back: bool,
    /// The status as a human-readable sentence.
    #[serde(flatten, with = "i18n::sentence")]
    #[schemars(!flatten, with = "Message")]
    pub sentence: Message,
    /// The number of ready replicas.
    pub ready: u32,
    /// The name of each replica's node.
    pub nodes: Vec<String>,
    /// The node and phase of each replica.
    pub placements: Vec<ReplicaAt>,
    /// Completed invocations per second, averaged over the last few seconds.
    pub rate: f64,
    /// The last error, if the function is failing or no invocation has succeeded since that error.
    #[serde(flatten, with = "i18n::error")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub error: Option<Message>,
    /// The pupil who owns the function, if it is part of a lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pupil: Option<Pupil>,
    /// Whether the user may only call this function. If so, only its name, namespace and pupil are filled in.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
    /// Whether the source code appears to use `bramble.map`. Omitted for an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses_map: Option<bool>,
}

/// A summary of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaAt {
    /// The name of the replica's node.
    pub node: String,
    /// The replica's phase.
    pub phase: Phase,
}

/// The status of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FunctionPhase {
    /// All desired replicas are ready.
    Ready,
    /// Some replicas are ready.
    PartlyReady,
    /// No replica is ready yet, but some are starting.
    Starting,
    /// No replica is ready, because there is no capacity or the image is not available yet.
    Waiting,
    /// The function's invocations are failing, its code cannot be loaded, or its replicas are failing and none is ready.
    /// In the first two cases, it may still have ready replicas or be asleep.
    Failing,
    /// The function has no replicas. The next invocation starts one.
    ScaledToZero,
}

/// One replica and its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Placement {
    /// The replica's id.
    pub replica: ReplicaId,
    /// The name of the replica's node.
    pub node: String,
    /// The id of the replica's node.
    pub node_id: NodeId,
    /// The replica's phase.
    pub phase: Phase,
    /// Why the replica is in this phase. Empty if no explanation is needed.
    #[serde(flatten, with = "i18n::reason")]
    #[schemars(!flatten, with = "Message")]
    pub reason: Message,
    /// The replica's state in its node's memory. An unloaded replica is still `ready`, because a call loads it.
    /// Omitted if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub residence: Option<Residence>,
    /// The reason why the replica cannot load, if one is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<Obstacle>,
    /// The number of restarts after a crash.
    pub restarts: u32,
    /// The version of the function that the replica runs.
    pub version: u64,
    /// The replica's HTTP address, as seen from its node. Omitted while it is not running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The version of the source code that the next invocation will run, if the function has source code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<u64>,
}

/// The reason why a node cannot take another replica of a function.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Refusal {
    /// The node's name.
    pub node: String,
    /// The reason, as a sentence.
    #[serde(flatten, with = "i18n::reason")]
    #[schemars(!flatten, with = "Message")]
    pub reason: Message,
}
