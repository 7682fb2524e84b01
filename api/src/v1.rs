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

/// Header of answers that are given while nobody can lead: how old they are, in seconds.
pub const STALE: &str = "x-bramble-stale";

/// One node in GET `/api/v1/nodes`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Node {
    /// The node's name.
    pub name: String,
    /// The node's id.
    pub id: NodeId,
    /// The board, in plain words.
    pub board: String,
    /// `up`, `down`, `joining` or `cordoned`.
    pub phase: NodePhase,
    /// Whether it leads the bramble.
    pub leader: bool,
    /// Whether it runs a controller.
    pub controller: bool,
    /// Whether that controller has a vote. It gets one once it has caught up, unless it only keeps a copy beside a single
    /// voter; the bramble can be changed as long as more than half of the voters are up. Absent while there is no leader that
    /// could tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub votes: Option<bool>,
    /// Whether nothing could be changed any more if it were switched off, because too few of the voters would be left: of two
    /// Pis, one votes alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_on: bool,
    /// The user's preference for it as a controller: `pinned`, `excluded` or `none`.
    #[serde(rename = "wish", default)]
    pub controller_preference: String,
    /// Whether it is cordoned; its phase says so only while it is up.
    #[serde(default)]
    pub cordoned: bool,
    /// What its machine was told to do, if anything. While the node is up, others take over its work; once it is down, it does it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<PowerAction>,
    /// Memory that its operating system sees.
    pub memory_bytes: u64,
    /// Memory requested by its replicas.
    pub memory_requested_bytes: u64,
    /// Total memory that replicas may request: what the operating system sees, less the reserve.
    pub memory_for_replicas_bytes: u64,
    /// Memory that could still be used; absent until the node has reported to this leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_available_bytes: Option<u64>,
    /// Cores.
    pub cores: u32,
    /// Runnable processes on average over the last minute; absent until the node has reported.
    pub load: Option<f64>,
    /// Temperature, in degrees Celsius.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temperature_c: Option<f64>,
    /// Free space on the disk with the node's state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_free_bytes: Option<u64>,
    /// Time since the machine started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_seconds: Option<u64>,
    /// The best platform that it runs.
    pub platform: String,
    /// All platforms that it runs.
    pub platforms: Vec<String>,
    /// The operating system, in plain words.
    pub os: String,
    /// `docker` or `process`.
    pub engine: String,
    /// Address of its node-to-node port.
    pub address: String,
    /// Version of the program it runs.
    pub version: String,
    /// Replicas on it, in any phase.
    pub replicas: u32,
    /// Its problems, in plain sentences, each with its remedy; the worst first.
    pub warnings: Vec<String>,
    /// The message ids of `warnings`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings_i18n: Vec<Option<MessageId>>,
    /// Problems of the machine, in separate fields for programs.
    #[serde(default)]
    pub problems: Vec<Warning>,
    /// Readings of its sensors; absent until the node has reported to this leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sensors: Option<Sensors>,
    /// Name of the silent node that it seems to have been before its card was flashed anew: same board, same serial
    /// number. POST `/api/v1/nodes/{name}/replace` makes it the replacement of that node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// The last signal sent to its light; absent while this leader has sent none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub light: Option<Light>,
    /// The board's serial number, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<String>,
    /// Further facts about the board.
    #[serde(default, skip_serializing_if = "BoardDetails::is_empty")]
    pub details: BoardDetails,
    /// Size of a memory page, in bytes.
    #[serde(default)]
    pub page_bytes: u32,
    /// Devices that it offers to functions.
    #[serde(default)]
    pub devices: Devices,
    /// Devices that an admin permitted functions to use there, whether it has them at this moment or not.
    #[serde(default)]
    pub devices_allowed: Devices,
}

/// GET `/api/v1/nodes/{name}`: a node with all known facts, in plain words.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeInWords {
    /// The node, as in the list of all.
    #[serde(flatten)]
    pub node: Node,
    /// Its board and condition, in display order.
    pub about: Vec<Fact>,
}

/// One fact about a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Fact {
    /// The subject: `Power supply`.
    pub title: String,
    /// The message id of `title`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title_i18n: Option<MessageId>,
    /// The fact: `too weak 3 min ago`.
    pub words: String,
    /// The message id of `words`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub words_i18n: Option<MessageId>,
}

/// Body of PUT `/api/v1/nodes/{name}/devices`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AllowDevices {
    /// Names of all devices that functions may use on this node from now on; an empty list revokes all.
    pub allow: Vec<String>,
}

/// Body of POST `/api/v1/power` and `/api/v1/nodes/{name}/power`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Power {
    /// What the machines are to do.
    pub action: PowerAction,
}

