//! Namespaces, their shares of common resources, and API tokens.

pub mod namespaces;
pub mod shares;
pub mod tokens;
