//! Defines every change of the state as one enum: what is proposed, stored and applied.
//!
//! A command holds the decision, its author and time, and everything the decision was based on (capacities,
//! requests), so that applying it needs no rule that another version of this program might have changed.

mod words;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use api::{
    Devices, FunctionName, FunctionSpec, NodeFacts, NodeId, Platform, ReplicaId, Revision, SessionId,
    Timestamp,
    gateway::GatewaySettings,
    images::{Cleaned, ImageFacts},
    join::BrambleId,
    light::LightSettings,
    power::PowerAction,
    source::Source,
    totals::FunctionTotals,
    versioned::Versioned,
};
use serde::{Deserialize, Serialize};

use crate::{
    access::{namespaces::Namespace, permissions::Role, tokens::Token, users::User},
    backup::Item,
    functions::secrets::SecretName,
    kv::KeyChanges,
    lessons::{Lesson, Pupil},
    nodes::{NodePhase, autopilot::ControllerPreference},
    placement::{FunctionPrecondition, PhaseChange, Placement, Preconditions},
    queue::QueuedCall,
    sealed::Sealed,
    settings::{https::HttpsChange, sticks::StickBackups},
    updates::UpdateChange,
};

/// One change of the state, as it goes into the log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Command {
    /// When it was proposed, by the proposer's clock.
    pub at: Timestamp,
    /// Who requested it.
    pub actor: Actor,
    /// The change.
    pub action: Action,
}

impl Versioned for Command {
    const NAME: &'static str = "command";
    const VERSION: u32 = 1;
    const NEWEST: u32 = 2;
    const EXACT: bool = true;

    fn version(&self) -> u32 {
        if self.action.needs_version_2() { 2 } else { 1 }
    }
}

impl Command {
    /// A decision of the bramble itself at `at`.
    pub fn by_bramble(at: Timestamp, action: Action) -> Self {
        Self {
            at,
            actor: Actor::Bramble,
            action,
        }
    }

    /// A request of the user `name` at `at`.
    pub fn by_user(name: &str, at: Timestamp, action: Action) -> Self {
        Self {
            at,
            actor: Actor::User(name.to_owned()),
            action,
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (by {})", self.action, self.actor)
    }
}

/// The author of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Actor {
    /// A signed-in user, by name.
    User(String),
    /// The bramble itself.
    Bramble,
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => f.write_str(name),
            Self::Bramble => f.write_str("bramble"),
        }
    }
}