/// Body of POST `/api/v1/nodes/{name}/identify` and `/api/v1/waiting/{id}/identify`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Identify {
    /// The duration, in seconds; absent is a minute, 0 ends it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u32>,
}

/// One node in GET `/api/v1/waiting`: it requested to join and may be admitted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingNode {
    /// Its id.
    pub id: NodeId,
    /// The name it gives itself.
    pub name: String,
    /// The board, in plain words.
    pub board: String,
    /// Memory that its operating system sees.
    pub memory_bytes: u64,
    /// The fingerprint that a user compares with the one shown by the node: `k7q2-m9fd`.
    pub fingerprint: String,
    /// The address of its join request.
    pub address: String,
    /// Whole minutes since its first join request.
    pub waiting_minutes: u64,
    /// Whether it was part of this bramble and was removed.
    pub removed: bool,
    /// Whether its light identifies it at this moment.
    #[serde(default)]
    pub identifies: bool,
    /// Name of the node that it seems to have been before its card was flashed anew: same board, same serial number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
}

/// One bramble in GET `/api/v1/meetings`: it has the same join key as this one, and users have modified both. Their
/// nodes stay apart until a user dissolves one of the two.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Meeting {
    /// Its id.
    pub bramble: BrambleId,
    /// Boards of its nodes in sight, in plain words, in the order of their addresses.
    pub boards: Vec<String>,
    /// Address of its portal: one of its nodes.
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
    /// Name of the bramble, typed by the user who is sure.
    pub bramble: String,
}

/// Body of PUT `/api/v1/lights`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLights {
    /// Brightness, in percent.
    pub brightness: u8,
    /// Hours of every day in which lights stay dark.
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

/// Answer of GET and body of PUT `/api/v1/controllers`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Controllers {
    /// Number of controllers: 1, 3 or 5; if absent, it depends on the number of nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u8>,
}

/// Answer of GET and body of PUT `/api/v1/sleep`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sleep {
    /// How many seconds nobody has to have called a function until its replicas are removed, if its labels do not say
    /// whether it may sleep; if absent, it stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_seconds: Option<u32>,
}

/// Body of PUT `/api/v1/nodes/{name}/controller`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ControllerWish")]
pub struct NewControllerPreference {
    /// `pinned`, `excluded` or `none`.
    #[serde(rename = "wish")]
    pub preference: String,
}

/// Body of POST `/api/v1/first-visit`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FirstVisit {
    /// The code that each node shows.
    pub code: String,
    /// The chosen admin password.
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
    /// It reports, and takes replicas.
    Up,
    /// It has not reported for some seconds; its replicas run elsewhere.
    Down,
    /// Admitted, and has not reported yet.
    Joining,
    /// Keeps its replicas and takes no new ones.
    Cordoned,
}

/// Answer of GET `/api/v1/functions/{namespace}/{name}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Function {
    /// The part that OpenFaaS clients see.
    #[serde(flatten)]
    pub status: FunctionStatus,
    /// Its version: replicas of an earlier one are being replaced. Zero from a bramble before 0.4.
    #[serde(default)]
    pub version: u64,
    /// The placements of its replicas.
    pub placements: Vec<Placement>,
    /// Why more replicas cannot be placed, node by node; empty if none is refused.
    pub refusals: Vec<Refusal>,
    /// Its status, in sentences: "2 of 6 replicas are ready."
    pub sentences: Vec<String>,
    /// The message ids of `sentences`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sentences_i18n: Vec<Option<MessageId>>,
    /// The reasons for its status, in sentences, with remedies; the same as `sentences` and more.
    pub why: Vec<String>,
    /// The message ids of `why`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub why_i18n: Vec<Option<MessageId>>,
    /// Its latest events, newest first.
    pub events: Vec<Event>,
    /// Number of invocations that ended, by HTTP status, since the leader began to count.
    #[schemars(with = "BTreeMap<String, u64>")]
    pub invocations_by_code: BTreeMap<u16, u64>,
    /// What it runs by, besides invocations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// Its source code, if it has that in place of an image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceInUse>,
}

/// What makes a function run by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trigger {
    /// `the schedule */5 * * * *`, `the MQTT topic garden/#`, or both, separated by `, and by`.
    pub by: String,
    /// The message id of `by`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_i18n: Option<MessageId>,
    /// The last run; absent before the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<String>,
    /// The next run, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Why it does not run as its annotations say. Several problems are separated by a full stop.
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
    /// The runs that could not be queued since the current leader took over; absent if there are none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped: Option<DroppedRuns>,
}

/// Scheduled runs and MQTT messages for which no call was queued.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DroppedRuns {
    /// How many.
    pub count: u64,
    /// When the last one was dropped.
    pub last: String,
    /// Why the last one was dropped.
    pub reason: String,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
}

