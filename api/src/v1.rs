//! The JSON under `/api/v1/`: everything that OpenFaaS has no place for.

mod backup;
mod history;
mod kv;
mod lessons;
mod namespaces;
mod source;
mod updates;
mod users;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Message, MessageId,
    devices::Devices,
    ids::{NodeId, ReplicaId},
    join::BrambleId,
    light::{Light, LightSettings, QuietHours},
    node::BoardDetails,
    openfaas::FunctionStatus,
    power::PowerAction,
    sensors::{Sensors, Warning},
    sync::Phase,
};

pub use backup::{BackupSettings, ChangeBackups, LastBackup, NewBackup, PASSPHRASE_HEADER, Restored};
pub use history::{FunctionSample, History, NodeSample};
pub use kv::{KeptKey, KeptValue};
pub use lessons::{Copied, CopyFunction, Join, Joined, Lesson, NewLesson, PauseLesson, Pupil};
pub use namespaces::{ChangeNamespace, Namespace, Quota, Share};
pub use source::{
    FunctionSource, NewSource, SavedSource, SourceConflict, SourceInUse, SourceSaved, SourceVersion,
};
pub use updates::{NodeVersion, StartedUpdate, UpdateAddress, UpdatePhase, Updates};
pub use users::{
    CreatedToken, NewPassword, NewToken, NewUser, OpenSession, Token, User, UserChange, is_token, token,
};

/// The header that marks a response given while there is no leader. Its value is the age of the data in seconds.
pub const STALE: &str = "x-bramble-stale";

/// One node in GET `/api/v1/nodes`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Node {
    /// The node's name.
    pub name: String,
    /// The node's id.
    pub id: NodeId,
    /// The board's model name.
    pub board: String,
    /// The node's phase.
    pub phase: NodePhase,
    /// Whether the node is the leader.
    pub leader: bool,
    /// Whether the node runs a controller.
    pub controller: bool,
    /// Whether its controller has a vote. A controller gets one after catching up, unless it is a standby for a single
    /// voter. The bramble accepts changes while more than half of the voters are up. Omitted while there is no leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub votes: Option<bool>,
    /// Whether switching this node off would cause a loss of quorum. In a bramble of two nodes, only one votes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_on: bool,
    /// Whether the node should run a controller: `pinned` (always), `excluded` (never) or `none` (automatic).
    #[serde(rename = "wish", default)]
    pub controller_preference: String,
    /// Whether the node is cordoned. `phase` shows this only while the node is up.
    #[serde(default)]
    pub cordoned: bool,
    /// The pending power action, if any. The node's work moves to other nodes first, and the action is performed as it
    /// goes down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<PowerAction>,
    /// The memory visible to the operating system.
    pub memory_bytes: u64,
    /// The memory requested by the node's replicas.
    pub memory_requested_bytes: u64,
    /// The total memory that replicas may request, which excludes a reserve for the system.
    pub memory_for_replicas_bytes: u64,
    /// The available memory. Omitted until the node has reported to the current leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_available_bytes: Option<u64>,
    /// The number of CPU cores.
    pub cores: u32,
    /// The one-minute load average. Null until the node has reported.
    pub load: Option<f64>,
    /// Temperature, in degrees Celsius.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temperature_c: Option<f64>,
    /// The free space on the disk that holds the node's state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_free_bytes: Option<u64>,
    /// The time since boot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_seconds: Option<u64>,
    /// The preferred image platform.
    pub platform: String,
    /// All supported image platforms.
    pub platforms: Vec<String>,
    /// The name of the operating system.
    pub os: String,
    /// The engine that runs replicas: `docker` or `process`.
    pub engine: String,
    /// The address of the node-to-node port.
    pub address: String,
    /// The version of Bramble that the node runs.
    pub version: String,
    /// The number of replicas on the node, in any phase.
    pub replicas: u32,
    /// The node's problems and how to fix them, most severe first.
    pub warnings: Vec<String>,
    /// The message ids of `warnings`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings_i18n: Vec<Option<MessageId>>,
    /// The node's hardware and controller problems, in structured form.
    #[serde(default)]
    pub problems: Vec<Warning>,
    /// Sensor readings. Omitted until the node has reported to the current leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensors: Option<Sensors>,
    /// The name of an unresponsive node with the same board and serial number, which suggests that its card was
    /// reflashed. POST `/api/v1/nodes/{name}/replace` replaces that node with this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// The last state that the current leader sent to the status light, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub light: Option<Light>,
    /// The board's serial number, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// Details about the board.
    #[serde(default, skip_serializing_if = "BoardDetails::is_empty")]
    pub details: BoardDetails,
    /// Size of a memory page, in bytes.
    #[serde(default)]
    pub page_bytes: u32,
    /// The devices that the node offers to functions.
    #[serde(default)]
    pub devices: Devices,
    /// The devices that an admin has allowed functions to use on this node, whether or not they are present.
    #[serde(default)]
    pub devices_allowed: Devices,
}

