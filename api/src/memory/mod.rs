//! A node's memory is reservations plus a cache (docs/internals/decisions/0041-sandboxes.md).
//!
//! Apps and the replicas that must stay up have reservations. The rest is a cache of the functions that may sleep. The
//! leader chooses their nodes, and each node decides which of them are loaded.

mod account;
mod peak;
mod report;
pub mod tuning;
mod wait;

pub use account::MemoryAccount;
pub use peak::{Peak, RecentPeak};
pub use report::{EngineHealth, Kills, MemoryReport, Obstacle, Residence};
pub use wait::Wait;
