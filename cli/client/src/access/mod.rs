//! The commands for signing in, and for users, tokens and namespaces.

pub(super) mod login;
pub(super) mod namespace;
pub(super) mod shares;
pub(super) mod tokens;
pub(super) mod users;
