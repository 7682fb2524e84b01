//! Starts a new log for a controller that has lost its old one, without breaking its promises to the other members.
//!
//! Raft relies on members keeping their votes and the entries they acknowledged. A controller that restarted with an empty log,
//! after a period as an ordinary node or after card damage, could lose entries that were committed with its help. A new log
//! therefore starts with its predecessor's vote and last log id. Until it reaches that entry, the node is a learner that neither
//! votes nor stands for election. To the others, it behaves as if it still had the old log.
//!
//! A damaged log may not reveal all its promises. In that case the new log votes for a term that cannot have been reached. The
//! others then elect a new leader, which has every committed entry, and the node stops being a learner when it receives an entry
//! from that leader.

use std::{collections::BTreeSet, sync::Arc};

use api::{NodeId, encoding::versioned};
use openraft::{
    EntryPayload, LogId, Vote,
    alias::{EntryOf, LeaderIdOf, LogIdOf},
    vote::RaftLeaderId,
};

use super::{
    log::{Batch, Disk, Memory, Record, StoreError, Wal, frame, memory_of},
    machine::SnapshotHeader,
    types::{Machine, Types},
};

/// More terms than could have elapsed in the lost part of a log.
const LEAP: u64 = 1 << 20;

/// The condition of a controller's store that is to be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// The store is intact, and the node stops being a controller for a while.
    Whole,
    /// The store has lost data that was once durable.
    Damaged,
}

/// Creates a log on the empty `new_disk` that replaces the log on `old_disk`.
///
/// # Errors
/// [`StoreError`] if `new_disk` reports an error.
pub fn begin_successor<M: Machine>(
    node: NodeId,
    last: &dyn Disk,
    state: Store,
    next: Arc<dyn Disk>,
) -> Result<(), StoreError> {
    let memory = match state {
        Store::Whole => memory_of::<Types<M>>(last).ok(),
        Store::Damaged => None,
    };
    let memory = match memory {
        Some(memory) => Memory {
            acknowledged: memory.last.max(memory.acknowledged),
            vote: memory.vote,
            ..Memory::default()
        },
        None => {
            let nobody = LeaderIdOf::<Types<M>>::new(SalvagedStore::<M>::of(last).term + LEAP, node);
            Memory {
                acknowledged: Some(LogId::new(nobody, 0)),
                vote: Some(Vote {
                    leader_id: nobody,
                    committed: false,
                }),
                ..Memory::default()
            }
        }
    };
    Wal::<Types<M>>::begin(next, memory).map(drop)
}

/// Returns whether the readable part of the damaged `disk` lists any voter besides `node`. Such a voter also has the
/// data.
pub fn others_have_it<M: Machine>(node: NodeId, disk: &dyn Disk) -> bool {
    let remains = SalvagedStore::<M>::of(disk);
    remains.voters.iter().any(|voter| *voter != node)
}

/// The readable part of a damaged store.
struct SalvagedStore<M: Machine> {
    /// The latest term found.
    term: u64,
    /// The latest set of voters, and the entry that contains it.
    voters: BTreeSet<NodeId>,
    told_by: Option<LogIdOf<Types<M>>>,
}

impl<M: Machine> SalvagedStore<M> {
    fn of(disk: &dyn Disk) -> Self {
        let mut remains = Self {
            term: 0,
            voters: BTreeSet::new(),
            told_by: None,
        };
        // Unreadable files are skipped.
        for name in disk.list().unwrap_or_default() {
            let file = disk.read(&name).unwrap_or_default();
            for payload in frame::survivors(&file) {
                if let Ok(Batch(records)) = versioned::decode::<Batch<Types<M>>>(payload) {
                    records.into_iter().for_each(|record| remains.record(record));
                } else if let Ok(SnapshotHeader { meta }) =
                    versioned::decode::<SnapshotHeader<Types<M>>>(payload)
                {
                    let members = meta.last_membership;
                    remains.members(*members.log_id(), members.voter_ids().collect());
                    remains.mentions(meta.last_log_id.map(|id| id.leader_id.term));
                }
            }
        }
        remains
    }

    fn record(&mut self, record: Record<Types<M>>) {
        match record {
            Record::Begin(begin) => {
                self.mentions(begin.vote.map(|vote| vote.leader_id.term));
                self.mentions(begin.last.map(|id| id.leader_id.term));
            }
            Record::Vote(vote) => self.mentions(Some(vote.leader_id.term)),
            Record::Entry(entry) => self.entry(entry),
            Record::Truncate { .. } | Record::Purge(_) | Record::Committed(_) => {}
        }
    }

    fn entry(&mut self, entry: EntryOf<Types<M>>) {
        self.mentions(Some(entry.log_id.leader_id.term));
        if let EntryPayload::Membership(members) = entry.payload {
            self.members(Some(entry.log_id), members.voter_ids().collect());
        }
    }

    fn mentions(&mut self, term: Option<u64>) {
        self.term = self.term.max(term.unwrap_or_default());
    }

    fn members(&mut self, told_by: Option<LogIdOf<Types<M>>>, voters: BTreeSet<NodeId>) {
        if told_by >= self.told_by {
            (self.told_by, self.voters) = (told_by, voters);
        }
    }
}
