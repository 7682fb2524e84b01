//! The replicated state of a bramble, as one value.
//!
//! Read through the getters; changed only by [`State::apply`], and by [`State::recover`] (module `apply`). Cloned for every
//! applied batch, so that readers keep their version: the values of the large maps are shared, and a clone copies pointers.
//!
//! Not here: values that change all the time (heartbeats, load, counters): [`crate::leader::memory`].

pub(crate) mod apply;
pub mod command;
pub mod outcome;
pub mod versions;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use api::{
    Cpu, Devices, Egress, FunctionName, FunctionSpec, Generation, Memory, NodeFacts, NodeId, ReplicaId,
    Revision, SessionId, Timestamp,
    gateway::GatewaySettings,
    images::{ImageFacts, built_in},
    join::BrambleId,
    light::LightSettings,
    settings::DEFAULT_NAME,
    sync::Phase,
    totals::FunctionTotals,
    versioned::Versioned,
};
use serde::{Deserialize, Serialize};

use crate::{
    access::{
        namespaces::{Lesson, Namespace},
        permissions::Role,
    },
    backup::StickBackups,
    functions::{
        secrets::{Keyring, Sealed, Secret, SecretName},
        source::SourceVersion,
    },
    kv::Keys,
    nodes::{autopilot::ControllerPreference, power::PowerOrder},
    queue::{Queue, topics},
    settings::https::Https,
    state::command::Actor,
    updates::Updates,
};

/// How many events are kept: some days of a quiet bramble, under 100 KB in a snapshot.
pub const MAX_EVENTS: usize = 400;

/// Maximum number of sessions: some classes with two devices each. `sessions::Uses` chooses which one makes room.
pub const MAX_SESSIONS: usize = 256;

/// Maximum number of users: a school's classes.
pub const MAX_USERS: usize = 512;

/// How many passwords on cards are remembered, so that none counts twice.
pub const MAX_CARD_PASSWORDS: usize = 64;

/// Maximum number of tokens of one user: one for each program and machine.
pub const MAX_TOKENS: usize = 16;

/// The replicated state of one bramble.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    pub(crate) revision: Revision,
    pub(crate) epoch: u64,
    pub(crate) name: String,
    pub(crate) leader: Option<NodeId>,
    pub(crate) nodes: BTreeMap<NodeId, Arc<Node>>,
    pub(crate) removed: BTreeSet<NodeId>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) refused: BTreeSet<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) controllers_wanted: Option<u8>,
    pub(crate) functions: BTreeMap<FunctionName, Arc<Function>>,
    pub(crate) replicas: BTreeMap<ReplicaId, Arc<Replica>>,
    pub(crate) next_replica: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) pushed: BTreeMap<String, Arc<ImageFacts>>,
    pub(crate) users: BTreeMap<String, User>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) sessions: BTreeMap<SessionId, Arc<Session>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) tokens: BTreeMap<SessionId, Arc<Token>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) card_passwords: Vec<SessionId>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) namespaces: BTreeMap<String, Arc<Namespace>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) lessons: BTreeMap<String, Arc<Lesson>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) secrets: BTreeMap<SecretName, Arc<Secret>>,
    #[serde(default, skip_serializing_if = "Keyring::is_empty")]
    pub(crate) keyring: Keyring,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) authority: Option<Authority>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) first_visit_code: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) worked: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) dissolved: Option<BrambleId>,
    #[serde(default, skip_serializing_if = "is_usual")]
    pub(crate) lights: LightSettings,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) identify: BTreeMap<NodeId, Timestamp>,
    pub(crate) totals: BTreeMap<FunctionName, Arc<FunctionTotals>>,
    #[serde(default, skip_serializing_if = "is_unused")]
    pub(crate) queue: Arc<Queue>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) mqtt: Option<Arc<topics::Record>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) kv: BTreeMap<FunctionName, Arc<Keys>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sleep_after_s: Option<u32>,
    #[serde(default, skip_serializing_if = "GatewaySettings::is_usual")]
    pub(crate) gateway: GatewaySettings,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sticks: Option<StickBackups>,
    #[serde(default, skip_serializing_if = "Updates::is_unused")]
    pub(crate) updates: Updates,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) portal_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time_zone: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) show_code: Option<String>,
    #[serde(default, skip_serializing_if = "Https::is_unused")]
    pub(crate) https: Https,
    pub(crate) activity: VecDeque<Arc<Event>>,
    pub(crate) routes_revision: u64,
}

