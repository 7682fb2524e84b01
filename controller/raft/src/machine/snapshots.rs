//! Stores snapshots as files named `snapshot-<index of the next entry>`, with one frame for the header and one for the
//! state.
//!
//! A snapshot is written under a temporary name, synced and renamed, and then the directory is synced. Only then are
//! older snapshots removed, and only after that does the log purge the entries that it covers. An intact snapshot
//! therefore exists at all times.
//!
//! The leader sends its file unchanged, and the receiver writes it to disk in chunks.
//!
//! All operations are synchronous.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use api::encoding::versioned::{self, Versioned};
use openraft::{RaftTypeConfig, alias::SnapshotMetaOf};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::{sync::Notify, time::Instant};

use crate::{
    log::{
        Disk, DiskFile, StoreError,
        frame::{self, ReadResult},
        segment_number,
    },
    types::{Machine, MemberId, Types},
};

/// A new snapshot is written only once `log size >= last snapshot size / SNAPSHOT_TO_LOG_RATIO`. Otherwise small
/// changes would cause a large state, with all its source code and keys, to be written to the SD card every few
/// minutes.
const SNAPSHOT_TO_LOG_RATIO: u64 = 2;

/// The name of an unfinished snapshot.
const UNFINISHED: &str = "snapshot.unfinished";

/// The name of a snapshot that is arriving from the leader.
const INCOMING: &str = "snapshot.incoming";

/// A snapshot transfer counts as abandoned if no chunk has been delivered for this long.
const TRANSFER_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// While a snapshot is being sent, the next one is postponed until the log reaches this size or the snapshot's size,
/// whichever is larger. A new snapshot would purge the entries that the receiver needs next, and the transfer would
/// start over.
const MAX_LOG_BYTES_WHILE_SENDING: u64 = 32 << 20;

/// The header of a snapshot file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct SnapshotHeader<C: RaftTypeConfig> {
    /// The last entry contained in the state, and the membership at that point.
    pub meta: SnapshotMetaOf<C>,
}

