//! Tests Raft's storage and wire formats.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod golden;
mod log;
#[path = "../raft_support/mod.rs"]
mod raft_support;
#[path = "../../../../api/tests/released/mod.rs"]
mod released;