impl Versioned for State {
    const NAME: &'static str = "state";
    const VERSION: u32 = 1;
    const NEWEST: u32 = 6;
    const EXACT: bool = true;

    /// Earlier versions of this program refuse what they would overlook, and lose: 0.1 queued calls and the sleep setting, 0.3
    /// also source code, what functions keep, the gateways' settings, namespaces, and what users may change in them, 0.4 also
    /// orders to switch Pis off or drain them, updates, and backups to USB sticks, 0.5 also the portal's name, the time zone, the
    /// projector's link, and HTTPS, 0.6 also shares, schedules without the cron topic, and the MQTT session.
    fn version(&self) -> u32 {
        let has_source = |function: &Arc<Function>| function.sources().next().is_some();
        let has_people = !self.tokens.is_empty()
            || !self.card_passwords.is_empty()
            || !self.namespaces.is_empty()
            || !self.lessons.is_empty()
            || self.users.values().any(|user| user.namespaces.is_some());
        let has_settings = !self.gateway.is_usual();
        let has_orders = self.nodes.values().any(|node| node.is_emptied());
        let texts = [&self.portal_name, &self.time_zone, &self.show_code];
        let mut namespaces = self.namespaces.values();
        if namespaces.any(|namespace| !namespace.shares.is_empty()) || self.has_new_triggers() {
            6
        } else if texts.iter().any(|text| text.is_some()) || !self.https.is_unused() {
            5
        } else if has_orders || self.sticks.is_some() || !self.updates.is_unused() {
            4
        } else if has_people || has_settings || !self.kv.is_empty() || self.functions.values().any(has_source)
        {
            3
        } else if !is_unused(&self.queue) || self.sleep_after_s.is_some() {
            2
        } else {
            1
        }
    }
}

/// The authority that issues certificates to nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Authority {
    /// The certificate, PEM. Nodes recognise their bramble by it.
    pub certificate: String,
    /// The key, sealed with the bramble's key.
    pub key: Sealed,
}

fn is_unused(queue: &Arc<Queue>) -> bool {
    **queue == Queue::default()
}

fn is_usual(lights: &LightSettings) -> bool {
    *lights == LightSettings::default()
}

/// One node, as the bramble knows it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Node {
    /// The facts it reports about itself.
    pub facts: NodeFacts,
    /// Whether it reports to the leader.
    pub phase: NodePhase,
    /// Whether it has never reported: admitted, and [`NodePhase::Down`] until its agent does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaited: bool,
    /// Whether it takes no new replicas. It keeps those that it has, unless it is drained, too.
    pub cordoned: bool,
    /// Whether a user drains it: only while it is cordoned.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    /// The order to its machine, if there is one. While the node is up, others take over its work; it goes off when it is marked
    /// as down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power: Option<PowerOrder>,
    /// Whether it runs a controller.
    pub controller: bool,
    /// The name that a user gave it, which replaces its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given_name: Option<String>,
    /// The user's preference for it as a controller.
    #[serde(default, skip_serializing_if = "ControllerPreference::is_none")]
    pub wish: ControllerPreference,
    /// Devices that an admin permitted functions to use on it, whether it has them or not.
    #[serde(default, skip_serializing_if = "Devices::is_empty")]
    pub devices_allowed: Devices,
    /// When it was admitted.
    pub joined: Timestamp,
    /// Revision at which its desired set changed last: the number of its [`Generation`].
    pub generation: u64,
    /// Revision at which its ability to take replicas last changed: phase, cordon, memory, cores, platforms, engine,
    /// devices. A placement planned at another epoch is stale.
    pub epoch: u64,
}

impl Node {
    /// Whether its replicas move to other nodes, as far as these have room.
    pub fn is_emptied(&self) -> bool {
        self.drained || self.power.is_some()
    }

    /// Whether its machine is to go off, and its turn has not come yet.
    pub fn is_leaving(&self) -> bool {
        self.power.is_some() && self.phase == NodePhase::Up
    }
}

/// Whether a node reports to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodePhase {
    /// Its agent reports to the leader.
    Up,
    /// Silent for longer than [`api::sync::SILENCE`]: its replicas run elsewhere.
    Down,
}

