//! Creates a new store from one surviving controller's data after permanent loss of quorum.
//!
//! The new store has one voter, and holds the old state with all log entries applied. Each recovery starts a new *era*,
//! which is stored in the upper 32 bits of the Raft term. Members ignore members of an earlier era
//! ([`RaftHandle::handle`](super::RaftHandle::handle)). The lost controllers can therefore return at any time, and even
//! elect a leader among themselves, without affecting the recovered bramble.

use std::{collections::BTreeSet, sync::Arc};

use api::NodeId;
use openraft::{
    EntryPayload, LogId, Membership, StoredMembership, Vote,
    alias::{LeaderIdOf, SnapshotMetaOf},
    vote::RaftLeaderId,
};

use super::{
    log::{Disk, LogMetadata, Recovered, StoreError, Wal},
    machine::Snapshots,
    types::{Machine, Types},
};

/// The number of low bits in a Raft term that count elections. The high bits hold the era, which increases with each
/// recovery.
const ELECTION_BITS: u32 = 32;

/// Returns the era that a term belongs to.
pub(super) fn era(term: u64) -> u64 {
    term >> ELECTION_BITS
}

/// Creates a store on the empty `new_disk` from the store on `old_disk`, with `node` as the only controller. `change`
/// modifies the recovered state and returns the new era, which must be later than any previous era.
///
/// Entries are applied even if the old store does not mark them as committed, because the leader may have committed
/// them after this controller acknowledged them.
///
/// # Errors
/// [`StoreError`] if the old store is damaged, or either disk reports an error.
pub fn recover_as_sole_voter<M: Machine>(
    node: NodeId,
    old_disk: Arc<dyn Disk>,
    new_disk: Arc<dyn Disk>,
    change: impl FnOnce(&mut M) -> u64,
) -> Result<(), StoreError> {
    let (
        _,
        Recovered {
            metadata, entries, ..
        },
    ) = Wal::<Types<M>>::open(Arc::clone(&old_disk))?;
    let needed = metadata.purged.map_or(0, |id| id.index + 1);
    let (_, stored) = Snapshots::<M>::open(old_disk, needed)?;
    let (snapshot, mut state) = stored.map_or_else(Default::default, |stored| (stored.meta, stored.state));
    let snapshot_index = snapshot.last_log_id.map(|id| id.index);
    for (index, entry) in entries {
        if Some(index) > snapshot_index
            && let EntryPayload::Normal(command) = entry.payload
        {
            state.apply(command.0);
        }
    }
    let term = change(&mut state) << ELECTION_BITS;

    let leader = LeaderIdOf::<Types<M>>::new(term, node);
    let last_index = metadata.last.map(|id| id.index).max(snapshot_index);
    let first_id = Some(LogId::new(leader, last_index.map_or(0, |index| index + 1)));
    let membership = Membership::new_with_defaults(vec![BTreeSet::from([node])], [node]);
    let meta = SnapshotMetaOf::<Types<M>> {
        last_log_id: first_id,
        last_membership: StoredMembership::new(first_id, membership),
    };
    let (snapshots, _) = Snapshots::<M>::open(Arc::clone(&new_disk), 0)?;
    snapshots.save(&meta, &state)?;
    let metadata = LogMetadata {
        vote: Some(Vote {
            leader_id: leader,
            committed: true,
        }),
        purged: first_id,
        last: first_id,
        committed: first_id,
        acknowledged: None,
    };
    Wal::<Types<M>>::create(new_disk, metadata).map(drop)
}
