//! Implements openraft's log store.
//!
//! Reads are served from memory, which holds the entries since the last purge. Writes go into memory at once, so
//! that they can be read before `append` returns, and then to the disk by the [`Writer`].

use std::{
    collections::BTreeMap,
    fmt, io,
    ops::{Bound, RangeBounds},
    sync::Arc,
    time::Duration,
};

use openraft::{
    LogState, OptionalSend, RaftLogReader, RaftTypeConfig,
    alias::{LogIdOf, VoteOf},
    entry::RaftEntry,
    storage::{IOFlushed, RaftLogStorage},
    vote::RaftVote,
};
use parking_lot::{Mutex, MutexGuard};

use super::{
    disk::Disk,
    error::StoreError,
    metadata::{LogExtent, LogMetadata},
    record::Record,
    recover::{Recovered, TornWrite},
    wal::Wal,
    writer::{Completion, LogEvent, Writer},
};

/// Maximum size of the entries in one append call, in bytes. A larger entry is sent on its own.
const MAX_APPEND_BYTES: u64 = 512 << 10;

/// An in-memory entry and its size.
struct SizedEntry<C: RaftTypeConfig> {
    entry: C::Entry,
    /// The entry's encoded size, in bytes.
    bytes: u64,
}

impl<C: RaftTypeConfig> SizedEntry<C> {
    fn new(entry: C::Entry) -> Self {
        let mut count = ByteCount(0);
        serde_json::to_writer(&mut count, &entry).expect("entries can always be encoded");
        let bytes = count.0;
        Self { entry, bytes }
    }
}

struct ByteCount(u64);

impl io::Write for ByteCount {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The content of the log, including writes that are not durable yet.
struct Contents<C: RaftTypeConfig> {
    metadata: LogMetadata<C>,
    entries: BTreeMap<u64, SizedEntry<C>>,
    /// The last vote known to be on disk. Its `committed` flag, which marks a won election, may not have been written
    /// yet.
    durable_vote: Option<VoteOf<C>>,
    /// A record that marks the current vote as a won election. It waits here until it can be written together with
    /// another record.
    pending_win: Option<Record<C>>,
    /// The latest committed entry. `metadata.committed` may lag behind, because it changes only when the value is
    /// queued for writing.
    committed: Option<LogIdOf<C>>,
}

struct Shared<C: RaftTypeConfig> {
    contents: Mutex<Contents<C>>,
    disk: Arc<dyn Disk>,
    writer: Writer<C>,
}

/// Implements openraft's log store and log reader. Clones share the same log.
pub struct LogStore<C: RaftTypeConfig> {
    shared: Arc<Shared<C>>,
}

impl<C: RaftTypeConfig> Clone for LogStore<C> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
        }
    }
}

impl<C: RaftTypeConfig> fmt::Debug for LogStore<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogStore").finish_non_exhaustive()
    }
}

/// The result of opening a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// Whether a new log was created because none existed.
    pub fresh: bool,
    /// The index of the last purged entry.
    pub purged: Option<u64>,
    /// The torn write that was discarded.
    pub torn_write: Option<TornWrite>,
}

impl<C: RaftTypeConfig<Entry: Clone>> LogStore<C> {
    /// Opens the log on `disk`. `notify` is called for each [`LogEvent`], on whichever thread writes the log.
    ///
    /// # Errors
    /// See [`Wal::open`].
    pub fn open(
        disk: Arc<dyn Disk>,
        notify: impl Fn(LogEvent) + Send + Sync + 'static,
    ) -> Result<(Self, Opened), StoreError> {
        let (wal, recovered) = Wal::open(Arc::clone(&disk))?;
        let opened = Opened {
            fresh: recovered.fresh,
            purged: recovered.metadata.purged.as_ref().map(|id| id.index),
            torn_write: recovered.torn_write,
        };
        let Recovered {
            metadata, entries, ..
        } = recovered;
        let (durable_vote, committed) = (metadata.vote.clone(), metadata.committed.clone());
        let measure = |(index, entry)| (index, SizedEntry::new(entry));
        let contents = Contents {
            metadata,
            entries: entries.into_iter().map(measure).collect(),
            durable_vote,
            pending_win: None,
            committed,
        };
        let writer = Writer::new(wal, Arc::clone(&disk), Box::new(notify));
        Ok((
            Self {
                shared: Arc::new(Shared {
                    contents: Mutex::new(contents),
                    disk,
                    writer,
                }),
            },
            opened,
        ))
    }