/// The desired state of one function.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Function {
    /// The current spec.
    pub spec: Arc<FunctionSpec>,
    /// Version of `spec`: the revision at which it was deployed, so that a function that is removed and deployed
    /// again never has an earlier version's number.
    pub version: u64,
    /// Wanted number of replicas.
    pub wanted: u32,
    /// Whether `wanted` follows the load: then it becomes smaller again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scaled_by_load: bool,
    /// When it was deployed first.
    pub created: Timestamp,
    /// When it was deployed last.
    pub updated: Timestamp,
    /// The image that its name refers to for this version; `None` until it was looked up, and for built-in images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Arc<ImageFacts>>,
    /// Specs of older versions that still have replicas which are not draining.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub older: BTreeMap<u64, Arc<FunctionSpec>>,
    /// The image that the name refers to for each of these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub older_images: BTreeMap<u64, Arc<ImageFacts>>,
    /// Its source code, if it has that in place of an image of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Arc<SourceVersion>>,
    /// Earlier versions of the source code, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_sources: Vec<Arc<SourceVersion>>,
    /// The source code for each of `older` that has any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub older_sources: BTreeMap<u64, Arc<SourceVersion>>,
    /// What replicas of `older` versions reach because they did when their namespace changed that. Controllers before version
    /// 0.5 do not know it, and order the change for all replicas at once.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub older_egress: BTreeMap<u64, Egress>,
}

impl Function {
    /// Drops what belongs to older versions that are not `used`.
    pub(crate) fn keep_older(&mut self, used: impl Fn(u64) -> bool) {
        self.older.retain(|version, _| used(*version));
        self.older_images.retain(|version, _| used(*version));
        self.older_sources.retain(|version, _| used(*version));
        self.older_egress.retain(|version, _| used(*version));
    }

    /// The spec of `version`, while any replica runs it.
    pub fn spec_of(&self, version: u64) -> Option<&Arc<FunctionSpec>> {
        if version == self.version {
            Some(&self.spec)
        } else {
            self.older.get(&version)
        }
    }

    /// The image of `version`, where known.
    pub fn image_of(&self, version: u64) -> Option<&Arc<ImageFacts>> {
        if version == self.version {
            self.image.as_ref()
        } else {
            self.older_images.get(&version)
        }
    }

    /// The source code of `version`, if it has any.
    pub fn source_of(&self, version: u64) -> Option<&Arc<SourceVersion>> {
        if version == self.version {
            self.source.as_ref()
        } else {
            self.older_sources.get(&version)
        }
    }

    /// All versions of its source code that are kept, the oldest first.
    pub fn sources(&self) -> impl DoubleEndedIterator<Item = &Arc<SourceVersion>> {
        self.earlier_sources.iter().chain(&self.source)
    }

    /// How many replicas a call starts if there are none.
    pub(crate) fn replicas_when_woken(&self) -> u32 {
        self.spec.scale_min().unwrap_or(1).max(1)
    }

    /// Whether its image has to be looked up before a replica can be placed.
    pub fn lacks_image(&self) -> bool {
        let found = |facts: &Arc<ImageFacts>| facts.problem.is_none();
        built_in(&self.spec.image).is_none() && !self.image.as_ref().is_some_and(found)
    }
}

/// One replica: its placement, and the last report of its node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Replica {
    /// Its function.
    pub function: FunctionName,
    /// Version of the function that it runs.
    pub version: u64,
    /// Its node.
    pub node: NodeId,
    /// Memory reserved for it on its node.
    pub memory: Memory,
    /// CPU reserved for it on its node.
    pub cpu: Cpu,
    /// Its phase; [`Phase::Draining`] is final.
    pub phase: Phase,
    /// The reason, in a plain sentence; empty if the phase says it all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// How often its node restarted it.
    #[serde(default)]
    pub restarts: u32,
    /// When it entered its phase.
    pub since: Timestamp,
}

impl Replica {
    /// Whether it is draining: no longer desired, but its node has not yet reported it gone.
    pub fn is_draining(&self) -> bool {
        self.phase == Phase::Draining
    }
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Hash of the password, as a PHC string; opaque here. Empty for pupils, who come in with the code of a lesson.
    pub password_hash: String,
    /// The user's role.
    pub role: Role,
    /// The namespaces in which a deployer changes things; `None` is everywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<BTreeSet<String>>,
}

impl User {
    /// Whether the code of a lesson is all they need to come in: it is known to the whole class.
    pub fn is_pupil(&self) -> bool {
        self.password_hash.is_empty()
    }
}

/// A session of the portal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The user.
    pub user: String,
    /// When it was opened, as a revision: there is no clock that all controllers share.
    pub opened: Revision,
    /// The program that opened it: "Firefox on Android".
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub client: String,
    /// When it was opened, to be shown; `None` for a session from before this was noted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
}

