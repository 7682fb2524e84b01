//! Tests without I/O: stored formats, and simulated histories of a bramble.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod apps;
mod bootstrap_explored;
mod files;
mod golden;
mod histories;
mod message_ids;
mod newer;
mod people;
#[path = "../../../../api/tests/released/mod.rs"]
mod released;