    /// Waits until everything written so far is durable or has failed, and closes the files; later writes fail.
    pub async fn close(&self) {
        // An empty write flushes `pending_win`, if it is set. An error means that the log is already closed.
        _ = self.write(Completion::Ignore, |_| Vec::new());
        self.shared.writer.close().await;
    }

    /// Whether this log replaced an earlier one, and still lacks entries that the node had acknowledged there.
    pub fn is_behind(&self) -> bool {
        self.contents().metadata.is_behind()
    }

    /// Returns the indexes of the last entry and of the last committed one.
    pub fn extent(&self) -> LogExtent {
        let contents = self.contents();
        let index = |id: &Option<LogIdOf<C>>| id.as_ref().map_or(0, |id| id.index);
        LogExtent {
            last: index(&contents.metadata.last),
            committed: index(&contents.committed),
        }
    }

    /// Returns how long the current write has been running.
    pub fn busy_for(&self) -> Duration {
        self.shared.writer.busy_for()
    }

    /// Returns the log's state, apart from its entries.
    pub(crate) fn metadata(&self) -> LogMetadata<C> {
        self.contents().metadata.clone()
    }

    /// Whether the log has all entries after `index`, and they are small enough for one append call.
    pub(crate) fn tail_fits_one_append(&self, index: u64) -> bool {
        let contents = self.contents();
        let purged = contents.metadata.purged.as_ref();
        let later = contents.entries.range(index + 1..);
        purged.is_none_or(|purged| purged.index <= index)
            && later.map(|(_, sized)| sized.bytes).sum::<u64>() <= MAX_APPEND_BYTES
    }

    /// Returns whether `matches` is true for any entry in the log.
    pub(crate) fn has_entry(&self, matches: impl Fn(&C::Entry) -> bool) -> bool {
        self.contents()
            .entries
            .values()
            .any(|sized| matches(&sized.entry))
    }

    /// Starts a new segment, so that a purge can remove everything written so far. Returns the index of the last entry
    /// that the older segments may hold.
    pub(crate) async fn start_segment(&self) -> io::Result<u64> {
        // Flush the queued records first, so that they do not end up in the new segment.
        self.write_durably(|_| Vec::new()).await?;
        self.write_durably(|contents| vec![contents.metadata.begin_record()])
            .await?;
        Ok(self.contents().metadata.last.as_ref().map_or(0, |id| id.index))
    }

    /// Returns whether the disk has space for commands that enlarge the state.
    pub(crate) fn has_space(&self) -> bool {
        self.shared.disk.has_space(0)
    }

    fn contents(&self) -> MutexGuard<'_, Contents<C>> {
        self.shared.contents.lock()
    }

    /// Applies `change` to the in-memory log, and queues the records that it returns for writing. Records reach the
    /// disk in the same order as the in-memory changes.
    fn write(
        &self,
        done: Completion<C>,
        change: impl FnOnce(&mut Contents<C>) -> Vec<Record<C>>,
    ) -> io::Result<()> {
        let mut contents = self.contents();
        let mut records = Vec::from_iter(contents.pending_win.take());
        records.extend(change(&mut contents));
        records.iter().for_each(|record| contents.metadata.apply(record));
        self.shared.writer.submit(records, done)
    }

    /// Writes the records and waits until they are durable.
    async fn write_durably(&self, change: impl FnOnce(&mut Contents<C>) -> Vec<Record<C>>) -> io::Result<()> {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        self.write(Completion::Notify(sender), change)?;
        receiver
            .await
            .unwrap_or_else(|_| Err(StoreError::Stopped.into_io()))
    }
}