/// A token, with which a program signs in as a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The user.
    pub user: String,
    /// What it is for, as its user named it.
    pub name: String,
    /// When it was created.
    pub created: Timestamp,
    /// When it ends, if ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<Timestamp>,
}

/// An entry of the activity list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Its time.
    pub time: Timestamp,
    /// Its author.
    pub actor: Actor,
    /// The function concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<FunctionName>,
    /// The node concerned, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The description, as a sentence.
    pub text: String,
}

impl State {
    /// Grows with every applied command: by one, and by more when a backup is restored, or the bramble recovered.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Grows when the bramble is founded, recovered or restored; 0 before it is founded.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The bramble's name; empty before it is founded.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The name that a user gave the portal.
    pub fn portal_name(&self) -> Option<&str> {
        self.portal_name.as_deref()
    }

    /// The name that the portal shows until a user gives it one: that on the cards, or `Bramble`.
    pub fn usual_name(&self) -> &str {
        match self.name.as_str() {
            "" | DEFAULT_NAME => "Bramble",
            name => name,
        }
    }

    /// The name that the portal shows.
    pub fn shown_name(&self) -> &str {
        self.portal_name().unwrap_or_else(|| self.usual_name())
    }

    /// The time zone that a user set.
    pub fn time_zone(&self) -> Option<&str> {
        self.time_zone.as_deref()
    }

    /// The code in the projector's link, if there is one.
    pub fn show_code(&self) -> Option<&str> {
        self.show_code.as_deref()
    }

    /// Certificates and settings of HTTPS.
    pub fn https(&self) -> &Https {
        &self.https
    }

    /// Whether the bramble exists yet.
    pub fn is_founded(&self) -> bool {
        self.epoch > 0
    }

    /// Whether a user has ever changed anything: an unmodified bramble can dissolve into another one without loss.
    /// Never reset.
    pub fn is_modified_by_user(&self) -> bool {
        self.worked
    }

    /// The bramble that this one has dissolved into: every node moves to it.
    pub fn dissolved(&self) -> Option<BrambleId> {
        self.dissolved
    }

    /// The present leader, or the last one.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// All admitted nodes.
    pub fn nodes(&self) -> &BTreeMap<NodeId, Arc<Node>> {
        &self.nodes
    }