impl<C: RaftTypeConfig> Versioned for SnapshotHeader<C> {
    const NAME: &'static str = "snapshot header";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// A snapshot that has been loaded from disk.
pub(crate) struct StoredSnapshot<M: Machine, N: MemberId> {
    pub(crate) meta: SnapshotMetaOf<Types<M, N>>,
    pub(crate) state: M,
}

/// Returns the index of the first entry that is not in the snapshot.
fn next_index<C: RaftTypeConfig>(meta: &SnapshotMetaOf<C>) -> u64 {
    meta.last_log_id.as_ref().map_or(0, |id| id.index + 1)
}

fn file_name(next_index: u64) -> String {
    format!("snapshot-{next_index:016x}")
}

fn parse_file_name(name: &str) -> Option<u64> {
    let digits = name
        .strip_prefix("snapshot-")
        .filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

/// The newest snapshot on the disk.
#[derive(Clone)]
pub(crate) struct SnapshotInfo<M: Machine, N: MemberId> {
    pub(crate) meta: SnapshotMetaOf<Types<M, N>>,
    /// The size of the snapshot file.
    pub(crate) bytes: u64,
    /// When a chunk was last sent to another member.
    sent: Option<Instant>,
}

impl<M: Machine, N: MemberId> SnapshotInfo<M, N> {
    /// Returns the index of the first entry that is not in the snapshot.
    pub(crate) fn next_index(&self) -> u64 {
        next_index::<Types<M, N>>(&self.meta)
    }
}

/// The snapshots on a disk.
pub(crate) struct Snapshots<M: Machine, N: MemberId = api::NodeId> {
    disk: Arc<dyn Disk>,
    /// Ensures that only one snapshot is written at a time. A snapshot from the leader may arrive while this member is
    /// writing its own.
    saving: Mutex<()>,
    /// Describes the newest snapshot. It is updated before the previous snapshot's file is removed. The mutex is never
    /// held during disk operations.
    newest: Mutex<Option<SnapshotInfo<M, N>>>,
    /// Notified when a command has erased data that the newest snapshot may still hold.
    pub(crate) erased: Notify,
    /// A new snapshot is due, regardless of the log's size, until a snapshot covers at least this many entries.
    required: AtomicU64,
}

impl<M: Machine, N: MemberId> Snapshots<M, N> {
    /// Finds the newest intact snapshot on `disk` and removes files left by an interruption or a failing card. `needed`
    /// is the index of the first entry that the log still has. A snapshot is usable only if it covers all entries
    /// before that index.
    ///
    /// # Errors
    /// [`StoreError`] if the disk reports an error, or a snapshot is needed and there is no intact one.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        needed: u64,
    ) -> Result<(Self, Option<StoredSnapshot<M, N>>), StoreError> {
        let snapshots = Self {
            disk,
            saving: Mutex::new(()),
            newest: Mutex::new(None),
            erased: Notify::new(),
            required: AtomicU64::new(0),
        };
        let found = snapshots.load_newest(needed)?;
        let newest_index = snapshots.newest().map_or(0, |newest| newest.next_index());
        snapshots.remove_if_present(UNFINISHED)?;
        snapshots.remove_incoming()?;
        for damaged in snapshots.list()?.into_iter().filter(|next| *next > newest_index) {
            tracing::warn!(
                file = file_name(damaged),
                "removed a damaged snapshot; using an older snapshot and the log instead"
            );
            snapshots.remove(&file_name(damaged))?;
        }
        Ok((snapshots, found))
    }

    /// Runs `work` on the snapshots, in a separate thread if the disk may stall.
    pub(crate) async fn on_disk<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        if !self.disk.may_block() {
            return work(self);
        }
        let snapshots = Arc::clone(self);
        let done = tokio::task::spawn_blocking(move || work(&snapshots)).await;
        done.unwrap_or(Err(StoreError::Stopped))
    }

    /// Returns the newest snapshot without accessing the disk.
    pub(crate) fn newest(&self) -> Option<SnapshotInfo<M, N>> {
        self.newest.lock().clone()
    }

    fn set_newest(&self, meta: &SnapshotMetaOf<Types<M, N>>, bytes: u64) {
        let (meta, sent) = (meta.clone(), None);
        *self.newest.lock() = Some(SnapshotInfo { meta, bytes, sent });
    }

    /// Records that another member has received a chunk of the newest snapshot and needs more.
    pub(crate) fn mark_sending(&self) {
        if let Some(newest) = &mut *self.newest.lock() {
            newest.sent = Some(Instant::now());
        }
    }

    /// Requires a snapshot that covers the entry `index`, even if the log is too short to trigger one.
    pub(crate) fn require(&self, index: u64) {
        self.required.store(index + 1, Ordering::Relaxed);
    }

    /// Returns whether to write a new snapshot now. One is due if [`Self::require`] asked for it or the log is large
    /// enough, provided that the disk has space for both the old and the new snapshot.
    pub(crate) fn is_due(&self) -> bool {
        let (snapshot_bytes, sent) = self
            .newest()
            .map_or((0, None), |newest| (newest.bytes, newest.sent));
        let names = self.disk.list().unwrap_or_default();
        let segments = names.iter().filter(|name| segment_number(name).is_some());
        // Ignore errors, because a segment may have been purged since it was listed.
        let log_bytes: u64 = segments.filter_map(|name| self.disk.size_of(name).ok()).sum();
        let threshold = if sent.is_some_and(|sent| sent.elapsed() < TRANSFER_IDLE_TIMEOUT) {
            snapshot_bytes.max(MAX_LOG_BYTES_WHILE_SENDING)
        } else {
            snapshot_bytes / SNAPSHOT_TO_LOG_RATIO
        };
        let is_required =
            self.newest().map_or(0, |newest| newest.next_index()) < self.required.load(Ordering::Relaxed);
        // The new snapshot is at most as large as the previous snapshot plus the log.
        (is_required || log_bytes >= threshold) && self.disk.has_space(snapshot_bytes + log_bytes)
    }

