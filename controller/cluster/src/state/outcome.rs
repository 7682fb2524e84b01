//! The result of a command, and the reasons for refusing one.

use std::{error::Error, fmt};

use api::{
    Egress, FunctionName, Message, NodeId, Reason, Revision, Timestamp, ToMessage, access::namespaces,
    encoding::versioned::Versioned, ids::DEFAULT_NAMESPACE, message, nodes::join::BrambleId,
};
use serde::{Deserialize, Serialize};

use crate::{
    functions::{secrets::SecretName, source},
    state::{
        State,
        command::{Actor, Command},
        limit,
    },
};

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Applied; the state now has this revision.
    Applied(Revision),
    /// Refused; nothing changed.
    Refused(Refusal),
}

impl Versioned for Outcome {
    const NAME: &'static str = "outcome";
    const VERSION: u32 = 1;
}

impl Outcome {
    /// Returns the new revision.
    ///
    /// # Errors
    /// The [`Refusal`], if the command was refused.
    pub fn into_result(self) -> Result<Revision, Refusal> {
        match self {
            Self::Applied(revision) => Ok(revision),
            Self::Refused(refusal) => Err(refusal),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applied(revision) => write!(f, "applied as revision {}", revision.0),
            Self::Refused(refusal) => write!(f, "refused: {refusal}"),
        }
    }
}

/// Why a command was not applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// This bramble has already been founded.
    AlreadyFounded,
    /// A function with this name already exists.
    AlreadyExists(FunctionName),
    /// No function has this name.
    NoSuchFunction(FunctionName),
    /// Another node has this name.
    NameTaken(String),
    /// No node with this id is in the bramble.
    NoSuchNode(NodeId),
    /// The named node cannot be replaced. It is still up, so its card cannot have been reflashed.
    StillThere(String),
    /// No user has this name.
    NoSuchUser(String),
    /// No image with this name was pushed.
    NoSuchImage(String),
    /// A secret with this name already exists.
    SecretExists(SecretName),
    /// No secret has this name.
    NoSuchSecret(SecretName),
    /// The function runs an image and has no source code.
    NoSource(FunctionName),
    /// Another version of the source code was saved in the meantime.
    SourceChanged {
        /// The current version.
        version: u64,
        /// When that version was saved.
        at: Timestamp,
        /// The author of that version.
        by: Actor,
    },
    /// The total size of all functions' source code would exceed the controllers' storage limit.
    NoRoomForSource,
    /// A user with this name already exists.
    UserExists(String),
    /// This user is the last admin.
    LastAdmin(String),
    /// The change would give this pupil rights that only a user with a password may have.
    NeedsPassword(String),
    /// A namespace with this name already exists.
    NamespaceExists(String),
    /// No namespace has this name.
    NoSuchNamespace(String),
    /// The default namespace cannot be removed.
    DefaultNamespace,
    /// The change would exceed a limit of the namespace.
    Quota(Message),
    /// The function requests more outbound network access than its namespace allows.
    Egress {
        /// The requested egress.
        asked: Egress,
        /// The maximum egress that the namespace allows.
        allowed: Egress,
    },
    /// Another lesson already has this code.
    LessonExists,
    /// No lesson has this code.
    NoSuchLesson,
    /// A pupil with this name has already joined the lesson.
    AlreadyJoined(String),
    /// The class with this title is closed.
    ClassClosed(String),
    /// The class with this title accepts no new pupils.
    JoiningClosed(String),
    /// No pupil of the class has this namespace.
    NoSuchPupil(String),
    /// The work that was to be merged has changed since the merge was planned.
    MergeOutdated,
    /// The maximum number of some kind of object has been reached.
    TooMany {
        /// The kind of object, such as `users`. Controllers of different versions identify the limit by this text, so
        /// it must never be reworded.
        what: String,
        /// The maximum number.
        most: u32,
    },
    /// The bramble's secrets are encrypted with a different key.
    AnotherKey,
    /// A user has modified this bramble, so it does not dissolve automatically.
    #[serde(rename = "has_work")]
    ModifiedByUser,
    /// This bramble has been dissolved, and its nodes are moving to the given bramble.
    Dissolved(BrambleId),
    /// No app has this name.
    NoSuchApp(String),
    /// The change to an app is not possible, for this reason.
    App(Reason),
    /// A precondition no longer holds, and the leader will plan again.
    Stale(Stale),
    /// A reason that this version does not recognise, sent by a leader with a newer version.
    #[serde(other)]
    Unknown,
}

impl Refusal {
    /// Restores the message id of a [`Self::Quota`] refusal, because the leader sends only the text to other
    /// controllers. This method applies the refused `command` to a copy of `state`, and returns the resulting refusal
    /// if the text is the same.
    #[must_use]
    pub fn with_message_id(self, state: &State, command: Command) -> Self {
        if !matches!(&self, Self::Quota(message) if message.id().is_none()) {
            return self;
        }
        match state.clone().apply(command) {
            Outcome::Refused(local) if local == self => local,
            _ => self,
        }
    }
}

/// The precondition that no longer holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stale {
    /// The function was removed, deployed again or scaled.
    Function(FunctionName),
    /// The node went down, came back, was cordoned or changed.
    Node(NodeId),
    /// The node no longer has enough free capacity.
    Room(NodeId),
    /// A placement names a function or node that is missing from the preconditions.
    Unfounded,
}