impl<C: RaftTypeConfig<Entry: Clone>> RaftLogReader<C> for LogStore<C> {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + fmt::Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<C::Entry>, io::Error> {
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        let empty = match range {
            (Bound::Included(start), Bound::Excluded(end)) => start >= end,
            (Bound::Included(start), Bound::Included(end)) => start > end,
            _ => false,
        };
        if empty {
            return Ok(Vec::new());
        }
        Ok(self
            .contents()
            .entries
            .range(range)
            .map(|(_, sized)| sized.entry.clone())
            .collect())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<C::Entry>, io::Error> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for (_, next) in self.contents().entries.range(start..end.max(start)) {
            bytes += next.bytes;
            if bytes > MAX_APPEND_BYTES && !entries.is_empty() {
                break;
            }
            entries.push(next.entry.clone());
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<C>>, io::Error> {
        Ok(self.contents().metadata.vote.clone())
    }
}

impl<C: RaftTypeConfig<Entry: Clone>> RaftLogStorage<C> for LogStore<C> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<C>, io::Error> {
        let LogMetadata { purged, last, .. } = self.contents().metadata.clone();
        Ok(LogState {
            last_purged_log_id: purged,
            last_log_id: last,
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<C>) -> Result<(), io::Error> {
        let durable = self.contents().durable_vote.clone();
        if durable.as_ref() == Some(vote) {
            return Ok(());
        }
        if durable.is_some_and(|durable| durable.leader_id() == vote.leader_id() && vote.is_committed()) {
            // The vote is already durable, and the only change is that its candidate won. Defer this record until the
            // leader's first entry is written, so that the entry does not wait for an extra sync. If a power cut loses
            // the record, the log shows a candidate instead of a leader. That is consistent, because this leader's
            // entries come after the record and are lost too.
            let won = Record::Vote(vote.clone());
            let mut contents = self.contents();
            contents.metadata.apply(&won);
            contents.pending_win = Some(won);
            contents.durable_vote = Some(vote.clone());
            return Ok(());
        }
        self.write_durably(|_| vec![Record::Vote(vote.clone())]).await?;
        self.contents().durable_vote = Some(vote.clone());
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<C>>) -> Result<(), io::Error> {
        // The commit position is saved with the next batch, because it is not worth a separate write or sync. After a
        // restart, the saved position may be too low, but never too high.
        self.contents().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogIdOf<C>>, io::Error> {
        Ok(self.contents().committed.clone())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<C>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = C::Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // Add the entries to memory now, because openraft reads them as soon as this returns, long before they are
        // durable. In release builds, openraft silently skips entries that it cannot read.
        self.write(Completion::Flushed(callback), |contents| {
            let mut records = Vec::new();
            if contents.committed != contents.metadata.committed {
                records.extend(contents.committed.clone().map(Record::Committed));
            }
            for entry in entries {
                contents
                    .entries
                    .insert(entry.index(), SizedEntry::new(entry.clone()));
                records.push(Record::Entry(entry));
            }
            records
        })
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogIdOf<C>>) -> Result<(), io::Error> {
        // Wait until the truncation is durable, because the leader may send a snapshot next. If the snapshot file
        // survived a power cut but the truncation did not, the store could not be reopened.
        self.write_durably(|contents| {
            let keep = last_log_id.as_ref().map_or(0, |id| id.index + 1);
            drop(contents.entries.split_off(&keep));
            vec![Record::Truncate { after: last_log_id }]
        })
        .await
    }

    async fn purge(&mut self, upto: LogIdOf<C>) -> Result<(), io::Error> {
        // Do not wait for the disk. If a power cut undoes the purge, the restored entries only duplicate what is in the
        // snapshot.
        self.write(Completion::Ignore, |contents| {
            contents.entries = contents.entries.split_off(&(upto.index + 1));
            // If the leader's snapshot replaces the whole log, start a new segment so that all old ones are deleted.
            // They may contain data that a command in the snapshot has erased.
            let replaces_all = contents
                .metadata
                .last
                .as_ref()
                .is_some_and(|last| last.index < upto.index);
            let begin = replaces_all.then(|| contents.metadata.begin_record());
            begin.into_iter().chain([Record::Purge(upto)]).collect()
        })
    }
}
