//! Coordinates the jobs that this node has accepted (docs/internals/decisions/0042-jobs.md).
//!
//! ```text
//! request body ─► input ─► ledger ─► batches ─► workers ─► result ─► ledger ─► response body
//! ```
//!
//! Only `coordinator` does I/O. `http::map` receives the requests, and `cluster::jobs` grants the workers.

mod batches;
mod coordinator;
mod deadlines;
mod input;
mod lanes;
mod ledger;
mod options;
mod result;

pub(crate) use coordinator::{Coordinator, Leader};
pub(crate) use deadlines::Deadlines;
pub(crate) use options::Options;
