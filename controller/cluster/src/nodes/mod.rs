//! Membership: founding and joining a bramble, choosing controllers, and detecting lost nodes.

mod action;
pub(crate) mod apply;
pub mod autopilot;
pub mod bootstrap;
pub mod liveness;
pub(crate) mod naming;
mod node;
pub mod peaks;
pub mod power;
pub(crate) mod replacing;
pub mod reports;
pub mod standstill;

pub use action::NodeAction;
pub use node::{Authority, Node, NodePhase};