    /// The admitted node `id`.
    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id).map(Arc::as_ref)
    }

    /// Name of the node `id`; its id where it is not known.
    pub fn node_name(&self, id: NodeId) -> String {
        self.node(id)
            .map_or_else(|| id.to_string(), |node| node.facts.name.clone())
    }

    /// Whether the node `id` was removed: it stays out until someone admits it again.
    pub fn is_removed(&self, id: NodeId) -> bool {
        self.removed.contains(&id)
    }

    /// All nodes that were removed and not admitted again.
    pub fn removed(&self) -> &BTreeSet<NodeId> {
        &self.removed
    }

    /// Whether a user refused to admit the node `id`.
    pub fn is_refused(&self, id: NodeId) -> bool {
        self.refused.contains(&id)
    }

    /// The number of controllers set by a user; `None` chooses it by the number of nodes.
    pub fn controllers_wanted(&self) -> Option<u8> {
        self.controllers_wanted
    }

    /// The authority that issues certificates, once the bramble has one.
    pub fn authority(&self) -> Option<&Authority> {
        self.authority.as_ref()
    }

    /// The code that permits choosing the first admin password; `None` once a user exists.
    pub fn first_visit_code(&self) -> Option<&str> {
        self.first_visit_code.as_deref()
    }

    /// How all lights shine.
    pub fn lights(&self) -> LightSettings {
        self.lights
    }

    /// How many seconds nobody has to have called a function until its replicas are taken away, if its labels do not say
    /// whether it may sleep; `None` where it stays.
    pub fn sleep_after_s(&self) -> Option<u32> {
        self.sleep_after_s
    }

    /// Settings of all gateways.
    pub fn gateway(&self) -> &GatewaySettings {
        &self.gateway
    }

    /// Backups to USB sticks; `None` while they are switched off.
    pub fn sticks(&self) -> Option<&StickBackups> {
        self.sticks.as_ref()
    }

    /// Updates of this program.
    pub fn updates(&self) -> &Updates {
        &self.updates
    }

    /// How long nobody has to have called the function of `spec` until its replicas are taken away; `None` where they stay.
    pub fn idle_limit(&self, spec: &FunctionSpec) -> Option<Duration> {
        let unlabelled = self.sleep_after_s.map(u64::from);
        spec.idle_limit(unlabelled.map(Duration::from_secs))
    }

    /// Until when the node `id` identifies itself, if a user asked it to.
    pub fn identify_until(&self, id: NodeId) -> Option<Timestamp> {
        self.identify.get(&id).copied()
    }

    /// All functions.
    pub fn functions(&self) -> &BTreeMap<FunctionName, Arc<Function>> {
        &self.functions
    }

    /// The function `name`.
    pub fn function(&self, name: &FunctionName) -> Option<&Function> {
        self.functions.get(name).map(Arc::as_ref)
    }

    /// All replicas, also draining ones.
    pub fn replicas(&self) -> &BTreeMap<ReplicaId, Arc<Replica>> {
        &self.replicas
    }

    /// The replica `id`.
    pub fn replica(&self, id: ReplicaId) -> Option<&Replica> {
        self.replicas.get(&id).map(Arc::as_ref)
    }

    /// The replicas of `function`, also draining ones.
    pub fn replicas_of<'a>(
        &'a self,
        function: &'a FunctionName,
    ) -> impl Iterator<Item = (ReplicaId, &'a Replica)> {
        let replicas = self.replicas.iter().map(|(id, replica)| (*id, replica.as_ref()));
        replicas.filter(move |(_, replica)| replica.function == *function)
    }

    /// The replicas on `node`, also draining ones.
    pub fn replicas_on(&self, node: NodeId) -> impl Iterator<Item = (ReplicaId, &Replica)> {
        let replicas = self.replicas.iter().map(|(id, replica)| (*id, replica.as_ref()));
        replicas.filter(move |(_, replica)| replica.node == node)
    }

    /// Whether `replica` can take invocations: ready, on a node that is up.
    pub fn is_serving(&self, replica: &Replica) -> bool {
        let up = self
            .node(replica.node)
            .is_some_and(|node| node.phase == NodePhase::Up);
        up && replica.phase == Phase::Ready
    }

    /// Images that were pushed to this bramble, by name as users write it.
    pub fn pushed_images(&self) -> &BTreeMap<String, Arc<ImageFacts>> {
        &self.pushed
    }

    /// All users, by name.
    pub fn users(&self) -> &BTreeMap<String, User> {
        &self.users
    }

    /// Whether a password from a card, with this hash, has counted before.
    pub fn has_taken(&self, password_hash: &str) -> bool {
        self.card_passwords
            .contains(&SessionId::from_token(password_hash))
    }

    /// The open sessions of the portal.
    pub fn sessions(&self) -> &BTreeMap<SessionId, Arc<Session>> {
        &self.sessions
    }

    /// The tokens of users, by the hash of the token.
    pub fn tokens(&self) -> &BTreeMap<SessionId, Arc<Token>> {
        &self.tokens
    }

    /// All secrets, sealed.
    pub fn secrets(&self) -> &BTreeMap<SecretName, Arc<Secret>> {
        &self.secrets
    }

    /// The secret `name`, sealed.
    pub fn secret(&self, name: &SecretName) -> Option<&Secret> {
        self.secrets.get(name).map(Arc::as_ref)
    }

    /// The key that secrets are sealed with, encrypted for each controller.
    pub fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    /// Calls that run later.
    pub fn queue(&self) -> &Queue {
        &self.queue
    }

    /// What the function `name` keeps in the key-value store, if anything.
    pub fn keys(&self, name: &FunctionName) -> Option<&Keys> {
        self.kv.get(name).map(Arc::as_ref)
    }

    /// Invocations of each function, as of the last checkpoint.
    pub fn totals(&self) -> &BTreeMap<FunctionName, Arc<FunctionTotals>> {
        &self.totals
    }

    /// The activity list, oldest first; at most [`MAX_EVENTS`].
    pub fn activity(&self) -> impl DoubleEndedIterator<Item = &Event> {
        self.activity.iter().map(Arc::as_ref)
    }

    /// Version of the desired set of `node`.
    pub fn generation(&self, node: NodeId) -> Option<Generation> {
        self.node(node).map(|node| Generation {
            epoch: self.epoch,
            number: node.generation,
        })
    }

    /// Version of the routes: grows whenever the result of [`crate::placement::routes::routes`] may have changed.
    pub fn routes_revision(&self) -> Generation {
        Generation {
            epoch: self.epoch,
            number: self.routes_revision,
        }
    }
}
