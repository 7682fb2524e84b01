//! The replicated data about users, and the queries on it.

use std::collections::{BTreeMap, BTreeSet};

use api::SessionId;
use serde::{Deserialize, Serialize};

use crate::{access::permissions::Role, state::State};

/// Maximum number of users: a school's classes.
pub const MAX_USERS: usize = 512;

/// The number of used reset passwords that are remembered, so that none works twice.
pub const MAX_CARD_PASSWORDS: usize = 64;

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

impl State {
    /// All users, by name.
    pub fn users(&self) -> &BTreeMap<String, User> {
        &self.users
    }

    /// Whether a password from a card, with this hash, has counted before.
    pub fn has_taken(&self, password_hash: &str) -> bool {
        self.card_passwords
            .contains(&SessionId::from_token(password_hash))
    }

    /// The code that permits choosing the first admin password; `None` once a user exists.
    pub fn first_visit_code(&self) -> Option<&str> {
        self.first_visit_code.as_deref()
    }
}