/// Response to GET `/api/v1/nodes/{name}`: a node with human-readable details.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeInWords {
    /// The fields from the list of nodes.
    #[serde(flatten)]
    pub node: Node,
    /// Facts about the board and its condition, in display order.
    pub about: Vec<Fact>,
}

/// One fact about a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fact {
    /// The label, such as `Power supply`.
    pub title: String,
    /// The message id of `title`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title_i18n: Option<MessageId>,
    /// The value, as human-readable text.
    pub words: String,
    /// The message id of `words`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub words_i18n: Option<MessageId>,
}

/// Body of PUT `/api/v1/nodes/{name}/devices`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AllowDevices {
    /// All devices that functions may use on this node. An empty list revokes all access.
    pub allow: Vec<String>,
}

/// Body of POST `/api/v1/power` and `/api/v1/nodes/{name}/power`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Power {
    /// The action to perform.
    pub action: PowerAction,
}

/// Body of POST `/api/v1/nodes/{name}/identify` and `/api/v1/waiting/{id}/identify`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Identify {
    /// How long to blink, in seconds. Defaults to 60; 0 stops blinking.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u32>,
}

/// One node in GET `/api/v1/waiting`, which has asked to join and is waiting to be admitted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingNode {
    /// The node's id.
    pub id: NodeId,
    /// The name that the node proposes.
    pub name: String,
    /// The board's model name.
    pub board: String,
    /// The memory visible to the operating system.
    pub memory_bytes: u64,
    /// The fingerprint to compare with the one that the node displays, such as `k7q2-m9fd`.
    pub fingerprint: String,
    /// The address that the join request came from.
    pub address: String,
    /// The number of minutes since the first join request.
    pub waiting_minutes: u64,
    /// Whether the node was previously removed from this bramble.
    pub removed: bool,
    /// Whether the node's status light is currently showing the `identify` signal.
    #[serde(default)]
    pub identifies: bool,
    /// The name of an existing node with the same board and serial number, which suggests that its card was reflashed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

/// One bramble in GET `/api/v1/meetings`. It has the same join key as this one, but users have modified both, so they
/// stay separate until a user dissolves one of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Meeting {
    /// The other bramble's id.
    pub bramble: BrambleId,
    /// The model names of its discovered nodes, sorted by address.
    pub boards: Vec<String>,
    /// The address of one of its nodes, for opening its portal.
    pub address: String,
}

/// Body of POST `/api/v1/dissolve`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dissolve {
    /// The bramble that the nodes move to.
    pub into: BrambleId,
}

/// Body of POST `/api/v1/recover`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Recover {
    /// The bramble's name, as confirmation.
    pub bramble: String,
}

/// Body of PUT `/api/v1/lights`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLights {
    /// Brightness, in percent.
    pub brightness: u8,
    /// The daily period during which the lights stay off, such as `22:00-07:00`.
    #[serde(default)]
    pub quiet: Option<QuietHours>,
}

