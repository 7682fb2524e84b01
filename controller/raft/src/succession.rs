//! Safely starts a new log for a controller that has lost its old one.
//!
//! Raft relies on members keeping their votes and the entries they acknowledged. A node loses its log if its SD card is
//! damaged, or if it stops being a controller for a while. If it then voted with an empty log, committed entries could
//! be lost. A new log therefore starts with the old log's vote and last entry id. Until the new log reaches that entry,
//! the node neither votes nor stands for election. To the other members, it behaves as if it still had the old log.
//!
//! If the old log is damaged, its last vote and entry may be unreadable. The new log then starts with a vote in a term
//! higher than any that can have been reached. This makes the other members elect a new leader, which has every
//! committed entry. The node may vote again once it receives an entry from that leader.

use std::{collections::BTreeSet, sync::Arc};

use api::{NodeId, encoding::versioned};
use openraft::{
    EntryPayload, LogId, Vote,
    alias::{EntryOf, LeaderIdOf, LogIdOf},
    vote::RaftLeaderId,
};

use super::{
    log::{Batch, Disk, LogMetadata, Record, StoreError, Wal, frame, read_metadata},
    machine::SnapshotHeader,
    types::{Machine, Types},
};

/// The amount added to the last readable term of a damaged log. It exceeds the number of terms that the lost part of
/// the log could span.
const TERM_JUMP: u64 = 1 << 20;

/// The condition of a controller's store that is to be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreCondition {
    /// The store is intact, but is replaced because the node stops being a controller for a while.
    Intact,
    /// The store has lost data that was once durable.
    Damaged,
}

/// Creates a log on the empty `new_disk` that replaces the log on `old_disk`.
///
/// # Errors
/// [`StoreError`] if `new_disk` reports an error.
pub fn create_successor<M: Machine>(
    node: NodeId,
    old_disk: &dyn Disk,
    condition: StoreCondition,
    new_disk: Arc<dyn Disk>,
) -> Result<(), StoreError> {
    let metadata = match condition {
        StoreCondition::Intact => read_metadata::<Types<M>>(old_disk).ok(),
        StoreCondition::Damaged => None,
    };
    let metadata = match metadata {
        Some(metadata) => LogMetadata {
            acknowledged: metadata.last.max(metadata.acknowledged),
            vote: metadata.vote,
            ..LogMetadata::default()
        },
        None => {
            let placeholder_leader =
                LeaderIdOf::<Types<M>>::new(SalvagedStore::<M>::read(old_disk).term + TERM_JUMP, node);
            LogMetadata {
                acknowledged: Some(LogId::new(placeholder_leader, 0)),
                vote: Some(Vote {
                    leader_id: placeholder_leader,
                    committed: false,
                }),
                ..LogMetadata::default()
            }
        }
    };
    Wal::<Types<M>>::create(new_disk, metadata).map(drop)
}

/// Returns whether the readable part of the damaged `disk` lists any voter besides `node`. If so, that voter has
/// another copy of the data.
pub fn has_other_voters<M: Machine>(node: NodeId, disk: &dyn Disk) -> bool {
    let salvaged = SalvagedStore::<M>::read(disk);
    salvaged.voters.iter().any(|voter| *voter != node)
}

/// The readable part of a damaged store.
struct SalvagedStore<M: Machine> {
    /// The latest term found.
    term: u64,
    /// The latest set of voters, and the id of the log entry that defined it.
    voters: BTreeSet<NodeId>,
    membership_id: Option<LogIdOf<Types<M>>>,
}

impl<M: Machine> SalvagedStore<M> {
    fn read(disk: &dyn Disk) -> Self {
        let mut salvaged = Self {
            term: 0,
            voters: BTreeSet::new(),
            membership_id: None,
        };
        // Unreadable files are skipped.
        for name in disk.list().unwrap_or_default() {
            let file = disk.read(&name).unwrap_or_default();
            for payload in frame::intact_payloads(&file) {
                if let Ok(Batch(records)) = versioned::decode::<Batch<Types<M>>>(payload) {
                    records.into_iter().for_each(|record| salvaged.record(record));
                } else if let Ok(SnapshotHeader { meta }) =
                    versioned::decode::<SnapshotHeader<Types<M>>>(payload)
                {
                    let members = meta.last_membership;
                    salvaged.observe_voters(*members.log_id(), members.voter_ids().collect());
                    salvaged.observe_term(meta.last_log_id.map(|id| id.leader_id.term));
                }
            }
        }
        salvaged
    }

    fn record(&mut self, record: Record<Types<M>>) {
        match record {
            Record::Begin(begin) => {
                self.observe_term(begin.vote.map(|vote| vote.leader_id.term));
                self.observe_term(begin.last.map(|id| id.leader_id.term));
            }
            Record::Vote(vote) => self.observe_term(Some(vote.leader_id.term)),
            Record::Entry(entry) => self.entry(entry),
            Record::Truncate { .. } | Record::Purge(_) | Record::Committed(_) => {}
        }
    }

    fn entry(&mut self, entry: EntryOf<Types<M>>) {
        self.observe_term(Some(entry.log_id.leader_id.term));
        if let EntryPayload::Membership(members) = entry.payload {
            self.observe_voters(Some(entry.log_id), members.voter_ids().collect());
        }
    }

    fn observe_term(&mut self, term: Option<u64>) {
        self.term = self.term.max(term.unwrap_or_default());
    }

    fn observe_voters(&mut self, membership_id: Option<LogIdOf<Types<M>>>, voters: BTreeSet<NodeId>) {
        if membership_id >= self.membership_id {
            (self.membership_id, self.voters) = (membership_id, voters);
        }
    }
}
