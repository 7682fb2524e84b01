//! The replicated data about users, and the queries on it.

use std::collections::{BTreeMap, BTreeSet};

use api::SessionId;
use serde::{Deserialize, Serialize};

use crate::{access::permissions::Role, state::State};

/// The maximum number of users, enough for a school's classes.
pub const MAX_USERS: usize = 512;

/// How many password resets from SD cards are remembered, so that the same reset password is not applied twice.
pub const MAX_CARD_PASSWORDS: usize = 64;

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Hash of the password, as a PHC string that this crate does not parse. Empty for pupils, who sign in with a
    /// lesson's code.
    pub password_hash: String,
    /// The user's role.
    pub role: Role,
    /// The namespaces in which a deployer can make changes, or `None` for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<BTreeSet<String>>,
}

impl User {
    /// Whether the user signs in with only a lesson's code, which the whole class knows.
    pub fn is_pupil(&self) -> bool {
        self.password_hash.is_empty()
    }
}

impl State {
    /// All users, by name.
    pub fn users(&self) -> &BTreeMap<String, User> {
        &self.users
    }

    /// Whether the user `name` has no password, and so signs in by joining a class.
    pub fn signs_in_with_code(&self, name: &str) -> bool {
        self.users.get(name).is_some_and(User::is_pupil)
    }

    /// Whether a reset password with this hash has already been used.
    pub fn is_card_password_used(&self, password_hash: &str) -> bool {
        self.card_passwords
            .contains(&SessionId::from_token(password_hash))
    }

    /// The code that permits choosing the first admin password; `None` once a user exists.
    pub fn first_visit_code(&self) -> Option<&str> {
        self.first_visit_code.as_deref()
    }
}
