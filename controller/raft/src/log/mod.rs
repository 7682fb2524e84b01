//! Durable storage of the log: entries, vote, and the last committed and purged entries.
//!
//! ```text
//!   openraft ─► store (in memory, readable at once) ─► writer (thread, group commit) ─► wal ─► disk
//! ```
//!
//! [`disk`] defines the disk operations, [`sim`] a simulated disk that loses power; `wal` manages the files,
//! `recover` reads them back, `record` defines their content, `store` is openraft's interface. Decision 0005 explains
//! why the log is hand-written.
//!
//! Snapshots are stored by [`super::machine`].

pub mod disk;
mod error;
pub(crate) mod frame;
mod metadata;
mod record;
mod recover;
pub mod sim;
mod store;
mod wal;
mod writer;

pub use disk::{Disk, DiskFile, RealDisk};
pub use error::StoreError;
pub use metadata::{LogExtent, LogMetadata};
pub use record::{Batch, Begin, Record};
pub(crate) use recover::read_metadata;
pub use recover::{Recovered, TornWrite};
pub use store::{LogStore, Opened};
pub use wal::Wal;
pub(crate) use wal::segment_number;
pub use writer::LogEvent;