/// The changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Found the bramble, once.
    Found {
        /// Its name.
        name: String,
    },
    /// Admit a node, also one that was removed.
    AdmitNode {
        /// Id of the node.
        id: NodeId,
        /// Facts about it.
        facts: Box<NodeFacts>,
        /// Whether it runs a controller.
        controller: bool,
        /// Whether its agent has yet to report for the first time: it was admitted, and takes part from then on.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        awaited: bool,
    },
    /// Refuse a node that waits to be admitted, also when it asks again.
    RefuseNode {
        /// Id of the node.
        id: NodeId,
        /// The name it gives itself.
        name: String,
    },
    /// Record a rejected join attempt in the activity list.
    NoteAttempt {
        /// Which node was rejected, and why: a sentence.
        text: String,
    },
    /// Start or stop the controller of a node.
    SetController {
        /// Id of the node.
        id: NodeId,
        /// Whether it runs one from now on.
        controller: bool,
    },
    /// Set whether a user wants a node to be a controller.
    WishController {
        /// Id of the node.
        id: NodeId,
        /// The preference.
        wish: ControllerPreference,
    },
    /// Set the number of controllers.
    WantControllers {
        /// The number; `None` chooses it by the number of nodes.
        count: Option<u8>,
    },
    /// Rename a node.
    NameNode {
        /// Id of the node.
        id: NodeId,
        /// Its name from now on.
        name: String,
    },
    /// Update a node's facts: new address, more memory, another version.
    UpdateFacts {
        /// Id of the node.
        id: NodeId,
        /// Its present facts.
        facts: Box<NodeFacts>,
    },
    /// Mark a node as down or up. Up ends an order to its machine: that was carried out, or does not count any more.
    MarkNode {
        /// Id of the node.
        id: NodeId,
        /// Whether it reports to the leader.
        phase: NodePhase,
    },
    /// Cordon a node, so that no new replica is placed on it, or uncordon it.
    Cordon {
        /// Id of the node.
        id: NodeId,
        /// Whether it is cordoned from now on.
        cordoned: bool,
    },
    /// Cordon a node, and move its replicas to other nodes, as far as these have room. Uncordoning it ends both.
    DrainNode {
        /// Id of the node.
        id: NodeId,
    },
    /// Have machines shut down or reboot, once others have taken over the work of their nodes.
    Power {
        /// What they do.
        action: PowerAction,
        /// The nodes, each with the [incarnation](api::sync::SyncRequest::incarnation) of its program: the order does not count
        /// for a later one.
        nodes: BTreeMap<NodeId, u64>,
    },
    /// Set which devices of a node functions may use.
    AllowDevices {
        /// Id of the node.
        id: NodeId,
        /// The complete set from now on; an empty one revokes all.
        devices: Devices,
    },
    /// Remove a node from the bramble for good.
    RemoveNode {
        /// Id of the node.
        id: NodeId,
    },
    /// Replace a node whose card was flashed anew: the new node takes over the settings of the old one, which is
    /// removed.
    ReplaceNode {
        /// The new node.
        id: NodeId,
        /// The old node.
        old: NodeId,
    },
    /// Record that a node has become the leader.
    Lead {
        /// Id of the node.
        id: NodeId,
    },
    /// Deploy a function, or deploy it again: always replaces its replicas, because the same image name may mean a
    /// newer image.
    PutFunction {
        /// The spec to run.
        spec: Arc<FunctionSpec>,
        /// Whether the function must exist.
        expect: Expect,
    },
    /// Deploy a function with source code, or deploy it again: replaces its replicas, unless only the source code differs.
    DeploySource {
        /// The spec to run; its image is the runtime.
        spec: Arc<FunctionSpec>,
        /// The source code.
        source: Arc<Source>,
        /// Whether the function must exist.
        expect: Expect,
    },
    /// Change the source code of a function that has some.
    ChangeSource {
        /// The function.
        name: FunctionName,
        /// The source code, in the same language.
        source: Arc<Source>,
        /// The version that was edited, which must be the current one; `None` replaces any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        based_on: Option<u64>,
    },
    /// Remove a function and its replicas.
    RemoveFunction {
        /// The function.
        name: FunctionName,
    },
    /// Set the number of replicas of a function, within the limits of its labels.
    ScaleFunction {
        /// The function.
        name: FunctionName,
        /// The number; 0 is allowed.
        replicas: u32,
        /// The load that needs this number; empty where a user set it, or an invocation woke the function.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        reason: String,
    },
    /// The same by a decision of the bramble, which a user's comes before: refused once the function has changed.
    Rescale {
        /// The function.
        name: FunctionName,
        /// What the decision relied on.
        relies_on: FunctionPrecondition,
        /// The same: [`crate::functions::Function::scaled_by_load`].
        scaled_by_load: bool,
        /// The number; 0 is allowed.
        replicas: u32,
        /// The load that needs this number; empty where an invocation woke the function.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        reason: String,
    },
    /// Place replicas and drain others, if what the planner relied on still holds.
    Assign {
        /// What the planner relied on.
        relies_on: Preconditions,
        /// New replicas.
        place: Vec<Placement>,
        /// Replicas to drain.
        drain: BTreeSet<ReplicaId>,
    },
    /// Update a node's replicas from its report: only what differs from the state.
    ReplicaPhases {
        /// The node that reports; replicas elsewhere are not affected.
        node: NodeId,
        /// Phases that changed.
        changes: BTreeMap<ReplicaId, PhaseChange>,
        /// Draining replicas that no longer exist.
        gone: BTreeSet<ReplicaId>,
    },
    /// Image facts as earlier versions of this program stored them. Has no effect any more.
    PutImageFacts {
        /// The image, as functions name it.
        image: String,
        /// Its platforms.
        platforms: BTreeSet<Platform>,
    },
    /// Store the result of looking up a function's image.
    PinImage {
        /// The function.
        function: FunctionName,
        /// Version of the function; the next version is looked up anew.
        version: u64,
        /// What its name refers to, or why it was not found.
        facts: Arc<ImageFacts>,
    },
    /// Register an image that a user pushed to this bramble.
    PutImage {
        /// Its name, as users write it.
        name: String,
        /// What the name refers to from now on.
        facts: Arc<ImageFacts>,
    },
    /// Forget a pushed image.
    RemoveImage {
        /// Its name, as users write it.
        name: String,
    },
    /// Record that a node removed images to free space.
    CleanImages {
        /// The node.
        node: NodeId,
        /// What it removed.
        cleaned: Cleaned,
    },
    /// Create or change a secret.
    PutSecret {
        /// Namespace and name.
        name: SecretName,
        /// The value, sealed with the bramble's key.
        value: Sealed,
        /// Whether the secret must exist.
        expect: Expect,
    },
    /// Remove a secret.
    RemoveSecret {
        /// Namespace and name.
        name: SecretName,
    },
    /// Store a controller's copy of the key that secrets are sealed with.
    PutKey {
        /// The controller.
        node: NodeId,
        /// Id of the key.
        id: String,
        /// The key, encrypted for that controller alone.
        key: Sealed,
    },
    /// Store the authority that issues certificates to new nodes.
    PutAuthority {
        /// Certificate of the bramble's authority, PEM.
        certificate: String,
        /// Its key, sealed with the bramble's key.
        key: Sealed,
    },
    /// Set the code that permits choosing the first admin password.
    PutFirstVisitCode {
        /// The code.
        code: String,
    },
    /// Have a node identify itself with its light, or end that.
    Identify {
        /// Id of the node.
        id: NodeId,
        /// Until when, by the proposer's clock; `None` ends it.
        until: Option<Timestamp>,
    },
    /// Set how all lights shine.
    SetLights {
        /// The settings.
        settings: LightSettings,
    },
    /// Set whether functions sleep whose labels do not say so.
    SetSleep {
        /// How many seconds nobody has to have called them; `None` lets them stay.
        after_s: Option<u32>,
    },
    /// Set how all gateways work.
    SetGateway {
        /// The settings.
        settings: GatewaySettings,
    },
    /// Create a user, or change their password or role, as earlier versions of this program knew users.
    PutUser {
        /// The name they sign in with.
        name: String,
        /// Hash of the password, as a PHC string.
        password_hash: String,
        /// Their role.
        role: Role,
    },
    /// Store a new session of the portal.
    OpenSession {
        /// Id of the session.
        id: SessionId,
        /// Its user.
        user: String,
        /// The program that opens it: "Firefox on Android".
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<String>,
    },
    /// Remove sessions: their users signed out, or were inactive for long.
    CloseSessions {
        /// The sessions.
        ids: BTreeSet<SessionId>,
    },
    /// Create or change a user. A changed password ends their sessions and tokens, a changed role does not.
    SaveUser {
        /// The name they sign in with.
        name: String,
        /// The user from now on.
        user: User,
        /// Whether the user must exist.
        expect: Expect,
    },
    /// Give an admin the password on the card of a node, for people who forgot theirs. Each counts once.
    TakeCardPassword {
        /// The node.
        node: NodeId,
        /// The name the admin signs in with.
        name: String,
        /// Hash of the password, as a PHC string: the same for the same password.
        password_hash: String,
    },
    /// Remove a user, with their sessions and tokens.
    RemoveUser {
        /// The name.
        name: String,
    },
    /// Store a new token of a user.
    PutToken {
        /// The hash of the token.
        id: SessionId,
        /// What belongs to it.
        token: Token,
    },
    /// Remove tokens.
    RemoveTokens {
        /// Their hashes.
        ids: BTreeSet<SessionId>,
    },
    /// Create a namespace, or change it: replicas that reach something else from now on start again at once.
    PutNamespace {
        /// The name.
        name: String,
        /// The namespace from now on; its time and its owner stay as they are.
        namespace: Namespace,
        /// Whether the namespace must exist.
        expect: Expect,
    },
    /// Change a namespace that is there. Where its functions reach something else from now on, their replicas are replaced one by
    /// one.
    ChangeNamespace {
        /// The name.
        name: String,
        /// The namespace from now on; its time and its owner stay as they are.
        namespace: Namespace,
    },
    /// Remove a namespace, with its functions, its secrets, and the pupil it belongs to.
    RemoveNamespace {
        /// The name.
        name: String,
    },
    /// Begin a lesson.
    StartLesson {
        /// The code with which pupils join it.
        code: String,
        /// The lesson.
        lesson: Lesson,
    },
    /// Let a pupil join a lesson: makes a namespace, and the user of the same name, who changes things only there.
    JoinLesson {
        /// The code of the lesson.
        code: String,
        /// The name of the namespace and of the user.
        namespace: String,
        /// The pupil.
        pupil: Pupil,
        /// Id of a new session of this user, so that joining is one command.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        session: Option<SessionId>,
        /// The program that opens it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        client: Option<String>,
    },
    /// Pause a lesson, or go on with it.
    PauseLesson {
        /// The code of the lesson.
        code: String,
        /// Whether it is paused from now on.
        paused: bool,
    },
    /// End a lesson. Its pupils cannot sign in any more.
    EndLesson {
        /// The code of the lesson.
        code: String,
        /// Whether their namespaces stay, with everything in them.
        keep: bool,
    },
    /// Dissolve this bramble: its nodes move to another one.
    Dissolve {
        /// The other bramble.
        into: BrambleId,
        /// Whether a user agreed to lose what this bramble holds; without that, the command is refused if there is
        /// anything.
        give_up: bool,
    },
    /// Checkpoint the invocation totals.
    CheckpointTotals {
        /// The functions whose totals changed, with their complete totals.
        totals: BTreeMap<FunctionName, FunctionTotals>,
    },
    /// Queue calls whose requests a majority of the controllers has.
    QueueCalls {
        /// Name of the file with the requests.
        file: String,
        /// Its size.
        bytes: u64,
        /// The calls, in the order of the file.
        calls: Vec<QueuedCall>,
        /// The functions that are called by their schedules, and since when that is so.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        fired: BTreeMap<FunctionName, Timestamp>,
    },
    /// Note how queued calls ended.
    SettleCalls {
        /// Calls that are done, or deleted by a user.
        done: BTreeSet<u64>,
        /// Calls that were given up, and why.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        failed: BTreeMap<u64, String>,
    },
    /// Try calls again that were given up.
    RetryCalls {
        /// Their numbers.
        calls: BTreeSet<u64>,
    },
    /// Record the session at the MQTT broker for the next leader.
    RecordMqtt {
        /// The whole record.
        record: Arc<crate::queue::topics::Record>,
    },
    /// Bring another version of this program to all nodes, one after another.
    ChangeUpdate {
        /// What changes.
        change: UpdateChange,
    },
    /// Change what functions keep in the key-value store; refused as a whole if any of it has changed since.
    WriteKeys {
        /// The changes of each function.
        functions: BTreeMap<FunctionName, KeyChanges>,
    },
    /// Delete what a function keeps in the key-value store, for a user.
    DeleteKeys {
        /// The function.
        name: FunctionName,
        /// One key; `None` deletes all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        key: Option<String>,
    },
    /// Add what a backup holds and this bramble lacks. A large backup takes several commands; one without items follows once the
    /// queued calls are there, too.
    Restore {
        /// Revision of the bramble that the backup was made of. This one's goes on behind it, so that versions of source code stay in
        /// order.
        revision: Revision,
        /// A part of what the backup holds.
        items: Vec<Item>,
    },
    /// Switch backups to USB sticks on or off.
    SetStickBackups {
        /// What they are sealed with; `None` switches them off.
        sticks: Option<StickBackups>,
    },
    /// Tell in the activity list what came of a backup, or what else is on a USB stick.
    NoteBackup {
        /// A sentence.
        text: String,
        /// The node with the USB stick, if it is about one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<NodeId>,
        /// Whether a new backup is on that stick.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        saved: bool,
    },
    /// Set the name that the portal shows.
    SetPortalName {
        /// The name; `None` is that of the bramble.
        name: Option<String>,
    },
    /// Set the time zone of quiet hours, and of schedules that name none.
    SetTimeZone {
        /// Its name, such as `Europe/Berlin`; `None` is that of the leader's card.
        zone: Option<String>,
    },
    /// Set the code in the projector's link, with which anybody may watch.
    SetShowCode {
        /// The code; `None` ends the link.
        code: Option<String>,
    },
    /// Change certificates or settings of HTTPS.
    ChangeHttps {
        /// What changes.
        change: HttpsChange,
    },
    /// Apply an action that the leader has checked against the shares, in place of the totals that `apply` enforces for source code
    /// and restored data.
    Admitted {
        /// The action.
        action: Box<Action>,
        /// If it saves source code: the most that its namespace may hold afterwards. The oldest earlier versions make room.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        source_bytes: Option<u64>,
    },
}