impl ToMessage for Stale {
    fn message(&self) -> Message {
        match self {
            Self::Function(name) => message!(
                "placement.stale-function",
                "function {name} was changed in the meantime",
                name
            ),
            Self::Node(id) => message!(
                "placement.stale-node",
                "node {id} was changed in the meantime",
                id
            ),
            Self::Room(id) => message!(
                "placement.stale-capacity",
                "node {id} no longer has enough capacity",
                id
            ),
            Self::Unfounded => message!(
                "placement.missing-precondition",
                "the plan is missing a precondition for one of its functions or nodes"
            ),
        }
    }
}

impl ToMessage for Refusal {
    fn message(&self) -> Message {
        match self {
            Self::AlreadyFounded => {
                message!("nodes.already-founded", "this bramble has already been founded")
            }
            Self::AlreadyExists(name) => message!(
                "functions.already-exists",
                "function {name} already exists; update it instead",
                name
            ),
            Self::NoSuchFunction(name) => message!("functions.not-found", "function {name} not found", name),
            Self::NoSuchApp(name) => message!("apps.not-found", "app {name} not found", name),
            Self::App(reason) => reason.message(),
            Self::NameTaken(name) => message!("nodes.name-taken", "another Pi is already named {name}", name),
            Self::NoSuchNode(id) => message!("nodes.id-not-found", "node {id} not found in this bramble", id),
            Self::StillThere(name) => message!(
                "nodes.still-online",
                "{name} is still online and cannot be replaced: unplug or remove it first",
                name
            ),
            Self::NoSuchUser(name) => message!("access.user-not-found", "user {name} not found", name),
            Self::NoSuchImage(name) => message!(
                "images.not-pushed",
                "image {name} has not been pushed to this bramble",
                name
            ),
            Self::SecretExists(name) => message!(
                "secrets.already-exists",
                "secret {name} already exists; update it instead",
                name = name.name()
            ),
            Self::NoSuchSecret(name) => message!(
                "secrets.not-found",
                "unable to find secret: {name}; create it first",
                name = name.name()
            ),
            Self::NoSource(name) => message!(
                "source.runs-image",
                "function {name} runs an image and has no source code",
                name
            ),
            Self::SourceChanged { at, by, .. } => message!(
                "source.changed-meanwhile",
                "{user} changed this function at {time}",
                user = by,
                time = at.to_rfc3339()
            ),
            Self::NoRoomForSource => message!(
                "source.storage-full",
                "the source code of all functions, including earlier versions, is limited to {size} MB: remove functions that you no longer need",
                size = source::MAX_BYTES >> 20
            ),
            Self::UserExists(name) => message!(
                "access.user-exists",
                "user {name} already exists; choose another name",
                name
            ),
            Self::LastAdmin(name) => message!(
                "access.last-admin",
                "{name} is the last admin: make another user an admin first",
                name
            ),
            Self::NeedsPassword(name) => message!(
                "access.needs-password",
                "{name} has no password, so anyone with the lesson code can sign in as {name}: set a password when you grant these permissions",
                name
            ),
            Self::NamespaceExists(name) => message!(
                "namespaces.already-exists",
                "namespace {name} already exists; choose another name",
                name
            ),
            Self::NoSuchNamespace(name) => message!(
                "namespaces.not-found",
                "namespace {name} not found: an admin can create it",
                name
            ),
            Self::DefaultNamespace => message!(
                "namespaces.is-default",
                "{name} is the default namespace and cannot be removed",
                name = DEFAULT_NAMESPACE
            ),
            Self::Quota(message) => message.clone(),
            Self::Egress { asked, allowed } => message!(
                "namespaces.egress-denied",
                "the annotation {annotation} requests {asked}, but the egress of this namespace is limited to {allowed}: request less, or ask an admin to allow it",
                annotation = namespaces::ANNOTATION,
                asked,
                allowed
            ),
            Self::LessonExists => message!(
                "lessons.code-taken",
                "another lesson already uses this code; choose a different one"
            ),
            Self::NoSuchLesson => message!(
                "lessons.code-not-found",
                "no lesson has this code; the lesson may have ended"
            ),
            Self::AlreadyJoined(name) => message!(
                "lessons.already-joined",
                "{name} has already joined this lesson",
                name
            ),
            Self::ClassClosed(title) => message!(
                "lessons.closed",
                "{title} is closed: your work is safe, and you can carry on when your teacher opens it again",
                title
            ),
            Self::JoiningClosed(title) => message!(
                "lessons.joining-closed",
                "{title} is not taking new pupils: type the name that you used last time, or ask your teacher",
                title
            ),
            Self::NoSuchPupil(namespace) => message!(
                "lessons.pupil-not-found",
                "no pupil in this class has the namespace {namespace}; they may have been removed",
                namespace
            ),
            Self::MergeOutdated => message!(
                "lessons.merge-outdated",
                "the work changed while it was being merged, so nothing was moved: try again"
            ),
            Self::TooMany { what, most } => limit::reached(what, *most),
            Self::AnotherKey => message!(
                "secrets.different-key",
                "the bramble's secrets are encrypted with a different key"
            ),
            Self::ModifiedByUser => message!(
                "nodes.bramble-in-use",
                "this bramble is in use, and its functions and settings would be lost"
            ),
            Self::Dissolved(into) => message!(
                "nodes.bramble-dissolving",
                "this bramble was dissolved, and its nodes are joining bramble {into}: wait a minute, then open that bramble's portal",
                into
            ),
            Self::Stale(stale) => stale.message(),
            Self::Unknown => message!(
                "nodes.unknown-refusal",
                "the leader refused the change for a reason that this version does not recognise: update this node"
            ),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message())
    }
}

impl Error for Refusal {}
