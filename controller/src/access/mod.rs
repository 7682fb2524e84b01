//! Authentication, users, sessions, tokens and namespaces.

pub mod auth;
pub(crate) mod card_password;
pub(crate) mod code_rate_limiter;
pub(crate) mod namespaces;
pub(crate) mod sessions;
pub(crate) mod shares;
pub(crate) mod tokens;
pub(crate) mod users;
