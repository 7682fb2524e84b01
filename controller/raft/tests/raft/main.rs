//! Tests Raft controllers that depend on timers. The tests that need no clock are in `raft_stored`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod alone;
mod catching_up;
mod erasing;
mod members;
#[path = "../raft_support/mod.rs"]
mod raft_support;
mod store;
mod timing;