impl Action {
    /// Whether it has a field that controllers before 0.7 would drop: shares, or a schedule without the cron topic.
    pub fn needs_version_2(&self) -> bool {
        self.sets_shares() || self.has_standalone_schedule()
    }

    /// Whether it stores a namespace for which an admin has set shares.
    pub(crate) fn sets_shares(&self) -> bool {
        match self {
            Self::PutNamespace { namespace, .. } | Self::ChangeNamespace { namespace, .. } => {
                !namespace.shares.is_empty()
            }
            Self::Restore { items, .. } => items.iter().any(
                |item| matches!(item, Item::Namespace { namespace, .. } if !namespace.shares.is_empty()),
            ),
            _ => false,
        }
    }

    /// Whether it adds data that stays. A controller with a full card refuses that, and goes on with the rest: what
    /// keeps the bramble running, and what frees space.
    pub fn takes_space(&self) -> bool {
        matches!(
            self,
            Self::PutFunction { .. }
                | Self::DeploySource { .. }
                | Self::ChangeSource { .. }
                | Self::WriteKeys { .. }
                | Self::PutImage { .. }
                | Self::PutSecret { .. }
                | Self::QueueCalls { .. }
                | Self::CheckpointTotals { .. }
                | Self::NoteAttempt { .. }
                | Self::SaveUser {
                    expect: Expect::Absent,
                    ..
                }
                | Self::PutToken { .. }
                | Self::PutNamespace { .. }
                | Self::StartLesson { .. }
                | Self::JoinLesson { .. }
                | Self::Restore { .. }
                | Self::Admitted { .. }
        )
    }
}

/// Whether what a change is about must exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expect {
    /// It must not exist.
    Absent,
    /// It must exist.
    Present,
    /// Either.
    Any,
}
