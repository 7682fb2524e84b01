//! The log's metadata (its vote and entry positions), and how each record updates it. The code that writes the log,
//! reloads it and serves openraft all uses this module.

use openraft::{
    LogId, RaftTypeConfig,
    alias::{LogIdOf, VoteOf},
    entry::RaftEntry,
    vote::RaftCommittedLeaderId,
};

use super::record::{Begin, Record};

/// How far a log reaches, as indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogExtent {
    /// The last entry.
    pub last: u64,
    /// The last entry known to be committed.
    pub committed: u64,
}

/// The log's state, apart from its entries.
#[derive(Clone, Debug)]
pub struct LogMetadata<C: RaftTypeConfig> {
    /// This node's last vote.
    pub vote: Option<VoteOf<C>>,
    /// The last purged entry.
    pub purged: Option<LogIdOf<C>>,
    /// The last entry, or the last purged entry if the log is empty.
    pub last: Option<LogIdOf<C>>,
    /// The last entry known to be committed.
    pub committed: Option<LogIdOf<C>>,
    /// If this log replaced an earlier one on this node, the last entry of that earlier log.
    pub acknowledged: Option<LogIdOf<C>>,
}

impl<C: RaftTypeConfig> Default for LogMetadata<C> {
    fn default() -> Self {
        Self {
            vote: None,
            purged: None,
            last: None,
            committed: None,
            acknowledged: None,
        }
    }
}

impl<C: RaftTypeConfig> LogMetadata<C> {
    /// Updates the metadata with a record.
    pub(crate) fn apply(&mut self, record: &Record<C>) {
        match record {
            Record::Begin(begin) => {
                self.vote.clone_from(&begin.vote);
                self.purged.clone_from(&begin.purged);
                self.last.clone_from(&begin.last);
                self.committed.clone_from(&begin.committed);
                self.acknowledged.clone_from(&begin.acknowledged);
            }
            Record::Vote(vote) => self.vote = Some(vote.clone()),
            Record::Entry(entry) => self.last = Some(entry.log_id()),
            Record::Truncate { after } => {
                if index(after) < index(&self.last) {
                    self.last.clone_from(after);
                }
                self.clamp_last_to_purged();
            }
            Record::Purge(upto) => {
                self.purged = Some(upto.clone());
                self.clamp_last_to_purged();
            }
            Record::Committed(upto) => self.committed = Some(upto.clone()),
        }
    }

    fn clamp_last_to_purged(&mut self) {
        if index(&self.last) < index(&self.purged) {
            self.last.clone_from(&self.purged);
        }
    }

    /// Whether this log replaced an earlier one, and still lacks entries that the node had acknowledged there.
    pub(crate) fn is_behind(&self) -> bool {
        self.last < self.acknowledged
    }

    /// Returns the first record for a new segment.
    pub(crate) fn begin_record(&self) -> Record<C> {
        Record::Begin(Box::new(Begin {
            vote: self.vote.clone(),
            purged: self.purged.clone(),
            last: self.last.clone(),
            committed: self.committed.clone(),
            acknowledged: self.acknowledged.clone(),
        }))
    }
}

fn index<L: RaftCommittedLeaderId>(id: &Option<LogId<L>>) -> Option<u64> {
    id.as_ref().map(|id| id.index)
}