impl From<NewLights> for LightSettings {
    fn from(NewLights { brightness, quiet }: NewLights) -> Self {
        Self { brightness, quiet }
    }
}

/// Body of PUT `/api/v1/nodes/{name}/name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewName {
    /// The new name.
    pub name: String,
}

/// Response to GET and body of PUT `/api/v1/controllers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Controllers {
    /// The number of controllers: 1, 3 or 5. If omitted, it depends on the number of nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u8>,
}

/// Response to GET and body of PUT `/api/v1/sleep`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sleep {
    /// The idle time in seconds after which a function sleeps, unless its labels specify otherwise. If omitted, such
    /// functions never sleep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_seconds: Option<u32>,
}

/// Body of PUT `/api/v1/nodes/{name}/controller`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ControllerWish")]
pub struct NewControllerPreference {
    /// `pinned` (always a controller), `excluded` (never) or `none` (automatic).
    #[serde(rename = "wish")]
    pub preference: String,
}

/// Body of POST `/api/v1/first-visit`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FirstVisit {
    /// The first-visit code that each node displays.
    pub code: String,
    /// The new admin password.
    pub password: String,
}

impl std::fmt::Debug for FirstVisit {
    /// Omits code and password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FirstVisit(…)")
    }
}

/// The phase of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodePhase {
    /// The node is reporting and accepts replicas.
    Up,
    /// The node has not reported for several seconds. Its replicas run on other nodes.
    Down,
    /// The node has been admitted but has not reported yet.
    Joining,
    /// The node keeps its replicas but accepts no new ones.
    Cordoned,
}

/// Response to GET `/api/v1/functions/{namespace}/{name}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Function {
    /// The OpenFaaS fields.
    #[serde(flatten)]
    pub status: FunctionStatus,
    /// The function's version. Replicas of older versions are replaced. Bramble versions before 0.4 report 0.
    #[serde(default)]
    pub version: u64,
    /// The replicas and their nodes.
    pub placements: Vec<Placement>,
    /// The reason why each node cannot take another replica. Empty if all replicas can be placed.
    pub refusals: Vec<Refusal>,
    /// The status in human-readable sentences.
    pub sentences: Vec<String>,
    /// The message ids of `sentences`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sentences_i18n: Vec<Option<MessageId>>,
    /// A detailed explanation of the status with suggested fixes. Includes `sentences`.
    pub why: Vec<String>,
    /// The message ids of `why`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub why_i18n: Vec<Option<MessageId>>,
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
}

/// The schedule and topics that invoke a function automatically.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trigger {
    /// A human-readable description of the schedule and topics.
    pub by: String,
    /// The message id of `by`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_i18n: Option<MessageId>,
    /// The time of the last run. Omitted before the first run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<String>,
    /// The time of the next run, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Problems that prevent the function from running as configured, separated by full stops.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The message id of `problem`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_i18n: Option<MessageId>,
    /// A limitation that may be intended, such as a topic without a broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<String>,
    /// The message id of `notice`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice_i18n: Option<MessageId>,
    /// The runs that could not be queued since the current leader took over, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<DroppedRuns>,
}

/// Scheduled runs and MQTT messages for which no call was queued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DroppedRuns {
    /// The number of dropped runs.
    pub count: u64,
    /// The time of the last dropped run.
    pub last: String,
    /// The reason why the last run was dropped.
    pub reason: String,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
}

/// One function in GET `/api/v1/functions`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionSummary {
    /// The OpenFaaS fields.
    #[serde(flatten)]
    pub function: FunctionStatus,
    /// The function's status.
    pub status: FunctionPhase,
    /// The status as a human-readable sentence.
    pub sentence: String,
    /// The message id of `sentence`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentence_i18n: Option<MessageId>,
    /// The number of ready replicas.
    pub ready: u32,
    /// The name of each replica's node.
    pub nodes: Vec<String>,
    /// The node and phase of each replica.
    pub placements: Vec<ReplicaAt>,
    /// Completed invocations per second, averaged over the last few seconds.
    pub rate: f64,
    /// The last error from the source code, unless an invocation has succeeded since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The pupil who owns the function, if it is part of a lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pupil: Option<Pupil>,
}

