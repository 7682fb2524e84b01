//! The stored form of the log's records.

use api::encoding::versioned::Versioned;
use openraft::{
    RaftTypeConfig,
    alias::{EntryOf, LogIdOf, VoteOf},
};
use serde::{Deserialize, Serialize};

/// One record of the log.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", bound = "")]
pub enum Record<C: RaftTypeConfig> {
    /// The log's metadata at the start of a segment. Repeating it here allows earlier segments to be removed. This
    /// record appears only at the start of each segment.
    Begin(Box<Begin<C>>),
    /// This node's vote: for itself or another candidate, or for the leader it follows.
    Vote(VoteOf<C>),
    /// An entry appended to the log.
    Entry(EntryOf<C>),
    /// Discards the entries after `after`, or all entries if it is `None`.
    Truncate {
        /// The last entry that is kept.
        after: Option<LogIdOf<C>>,
    },
    /// The entries up to this one are in a snapshot and no longer needed.
    Purge(LogIdOf<C>),
    /// The entries up to this one are known to be committed.
    Committed(LogIdOf<C>),
}

/// See [`Record::Begin`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Begin<C: RaftTypeConfig> {
    /// This node's last vote.
    pub vote: Option<VoteOf<C>>,
    /// The last purged entry.
    pub purged: Option<LogIdOf<C>>,
    /// The last entry, or the last purged entry if the log is empty.
    pub last: Option<LogIdOf<C>>,
    /// The last entry known to be committed.
    pub committed: Option<LogIdOf<C>>,
    /// If this log replaced an earlier one on this node, the last entry of that earlier log (see `raft::succession`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledged: Option<LogIdOf<C>>,
}

/// Records that are written atomically. After a power cut, either all or none of them exist.
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct Batch<C: RaftTypeConfig>(pub Vec<Record<C>>);

impl<C: RaftTypeConfig> Versioned for Batch<C> {
    const NAME: &'static str = "log batch";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}