    /// Stores `state` durably as a snapshot and removes older snapshots. Does nothing if a newer snapshot exists.
    pub(crate) fn save(&self, meta: &SnapshotMetaOf<Types<M, N>>, state: &M) -> Result<(), StoreError> {
        self.replace(meta, UNFINISHED, || {
            self.remove_if_present(UNFINISHED)?;
            let created = self.disk.create(UNFINISHED);
            let mut file = created.map_err(StoreError::disk("create", UNFINISHED))?;
            let header = frame::encode(&SnapshotHeader::<Types<M, N>> { meta: meta.clone() });
            file.write_at(0, &header)
                .and_then(|()| frame::write(&mut *file, header.len() as u64, state))
                .map_err(StoreError::disk("write", UNFINISHED))?;
            file.sync().map_err(StoreError::disk("sync", UNFINISHED))
        })
    }

    /// Calls `write` to finish the temporary file `from`, renames that file into place, and removes older snapshots.
    /// Does nothing if a newer snapshot exists.
    fn replace(
        &self,
        meta: &SnapshotMetaOf<Types<M, N>>,
        from: &str,
        write: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let _saving = self.saving.lock();
        let next = next_index::<Types<M, N>>(meta);
        if self.list()?.first() > Some(&next) {
            return Ok(());
        }
        write()?;
        let name = file_name(next);
        let bytes = self.disk.size_of(from);
        let bytes = bytes.map_err(StoreError::disk("measure", from))?;
        self.disk
            .rename(from, &name)
            .map_err(StoreError::disk("rename", &name))?;
        self.disk
            .sync_dir()
            .map_err(StoreError::disk("sync the directory of", &name))?;
        self.set_newest(meta, bytes);
        let older = self.list()?.into_iter().filter(|other| *other < next);
        older.map(file_name).try_for_each(|name| self.remove(&name))
    }

    /// Reads `length` bytes of the snapshot that ends just before entry `next`. Returns `None` if a newer snapshot has
    /// replaced it.
    pub(crate) fn chunk(&self, next: u64, offset: u64, length: usize) -> Result<Option<Vec<u8>>, StoreError> {
        let name = file_name(next);
        let chunk = self.disk.read_at(&name, offset, length);
        self.unless_replaced(next, chunk.map_err(StoreError::disk("read", &name)))
    }

    /// Loads the snapshot that ends just before entry `next`. Returns `None` if a newer snapshot has replaced it.
    pub(crate) fn load(&self, next: u64) -> Result<Option<StoredSnapshot<M, N>>, StoreError> {
        self.unless_replaced(next, self.load_file(&file_name(next)))
    }

    /// Verifies the checksums of the snapshot that ends just before entry `next`, unless a newer snapshot has replaced
    /// it.
    pub(crate) fn verify(&self, next: u64) -> Result<(), StoreError> {
        let name = file_name(next);
        let content = self.disk.read(&name).map_err(StoreError::disk("read", &name));
        let checked = content.and_then(|content| {
            let mut frames = Frames::new(&name, &content);
            frames.payload().and_then(|_| frames.payload()).map(drop)
        });
        self.unless_replaced(next, checked).map(drop)
    }

