//! Users, their sessions and tokens, namespaces, and the permissions and limits that apply to them.

mod action;
pub(crate) mod apply;
pub mod namespaces;
pub mod permissions;
pub(crate) mod quota;
pub mod sessions;
pub mod shares;
#[cfg(test)]
mod tests;
pub mod tokens;
pub mod users;
pub mod visibility;

pub use action::AccessAction;
