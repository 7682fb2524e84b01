//! Keeps the end of each function's log in memory, so that it outlives the function's containers.
//!
//! ```text
//! engine ── Writer ──► store (one tail per function) ──► reader ──► controller
//!    └──── the longer history of existing containers ─────┘
//! ```
//!
//! `store` is pure: it bounds the tails, and decides whose lines they hold. `tails` shares it between tasks. `reader`
//! answers requests, `merge` ensures that a line from both sources is sent once, and `masking` removes secrets.

mod masking;
mod merge;
mod reader;
pub(crate) mod source;
mod store;
mod tails;

use std::sync::Arc;

use api::{ReplicaId, functions::logs::MAX_LINE_BYTES};
use jiff::Timestamp;

pub use reader::Logs;
use source::OutputLine;
pub use tails::Tails;
pub(crate) use tails::Writer;

/// The replica that wrote a line. The version is included because a recovered bramble can reuse replica ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Origin {
    pub(crate) replica: ReplicaId,
    pub(crate) version: u64,
}

/// One entry of a function's log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Line {
    origin: Origin,
    time: Timestamp,
    /// `None` marks a gap that ends at `time`.
    text: Option<Arc<str>>,
}

impl Line {
    fn new(origin: Origin, time: Timestamp, text: &str) -> Self {
        let end = text.floor_char_boundary(MAX_LINE_BYTES);
        Self {
            origin,
            time,
            text: Some(text[..end].into()),
        }
    }

    fn gap(origin: Origin, time: Timestamp) -> Self {
        Self {
            origin,
            time,
            text: None,
        }
    }

    fn from_engine(origin: Origin, line: &OutputLine) -> Self {
        Self::new(origin, line.time.parse().unwrap_or_default(), &line.text)
    }

    /// Returns the memory that the line uses, including its allocation and its slot in a half-empty queue.
    fn bytes(&self) -> usize {
        128 + self.text.as_deref().map_or(0, str::len)
    }
}
