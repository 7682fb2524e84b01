//! The protocol between the leader and each node.

pub mod sync;
pub mod totals;
