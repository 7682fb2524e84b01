//! The entries of the replicated log.
//!
//! A command holds a decision, its author and time, and all of its inputs, so applying it does not depend on rules
//! that may differ between versions.

use std::fmt;

use api::Timestamp;
use serde::{Deserialize, Serialize};

use crate::Action;

/// One change to the state, as it is stored in the log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Command {
    /// When the command was proposed, by the proposer's clock.
    pub at: Timestamp,
    /// The author of the change.
    pub actor: Actor,
    /// The change.
    pub action: Action,
}

impl Command {
    /// Creates a command for a decision that the bramble made at `at`.
    pub fn by_bramble(at: Timestamp, action: impl Into<Action>) -> Self {
        Self {
            at,
            actor: Actor::Bramble,
            action: action.into(),
        }
    }

    /// Creates a command for a request that the user `name` made at `at`.
    pub fn by_user(name: &str, at: Timestamp, action: impl Into<Action>) -> Self {
        Self {
            at,
            actor: Actor::User(name.to_owned()),
            action: action.into(),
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

/// Whether the target of a change must exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expect {
    /// The target must not exist.
    Absent,
    /// The target must exist.
    Present,
    /// The target may or may not exist.
    Any,
}
