//! The replicated state machine: takes committed entries, and publishes the state through a `watch` channel.
//!
//! The state is in memory and is rebuilt at start from the last snapshot and the entries after it.

mod snapshots;
mod store;

pub use snapshots::SnapshotHeader;
pub(crate) use snapshots::{IncomingFile, Snapshots, StoredSnapshot};
pub(crate) use store::Source;
pub use store::{MachineStore, SnapshotData, SnapshotWriter};
