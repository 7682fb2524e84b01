//! Implements openraft's state machine.
//!
//! The `watch` channel that publishes the state also owns it, and commands modify it in place. The state is copied
//! (`Arc::make_mut`) only if a reader holds its `Arc` at that moment. Each batch of commands is published once, and its
//! proposers are notified afterwards.

use std::{fmt, io, sync::Arc};

use api::encoding::versioned::encode;
use futures_util::{Stream, StreamExt};
use openraft::{
    EntryPayload, LogIdOptionExt as _, OptionalSend, RaftSnapshotBuilder, StoredMembership,
    alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf},
    storage::{EntryResponder, RaftStateMachine},
};
use tokio::sync::watch;
use tracing::trace;

use super::snapshots::{Snapshots, StoredSnapshot};
use crate::{
    log::{Disk, Opened, StoreError},
    types::{ApplyResult, Machine, MemberId, Types},
};

/// The maximum number of entries applied in one batch. Readers of the state are blocked during a batch, so it must be
/// short.
const MAX_BATCH_ENTRIES: usize = 256;

/// The applied state, and its snapshots.
pub struct MachineStore<M: Machine, N: MemberId = api::NodeId> {
    state: watch::Sender<Arc<M>>,
    applied: Option<LogIdOf<Types<M, N>>>,
    members: StoredMembershipOf<Types<M, N>>,
    snapshots: Arc<Snapshots<M, N>>,
}

impl<M: Machine, N: MemberId> fmt::Debug for MachineStore<M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineStore")
            .field("applied", &self.applied)
            .finish_non_exhaustive()
    }
}

impl<M: Machine, N: MemberId> MachineStore<M, N> {
    /// Restores the newest snapshot on `disk`, or starts with the default state. The snapshot must cover all entries
    /// that have been purged from `log`.
    ///
    /// # Errors
    /// [`StoreError`] if the disk reports an error, or the snapshot and the log are inconsistent.
    pub fn open(disk: Arc<dyn Disk>, log: &Opened) -> Result<Self, StoreError> {
        let (snapshots, stored) = Snapshots::<M, N>::open(disk, log.purged.map_or(0, |index| index + 1))?;
        if stored.is_some() && log.fresh {
            // A snapshot without a log means that the log was lost, including this member's votes. Refuse to start,
            // because the member could vote twice in one term.
            return Err(StoreError::Missing {
                file: "log-*".to_owned(),
            });
        }
        let (state, meta) =
            stored.map_or_else(Default::default, |StoredSnapshot { meta, state }| (state, meta));
        let SnapshotMetaOf::<Types<M, N>> {
            last_log_id,
            last_membership,
        } = meta;
        Ok(Self {
            state: watch::Sender::new(Arc::new(state)),
            applied: last_log_id,
            members: last_membership,
            snapshots: Arc::new(snapshots),
        })
    }

    /// Subscribes to the applied state.
    pub fn watch(&self) -> watch::Receiver<Arc<M>> {
        self.state.subscribe()
    }

    pub(crate) fn snapshots(&self) -> Arc<Snapshots<M, N>> {
        Arc::clone(&self.snapshots)
    }

    fn meta(&self) -> SnapshotMetaOf<Types<M, N>> {
        SnapshotMetaOf::<Types<M, N>> {
            last_log_id: self.applied,
            last_membership: self.members.clone(),
        }
    }

    /// Applies entries that are already in memory, publishes the state, and notifies the proposers.
    fn apply_batch(&mut self, batch: Vec<EntryResponder<Types<M, N>>>) {
        let Self {
            state,
            applied,
            members,
            snapshots,
        } = self;
        let mut responses = Vec::with_capacity(batch.len());
        state.send_if_modified(|state| {
            let mut changed = false;
            for (entry, proposer) in batch {
                *applied = Some(entry.log_id);
                let outcome = match entry.payload {
                    EntryPayload::Blank => None,
                    EntryPayload::Normal(command) => {
                        changed = true;
                        if M::erases(&command.0) {
                            snapshots.erased.notify_one();
                        }
                        Some(Arc::make_mut(state).apply(command.0))
                    }
                    EntryPayload::Membership(membership) => {
                        *members = StoredMembership::new(*applied, membership);
                        None
                    }
                };
                responses.extend(proposer.map(|proposer| (proposer, ApplyResult(outcome))));
            }
            changed
        });
        if let Some(last) = applied {
            // The simulation uses this trace to check that all controllers have the same state.
            trace!(
                index = last.index,
                term = last.leader_id.term,
                checksum = crc32fast::hash(&encode(&**state.borrow())),
                "applied entries"
            );
        }
        for (proposer, response) in responses {
            proposer.send(response);
        }
    }
}