/// One function in GET `/api/v1/functions`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FunctionSummary {
    /// The part that OpenFaaS clients see.
    #[serde(flatten)]
    pub function: FunctionStatus,
    /// Its status, in a word.
    pub status: FunctionPhase,
    /// Its status, in a sentence.
    pub sentence: String,
    /// The message id of `sentence`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sentence_i18n: Option<MessageId>,
    /// Replicas that take invocations.
    pub ready: u32,
    /// Names of the nodes that run it, once for each replica.
    pub nodes: Vec<String>,
    /// Its replicas, for clients that draw each one.
    pub placements: Vec<ReplicaAt>,
    /// Invocations that ended per second, over the last seconds.
    pub rate: f64,
    /// What its source code last failed with, unless an invocation has succeeded since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The pupil whose function it is, in a lesson.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pupil: Option<Pupil>,
}

/// Summary of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaAt {
    /// Name of its node.
    pub node: String,
    /// Its phase.
    pub phase: Phase,
}

/// One call in GET `/api/v1/calls`: it runs later, or was given up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueuedCall {
    /// Its number in the queue.
    pub number: u64,
    /// Its `X-Call-Id`.
    pub id: String,
    /// Name and namespace of the function.
    pub function: String,
    /// When it was accepted.
    pub queued_at: String,
    /// What is going on with it.
    pub state: CallState,
    /// How often the leader has tried it.
    pub attempts: u32,
    /// Why it was given up.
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
    /// It has not run yet, or is tried again later.
    Waiting,
    /// It runs.
    Running,
    /// It was given up.
    Failed,
}

/// Answer of GET `/api/v1/calls/{number}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QueuedRequest {
    /// The call, as in the list.
    #[serde(flatten)]
    pub call: QueuedCall,
    /// Path and query of its invocation.
    pub path: String,
    /// Its headers, without credentials.
    #[schemars(with = "Vec<[String; 2]>")]
    pub headers: Vec<(String, String)>,
    /// Its body, if that is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Any other body, in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_base64: Option<String>,
    /// Whether the rest of the path, the query, most header values and the body are hidden, because the user may not change the
    /// function.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub redacted: bool,
}

/// Answer of DELETE `/api/v1/calls`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeletedCalls {
    /// How many calls were deleted.
    pub deleted: usize,
}

/// The status of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FunctionPhase {
    /// All wanted replicas take invocations.
    Ready,
    /// Some do.
    PartlyReady,
    /// None does yet; some are being started.
    Starting,
    /// None does, because there is no room, or no image yet.
    Waiting,
    /// None does, because they fail.
    Failing,
    /// None is wanted; the next invocation starts one.
    ScaledToZero,
}

/// Answer of GET `/api/v1/leader`, which needs no sign-in: the node that leads, and is followed by a majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leader {
    /// The node's name.
    pub name: String,
}

/// Answer of GET `/api/v1/session`: the signed-in user.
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
    /// The replica.
    pub replica: ReplicaId,
    /// Name of its node.
    pub node: String,
    /// Id of its node.
    pub node_id: NodeId,
    /// Its phase.
    pub phase: Phase,
    /// The reason, in a plain sentence; empty if the phase says it all.
    pub reason: String,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
    /// How often it was restarted after it died.
    pub restarts: u32,
    /// Version of the function that it runs.
    pub version: u64,
    /// Its HTTP address, as seen from its own node; absent while it does not run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Version of the source code that its next call runs; absent without any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<u64>,
}

/// Why one node takes no more replicas of a function.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Refusal {
    /// Name of the node.
    pub node: String,
    /// The reason, as a sentence.
    pub reason: String,
    /// The message id of `reason`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason_i18n: Option<MessageId>,
}

/// An event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// Its time, RFC 3339.
    pub time: String,
    /// Its author: a user's name, or `bramble` itself.
    pub actor: String,
    /// The function concerned, as `name.namespace`. It may have been removed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<String>,
    /// The present name of the node concerned, unless it has been removed since.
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
    /// Its name, as users write it: `ghcr.io/x/y:1`; its digest if it has none.
    pub name: String,
    /// The digest that the name refers to at this moment: `sha256:…`.
    pub digest: String,
    /// Its platforms.
    pub platforms: Vec<String>,
    /// Its size, unpacked; the largest if there are several platforms.
    pub size_bytes: u64,
    /// Names of the nodes that hold it.
    pub nodes: Vec<String>,
    /// Names of the functions that use it.
    pub used_by: Vec<String>,
    /// Whether nodes build it themselves.
    pub built_in: bool,
}

/// Answer of POST `/api/v1/images`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PushedImages {
    /// Names of the images that were in the archive.
    pub images: Vec<String>,
    /// Name of the node that has them now; the others fetch them from there when needed.
    pub node: String,
}

/// Body of every error under `/api/v1/`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Error {
    /// The error and its remedy.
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