/// A summary of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaAt {
    /// The name of the replica's node.
    pub node: String,
    /// The replica's phase.
    pub phase: Phase,
}

/// One queued call or dead letter in GET `/api/v1/calls`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueuedCall {
    /// The call's number in the queue.
    pub number: u64,
    /// The call's `X-Call-Id`.
    pub id: String,
    /// The function, as `name.namespace`.
    pub function: String,
    /// The time when the call was accepted.
    pub queued_at: String,
    /// The call's state.
    pub state: CallState,
    /// The number of attempts so far.
    pub attempts: u32,
    /// The reason why the call failed permanently.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
}

/// The state of a queued call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CallState {
    /// The call is waiting for its first attempt or for a retry.
    Waiting,
    /// The call is running.
    Running,
    /// The call failed permanently and is now a dead letter.
    Failed,
}

/// Response to GET `/api/v1/calls/{number}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueuedRequest {
    /// The fields from the list of calls.
    #[serde(flatten)]
    pub call: QueuedCall,
    /// The request's path and query.
    pub path: String,
    /// The request's headers, without credentials.
    #[schemars(with = "Vec<[String; 2]>")]
    pub headers: Vec<(String, String)>,
    /// The request's body, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// The request's body in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_base64: Option<String>,
    /// Whether the subpath, the query, most header values and the body are hidden, because the user may not change the
    /// function.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub redacted: bool,
}

/// Response to DELETE `/api/v1/calls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeletedCalls {
    /// The number of deleted calls.
    pub deleted: usize,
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
    /// No replica is ready, because they are failing.
    Failing,
    /// The function has no replicas. The next invocation starts one.
    ScaledToZero,
}

/// Response to GET `/api/v1/leader`: the leader, provided that it has a quorum. No sign-in is required.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leader {
    /// The node's name.
    pub name: String,
}

/// Response to GET `/api/v1/session`: the signed-in user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Session {
    /// The user's name.
    pub user: String,
    /// The user's role: `admin`, `deployer`, `invoker` or `viewer`.
    pub role: String,
    /// The user's permissions: `view_functions`, `change_functions`, `view_nodes`, `change_nodes`, `view_info`,
    /// `change_users`.
    pub permissions: Vec<String>,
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
    /// The reason for the phase, or empty if none is needed.
    pub reason: String,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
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
    pub reason: String,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
}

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
    pub text: String,
    /// The message id of `text`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text_i18n: Option<MessageId>,
}

/// One image in GET `/api/v1/images`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Image {
    /// The image's name, such as `ghcr.io/x/y:1`, or its digest if it has no name.
    pub name: String,
    /// The digest that the name currently refers to.
    pub digest: String,
    /// The platforms that the image supports.
    pub platforms: Vec<String>,
    /// The unpacked size. For a multi-platform image, the size of the largest variant.
    pub size_bytes: u64,
    /// The names of the nodes that have the image.
    pub nodes: Vec<String>,
    /// The names of the functions that use the image.
    pub used_by: Vec<String>,
    /// Whether this is a built-in image, which nodes create themselves.
    pub built_in: bool,
}

/// Response to POST `/api/v1/images`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PushedImages {
    /// The names of the images in the archive.
    pub images: Vec<String>,
    /// The name of the node that received the images. Other nodes copy them from there when needed.
    pub node: String,
}

/// The body of every error response under `/api/v1/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Error {
    /// The error and how to fix it, in English.
    pub error: String,
    /// The message id of `error`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_i18n: Option<MessageId>,
}

impl From<Message> for Error {
    fn from(message: Message) -> Self {
        let (error, error_i18n) = message.into_parts();
        Self { error, error_i18n }
    }
}