/// A snapshot, as openraft passes it between the state machine and the network.
pub struct SnapshotData<M: Machine, N: MemberId = api::NodeId>(pub(crate) Source<M, N>);

/// The location of a snapshot's state.
pub(crate) enum Source<M: Machine, N: MemberId = api::NodeId> {
    /// The state is in a snapshot file, which is read when needed.
    File { store: Arc<Snapshots<M, N>>, bytes: u64 },
    /// In memory only.
    Memory(Arc<M>),
    /// The state is in memory, and also in the file received from the leader.
    Incoming(Arc<M>),
}

impl<M: Machine, N: MemberId> fmt::Debug for SnapshotData<M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotData").finish_non_exhaustive()
    }
}

impl<M: Machine, N: MemberId> RaftStateMachine<Types<M, N>> for MachineStore<M, N> {
    type SnapshotData = SnapshotData<M, N>;
    type SnapshotBuilder = SnapshotWriter<M, N>;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogIdOf<Types<M, N>>>, StoredMembershipOf<Types<M, N>>), io::Error> {
        Ok((self.applied, self.members.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<Types<M, N>>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(MAX_BATCH_ENTRIES);
        while let Some(batch) = batches.next().await {
            self.apply_batch(batch.into_iter().collect::<Result<_, _>>()?);
        }
        Ok(())
    }

    /// Returns `None` to skip the snapshot if the disk is full, because a failed write would stop this controller. Also
    /// skips it if the state is large and has changed only a little.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Self::SnapshotBuilder> {
        if force || self.snapshots.is_due() {
            Some(self.get_snapshot_builder().await)
        } else {
            None
        }
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let state = self.state.borrow().clone();
        SnapshotWriter {
            meta: self.meta(),
            state,
            snapshots: Arc::clone(&self.snapshots),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types<M, N>>,
        snapshot: Self::SnapshotData,
    ) -> Result<(), io::Error> {
        let has_file = matches!(snapshot.0, Source::Incoming(_));
        let state = match snapshot.0 {
            Source::Memory(state) | Source::Incoming(state) => state,
            Source::File { store, .. } => {
                let next = meta.last_log_id.next_index();
                let stored = store.on_disk(move |store| store.load(next)).await;
                let stored = stored.map_err(StoreError::into_io)?;
                Arc::new(stored.ok_or(io::ErrorKind::NotFound)?.state)
            }
        };
        let (new_meta, new_state) = (meta.clone(), Arc::clone(&state));
        let saved = self.snapshots.on_disk(move |snapshots| {
            if has_file {
                snapshots.adopt_incoming(&new_meta)
            } else {
                snapshots.save(&new_meta, &new_state)
            }
        });
        saved.await.map_err(StoreError::into_io)?;
        self.applied = meta.last_log_id;
        self.members = meta.last_membership.clone();
        self.state.send_replace(state);
        Ok(())
    }

    /// Returns a reference to the snapshot file without reading it. This must be fast, because openraft calls it
    /// repeatedly while a member is unreachable, and applies no entries until it returns.
    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<Types<M, N>, Self::SnapshotData>>, io::Error> {
        Ok(self
            .snapshots
            .newest()
            .map(|newest| SnapshotOf::<Types<M, N>, _> {
                meta: newest.meta,
                snapshot: SnapshotData(Source::File {
                    store: self.snapshots(),
                    bytes: newest.bytes,
                }),
            }))
    }
}

/// A point-in-time copy of the state. It is written as a snapshot while the state machine keeps applying commands.
pub struct SnapshotWriter<M: Machine, N: MemberId = api::NodeId> {
    meta: SnapshotMetaOf<Types<M, N>>,
    state: Arc<M>,
    snapshots: Arc<Snapshots<M, N>>,
}

impl<M: Machine, N: MemberId> fmt::Debug for SnapshotWriter<M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotWriter")
            .field("meta", &self.meta)
            .finish_non_exhaustive()
    }
}

impl<M: Machine, N: MemberId> RaftSnapshotBuilder<Types<M, N>> for SnapshotWriter<M, N> {
    type SnapshotData = SnapshotData<M, N>;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types<M, N>, Self::SnapshotData>, io::Error> {
        let (meta, state) = (self.meta.clone(), Arc::clone(&self.state));
        let saved = self
            .snapshots
            .on_disk(move |snapshots| snapshots.save(&meta, &state));
        saved.await.map_err(StoreError::into_io)?;
        Ok(SnapshotOf::<Types<M, N>, _> {
            meta: self.meta.clone(),
            snapshot: SnapshotData(Source::Memory(Arc::clone(&self.state))),
        })
    }
}
