//! Tests controllers that agree by Raft, and go by clocks. What only computes is in `raft_stored`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod alone;
mod catching_up;
mod members;
#[path = "../raft_support/mod.rs"]
mod raft_support;
mod store;
mod timing;
