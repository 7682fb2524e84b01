//! The result of a command, and the reasons for refusing one.

use std::{error::Error, fmt};

use api::{
    Egress, FunctionName, NodeId, Revision, Timestamp, ids::DEFAULT_NAMESPACE, join::BrambleId, namespaces,
    versioned::Versioned,
};
use serde::{Deserialize, Serialize};

use crate::{
    functions::{secrets::SecretName, source},
    state::command::Actor,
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
    /// The revision, or the refusal as an error.
    ///
    /// # Errors
    /// The [`Refusal`], if there is one.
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
    /// This bramble was founded before.
    AlreadyFounded,
    /// A function of this name exists.
    AlreadyExists(FunctionName),
    /// No function of this name exists.
    NoSuchFunction(FunctionName),
    /// Another node has this name.
    NameTaken(String),
    /// No node with this id is in the bramble.
    NoSuchNode(NodeId),
    /// The node with this name is up, so its card cannot have been reflashed.
    StillThere(String),
    /// No user has this name.
    NoSuchUser(String),
    /// No image of this name was pushed.
    NoSuchImage(String),
    /// A secret of this name exists.
    SecretExists(SecretName),
    /// No secret of this name exists.
    NoSuchSecret(SecretName),
    /// The function runs an image and has no source code.
    NoSource(FunctionName),
    /// Another version of the source code was saved in the meantime.
    SourceChanged {
        /// The current version.
        version: u64,
        /// When it was saved.
        at: Timestamp,
        /// Its author.
        by: Actor,
    },
    /// All functions' source code together would be longer than controllers keep.
    NoRoomForSource,
    /// A user of this name exists.
    UserExists(String),
    /// This user is the last admin.
    LastAdmin(String),
    /// This pupil would get rights that need a password.
    NeedsPassword(String),
    /// A namespace of this name exists.
    NamespaceExists(String),
    /// No namespace of this name exists.
    NoSuchNamespace(String),
    /// The namespace that every bramble has cannot be removed.
    DefaultNamespace,
    /// A limit of the namespace would be exceeded: which, and who can help, in a sentence.
    Quota(String),
    /// The function asks to reach more than its namespace allows.
    Egress {
        /// The requested egress.
        asked: Egress,
        /// The most that its namespace allows.
        allowed: Egress,
    },
    /// A lesson has this code.
    LessonExists,
    /// No lesson has this code.
    NoSuchLesson,
    /// A pupil of this name has joined the lesson.
    AlreadyJoined(String),
    /// There are as many of something as there can be.
    TooMany {
        /// The kind of object, such as `users`.
        what: String,
        /// The most there can be.
        most: u32,
    },
    /// Secrets are sealed with another key than this one.
    AnotherKey,
    /// A user has modified this bramble, so it does not dissolve automatically.
    #[serde(rename = "has_work")]
    ModifiedByUser,
    /// This bramble has dissolved into that one.
    Dissolved(BrambleId),
    /// A precondition no longer holds, and the leader will plan again.
    Stale(Stale),
    /// For a reason that only the leader's newer version knows.
    #[serde(other)]
    Unknown,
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

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AlreadyFounded => f.write_str("this bramble is already founded"),
            Self::AlreadyExists(name) => write!(f, "function {name} already exists; update it instead"),
            Self::NoSuchFunction(name) => write!(f, "function {name} not found"),
            Self::NameTaken(name) => write!(f, "another Pi is called {name}"),
            Self::NoSuchNode(id) => write!(f, "no node {id} in this bramble"),
            Self::StillThere(name) => {
                write!(f, "{name} is up and cannot be replaced: unplug it, or remove it")
            }
            Self::NoSuchUser(name) => write!(f, "user {name} not found"),
            Self::NoSuchImage(name) => write!(f, "image {name} not found among those sent to this bramble"),
            Self::SecretExists(name) => {
                write!(f, "secret {} already exists; update it instead", name.name())
            }
            Self::NoSuchSecret(name) => {
                write!(f, "unable to find secret: {}; create it first", name.name())
            }
            Self::NoSource(name) => write!(f, "function {name} has no source code: it runs an image"),
            Self::SourceChanged { at, by, .. } => {
                write!(f, "{by} changed this function at {}", at.to_rfc3339())
            }
            Self::NoRoomForSource => write!(
                f,
                "the source code of all functions, with its earlier versions, may have {} MB together: remove functions that \
                 are no longer needed",
                source::MAX_BYTES >> 20
            ),
            Self::UserExists(name) => write!(f, "there is a user {name} already: choose another name"),
            Self::LastAdmin(name) => write!(f, "{name} is the last admin: make somebody else an admin first"),
            Self::NeedsPassword(name) => write!(
                f,
                "{name} has no password, and whoever knows the code of the lesson can come in as {name}: choose a password together \
                 with these rights"
            ),
            Self::NamespaceExists(name) => {
                write!(f, "there is a namespace {name} already: choose another name")
            }
            Self::NoSuchNamespace(name) => write!(f, "namespace {name} not found: an admin can create it"),
            Self::DefaultNamespace => write!(
                f,
                "every bramble has the namespace {DEFAULT_NAMESPACE}: it cannot be removed"
            ),
            Self::Quota(sentence) => f.write_str(sentence),
            Self::Egress { asked, allowed } => write!(
                f,
                "the annotation {} asks for {asked}, and functions of this namespace reach no more than {allowed}: ask for less, or \
                 have an admin allow it",
                namespaces::ANNOTATION
            ),
            Self::LessonExists => f.write_str("another lesson has this code: choose another one"),
            Self::NoSuchLesson => f.write_str("no lesson has this code: it may have ended"),
            Self::AlreadyJoined(name) => write!(f, "{name} has joined this lesson already"),
            Self::TooMany { what, most } => {
                write!(
                    f,
                    "there can be {most} {what}: remove some that are no longer needed"
                )
            }
            Self::AnotherKey => f.write_str("the bramble's secrets are sealed with another key"),
            Self::ModifiedByUser => {
                f.write_str("this bramble is in use, and its functions and settings would be lost")
            }
            Self::Dissolved(into) => write!(
                f,
                "this bramble has ended, and its nodes are joining another one ({into}): open that one's portal in a minute"
            ),
            Self::Stale(Stale::Function(name)) => {
                write!(f, "function {name} changed since the plan was made")
            }
            Self::Stale(Stale::Node(id)) => write!(f, "node {id} changed since the plan was made"),
            Self::Stale(Stale::Room(id)) => {
                write!(f, "node {id} has run out of room since the plan was made")
            }
            Self::Stale(Stale::Unfounded) => {
                f.write_str("the plan has no precondition for a function or a node that it uses")
            }
            Self::Unknown => {
                f.write_str("the leader gives a reason that this node does not know: update this node")
            }
        }
    }
}

impl Error for Refusal {}