    /// Converts a read error to `None` if a newer snapshot has replaced the one being read.
    fn unless_replaced<T>(&self, next: u64, read: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
        match read {
            Err(_) if self.newest().is_some_and(|newest| newest.next_index() > next) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Creates the file for a snapshot that the leader is about to send. `bytes` is the snapshot's size.
    pub(crate) fn create_incoming(&self, bytes: u64) -> Result<IncomingFile, StoreError> {
        self.remove_incoming()?;
        let created = if self.disk.has_space(bytes) {
            self.disk.create(INCOMING)
        } else {
            Err(std::io::ErrorKind::StorageFull.into())
        };
        let file = created.map_err(StoreError::disk("create", INCOMING))?;
        Ok(IncomingFile { file, unsynced: 0 })
    }

    /// Syncs the snapshot that has arrived, and reads it back.
    pub(crate) fn load_incoming(
        &self,
        mut incoming: IncomingFile,
    ) -> Result<StoredSnapshot<M, N>, StoreError> {
        incoming.sync()?;
        self.load_file(INCOMING)
    }

    /// Replaces the stored snapshot with the one from [`Self::load_incoming`], unless the stored one is newer.
    pub(crate) fn adopt_incoming(&self, meta: &SnapshotMetaOf<Types<M, N>>) -> Result<(), StoreError> {
        self.replace(meta, INCOMING, || Ok(()))
    }

    /// Removes a partially received snapshot, if there is one.
    pub(crate) fn remove_incoming(&self) -> Result<(), StoreError> {
        self.remove_if_present(INCOMING)
    }

    fn load_file(&self, name: &str) -> Result<StoredSnapshot<M, N>, StoreError> {
        read(
            name,
            &self.disk.read(name).map_err(StoreError::disk("read", name))?,
        )
    }

    fn load_newest(&self, needed: u64) -> Result<Option<StoredSnapshot<M, N>>, StoreError> {
        let mut first_error = None;
        for next in self.list()?.into_iter().filter(|next| *next >= needed) {
            let name = file_name(next);
            let content = self.disk.read(&name).map_err(StoreError::disk("read", &name))?;
            match read(&name, &content) {
                Ok(stored) => {
                    self.set_newest(&stored.meta, content.len() as u64);
                    return Ok(Some(stored));
                }
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        match first_error {
            Some(error) => Err(error),
            None if needed > 0 => Err(StoreError::Missing {
                file: file_name(needed),
            }),
            None => Ok(None),
        }
    }

    /// Lists the snapshots, newest first. Each is identified by the index of the first entry that it does not cover.
    fn list(&self) -> Result<Vec<u64>, StoreError> {
        let names = self.disk.list().map_err(StoreError::disk("list", "snapshots"))?;
        let mut found: Vec<u64> = names.iter().filter_map(|name| parse_file_name(name)).collect();
        found.sort_unstable_by(|a, b| b.cmp(a));
        Ok(found)
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        self.disk.remove(name).map_err(StoreError::disk("remove", name))
    }

    fn remove_if_present(&self, name: &str) -> Result<(), StoreError> {
        let names = self.disk.list().map_err(StoreError::disk("list", "snapshots"))?;
        if names.iter().any(|present| present == name) {
            self.remove(name)
        } else {
            Ok(())
        }
    }
}

/// The file of a snapshot that is arriving from the leader.
pub(crate) struct IncomingFile {
    file: Box<dyn DiskFile>,
    unsynced: usize,
}

impl IncomingFile {
    /// The number of bytes written between syncs. Regular syncs slow the sender down to the SD card's speed, and keep
    /// the log's syncs from waiting behind a lot of snapshot data.
    const SYNC_BYTES: usize = 2 << 20;

    pub(crate) fn write_at(&mut self, offset: u64, bytes: &[u8]) -> Result<(), StoreError> {
        let written = self.file.write_at(offset, bytes);
        written.map_err(StoreError::disk("write", INCOMING))?;
        self.unsynced += bytes.len();
        if self.unsynced >= Self::SYNC_BYTES {
            self.sync()
        } else {
            Ok(())
        }
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.unsynced = 0;
        self.file.sync().map_err(StoreError::disk("sync", INCOMING))
    }
}

fn read<M: Machine, N: MemberId>(name: &str, content: &[u8]) -> Result<StoredSnapshot<M, N>, StoreError> {
    let mut frames = Frames::new(name, content);
    let SnapshotHeader { meta } = frames.next::<SnapshotHeader<Types<M, N>>>()?;
    let state = frames.next::<M>()?;
    Ok(StoredSnapshot { meta, state })
}

struct Frames<'a> {
    name: &'a str,
    content: &'a [u8],
    at: usize,
}

impl<'a> Frames<'a> {
    fn new(name: &'a str, content: &'a [u8]) -> Self {
        Self { name, content, at: 0 }
    }

    fn payload(&mut self) -> Result<&'a [u8], StoreError> {
        let ReadResult::Frame { payload, next } = frame::read_at(self.content, self.at) else {
            return Err(StoreError::damaged(self.name, self.at));
        };
        self.at = next;
        Ok(payload)
    }

    fn next<T: Versioned>(&mut self) -> Result<T, StoreError> {
        let (file, offset) = (self.name.to_owned(), self.at);
        versioned::decode(self.payload()?).map_err(|source| StoreError::Unreadable { file, offset, source })
    }
}

#[cfg(test)]
mod tests {
    use api::NodeId;
    use cluster::State;
    use openraft::{LogId, alias::LeaderIdOf, vote::RaftLeaderId};

    use super::*;
    use crate::log::sim::SimDisk;

    fn open(disk: &SimDisk) -> Snapshots<State> {
        Snapshots::open(Arc::new(disk.clone()), 0).unwrap().0
    }

    fn up_to(index: u64) -> SnapshotMetaOf<Types<State>> {
        let leader = LeaderIdOf::<Types<State>>::new(1, NodeId::from_number(1));
        SnapshotMetaOf::<Types<State>> {
            last_log_id: Some(LogId::new(leader, index)),
            ..Default::default()
        }
    }

    fn add_segment(disk: &SimDisk, number: u64, kib: usize) {
        let mut file = disk.create(&format!("log-{number:016x}")).unwrap();
        file.write_at(0, &vec![0; kib << 10]).unwrap();
    }

    #[test]
    fn snapshot_is_due_when_the_log_is_half_as_large_as_the_last_snapshot() {
        let disk = SimDisk::new();
        let snapshots = open(&disk);
        add_segment(&disk, 1, 512);
        assert!(snapshots.is_due(), "the first snapshot is always due");
        snapshots.set_newest(&up_to(1), 4 << 20);
        add_segment(&disk, 2, 512);
        assert!(!snapshots.is_due(), "1 MiB of log for 4 MiB of state");
        add_segment(&disk, 3, 1400);
        assert!(snapshots.is_due(), "a segment counts with its real size");
        disk.set_full(true);
        assert!(!snapshots.is_due());
    }

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_is_not_replaced_while_it_is_being_sent() {
        let disk = SimDisk::new();
        let snapshots = open(&disk);
        snapshots.set_newest(&up_to(1), 1 << 20);
        add_segment(&disk, 1, 1024);
        snapshots.mark_sending();
        assert!(!snapshots.is_due());
        tokio::time::advance(TRANSFER_IDLE_TIMEOUT).await;
        assert!(snapshots.is_due(), "the receiver has gone away");
    }

    #[test]
    fn reading_a_replaced_snapshot_returns_none_instead_of_an_error() {
        let disk = SimDisk::new();
        let snapshots = open(&disk);
        snapshots.save(&up_to(1), &State::default()).unwrap();
        let first = snapshots.newest().unwrap().next_index();
        snapshots.save(&up_to(5), &State::default()).unwrap();
        assert!(snapshots.chunk(first, 0, 10).unwrap().is_none());
        assert!(snapshots.load(first).unwrap().is_none());
        snapshots.verify(first).unwrap();

        let second = snapshots.newest().unwrap().next_index();
        assert!(snapshots.load(second).unwrap().is_some());
        disk.remove(&file_name(second)).unwrap();
        assert!(snapshots.chunk(second, 0, 10).unwrap_err().is_damage());
    }
}
