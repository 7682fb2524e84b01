//! The log on the disk: append-only segments.
//!
//! ```text
//!   log-0000000000000007     [Begin …] [batch] [batch] … closed: everything in it is durable
//!   log-0000000000000008     [Begin …] [batch] [batch] 0 0 0 0 0 0 …
//!                                                      ^ next batch: one write, one sync
//! ```
//!
//! A batch is one frame and is durable as a whole or not at all; the next one starts only after that. Files grow by
//! [`GROW_BYTES`] of written zeros at a time, so that a batch overwrites blocks that the file system has already
//! allocated and its sync needs no journal write. Purging removes whole segments and rewrites nothing.
//!
//! The last [`RESERVE_BYTES`] of these zeros are reserved for a full card, because electing a leader requires writing a
//! vote, and freeing space requires a leader. A copy-on-write file system (btrfs, f2fs) may still refuse the write.
//!
//! Synchronous, and independent of tokio and the state machine. [`super::recover`] reads the log back;
//! [`super::store`] connects it to openraft.

use std::{collections::VecDeque, fmt, io, sync::Arc};

use openraft::{RaftTypeConfig, entry::RaftEntry};

use super::{
    disk::{Disk, DiskFile},
    error::StoreError,
    frame,
    metadata::LogMetadata,
    record::{Batch, Record},
    recover::{self, Recovered},
};

/// The size at which a segment is closed and a new one is started. Segments are kept small, because a purge frees only
/// whole segments, but they are still much larger than [`GROW_BYTES`].
pub(crate) const SEGMENT_BYTES: u64 = 512 * 1024;

/// The number of bytes by which a segment file is extended at a time. Each extension costs one write to the file
/// system's journal, and the space is written twice: first with zeros, then with data. At about 300 bytes per command,
/// the file is extended once per 400 commands.
const GROW_BYTES: u64 = 128 * 1024;

/// The space that is preallocated after the last batch. If the SD card fills up, this reserve is enough for about two
/// hundred commands or elections.
const RESERVE_BYTES: u64 = 64 * 1024;

/// One kernel page of zeros.
const PAGE: [u8; 4096] = [0; 4096];

/// Writes zeros from `at` to `end`, and advances `at`.
///
/// Writes one page at a time, because the kernel may cache a larger write as one large page. Every later commit to that
/// page would then be counted as a write of the whole page.
pub(crate) fn write_zeros(file: &mut dyn DiskFile, at: &mut u64, end: u64) -> io::Result<()> {
    while *at < end {
        let length = (end - *at).min(PAGE.len() as u64 - *at % PAGE.len() as u64);
        file.write_at(*at, &PAGE[..usize::try_from(length).expect("at most a page")])?;
        *at += length;
    }
    Ok(())
}

/// Returns the file name of a segment. Names sort in numerical order.
pub(crate) fn segment_name(number: u64) -> String {
    format!("log-{number:016x}")
}

/// Parses the number in a segment's file name. Returns `None` for other files.
pub(crate) fn segment_number(name: &str) -> Option<u64> {
    let digits = name.strip_prefix("log-").filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

/// A segment on the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    pub(crate) number: u64,
    /// The highest entry index in the segment.
    pub(crate) max_index: Option<u64>,
}

/// The write-ahead log on a disk, open for writing by a single owner.
pub struct Wal<C: RaftTypeConfig> {
    disk: Arc<dyn Disk>,
    /// All segments; the last one is being written.
    segments: VecDeque<Segment>,
    file: Box<dyn DiskFile>,
    /// Offset of the next frame.
    offset: u64,
    /// The file's length. Everything from `offset` onwards is zeros.
    length: u64,
    metadata: LogMetadata<C>,
    bytes_since_purge: u64,
    /// Whether a write or sync failed, so that the content of the disk is unknown.
    failed: bool,
}

impl<C: RaftTypeConfig> fmt::Debug for Wal<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wal")
            .field("segments", &self.segments)
            .field("offset", &self.offset)
            .finish_non_exhaustive()
    }
}

impl<C: RaftTypeConfig> Wal<C> {
    /// Opens the log on `disk`, or creates one, and returns its content. All of it is durable. A torn last write is
    /// removed; otherwise opening changes nothing.
    ///
    /// # Errors
    /// [`StoreError`] if the disk reports an error, or durable data is damaged or missing.
    pub fn open(disk: Arc<dyn Disk>) -> Result<(Self, Recovered<C>), StoreError> {
        let Some((end, recovered)) = recover::read(&*disk)? else {
            return Ok((Self::create(disk, LogMetadata::default())?, Recovered::empty()));
        };
        let number = end.segments.back().expect("recovery found a segment").number;
        let name = segment_name(number);
        let mut file = disk.open(&name).map_err(StoreError::disk("open", &name))?;
        // A process that was killed before its sync leaves its last batch, or the name of a new segment or snapshot, only
        // in the kernel's cache. Raft acknowledges whatever it reads here without writing it again.
        file.sync().map_err(StoreError::disk("sync", &name))?;
        disk.sync_dir()
            .map_err(StoreError::disk("sync the directory of", &name))?;
        let wal = Self {
            disk,
            segments: end.segments,
            file,
            offset: end.offset,
            length: end.length,
            metadata: recovered.metadata.clone(),
            bytes_since_purge: end.bytes_since_purge,
            failed: false,
        };
        Ok((wal, recovered))
    }

    /// Creates the first segment of a new log with this `metadata`.
    pub(crate) fn create(disk: Arc<dyn Disk>, metadata: LogMetadata<C>) -> Result<Self, StoreError> {
        let first = Segment {
            number: 1,
            max_index: None,
        };
        let name = segment_name(first.number);
        let file = disk.create(&name).map_err(StoreError::disk("create", &name))?;
        let mut wal = Self {
            disk,
            segments: VecDeque::from([first]),
            file,
            offset: 0,
            length: 0,
            metadata,
            bytes_since_purge: 0,
            failed: false,
        };
        wal.write_frame(&Batch(vec![wal.metadata.begin_record()]))?;
        wal.disk
            .sync_dir()
            .map_err(StoreError::disk("sync the directory of", &name))?;
        Ok(wal)
    }

    /// Writes `records` durably, with one sync. On success, all records survive a power cut. On failure, either all or
    /// none of them are stored, and the log accepts no more writes. Include a [`Record::Begin`] to request a new
    /// segment.
    ///
    /// # Errors
    /// [`StoreError::Disk`] if the disk reports an error, or [`StoreError::Stopped`] if an earlier write failed.
    pub fn write(&mut self, records: Vec<Record<C>>) -> Result<(), StoreError> {
        if self.failed {
            return Err(StoreError::Stopped);
        }
        let written = self.try_write(records);
        self.failed = written.is_err();
        written
    }

    fn try_write(&mut self, mut records: Vec<Record<C>>) -> Result<(), StoreError> {
        let wants_new_segment = records
            .extract_if(.., |record| matches!(record, Record::Begin(_)))
            .count()
            > 0;
        // On a full SD card, keep using the current segment. It has preallocated space, and there may be no room for a
        // new one.
        let rolled = (wants_new_segment || self.offset >= SEGMENT_BYTES) && self.disk.has_space(0);
        if rolled {
            self.next_segment()?;
            records.insert(0, self.metadata.begin_record());
        }
        let batch = Batch(records);
        self.write_frame(&batch)?;
        if rolled {
            // Sync the directory before reporting success. Otherwise a power cut could remove the new segment file.
            let name = segment_name(self.current().number);
            self.disk
                .sync_dir()
                .map_err(StoreError::disk("sync the directory of", &name))?;
        }
        let mut purged = false;
        for record in &batch.0 {
            if let Record::Entry(entry) = record {
                let segment = self
                    .segments
                    .back_mut()
                    .expect("there is always a current segment");
                segment.max_index = segment.max_index.max(Some(entry.index()));
            }
            purged |= matches!(record, Record::Purge(_));
            self.metadata.apply(record);
        }
        if purged {
            self.bytes_since_purge = 0;
        }
        if purged || wants_new_segment {
            self.drop_purged()
        } else {
            Ok(())
        }
    }

    /// Creates the next segment and makes it the current one.
    fn next_segment(&mut self) -> Result<(), StoreError> {
        let number = self.current().number + 1;
        let name = segment_name(number);
        self.file = self
            .disk
            .create(&name)
            .map_err(StoreError::disk("create", &name))?;
        self.segments.push_back(Segment {
            number,
            max_index: None,
        });
        (self.offset, self.length) = (0, 0);
        Ok(())
    }

    fn write_frame(&mut self, batch: &Batch<C>) -> Result<(), StoreError> {
        let frame = frame::encode(batch);
        let name = segment_name(self.current().number);
        let end = self.offset + frame.len() as u64;
        self.grow_for(end).map_err(StoreError::disk("grow", &name))?;
        self.file
            .write_at(self.offset, &frame)
            .map_err(StoreError::disk("write", &name))?;
        self.file.sync().map_err(StoreError::disk("sync", &name))?;
        self.offset = end;
        self.bytes_since_purge += frame.len() as u64;
        Ok(())
    }

    /// Extends the segment to [`RESERVE_BYTES`] or more beyond `end`, the end offset of the next batch. If the SD card
    /// is full, the batch uses the existing reserve instead.
    fn grow_for(&mut self, end: u64) -> io::Result<()> {
        let wanted = end + RESERVE_BYTES;
        if wanted <= self.length {
            return Ok(());
        }
        let grown = wanted.next_multiple_of(GROW_BYTES);
        match write_zeros(&mut *self.file, &mut self.length, grown) {
            Err(full) if full.kind() == io::ErrorKind::StorageFull && end <= self.length => Ok(()),
            grown => grown,
        }
    }

    /// Removes the oldest segments if all their entries are purged. No metadata is lost, because the next segment's
    /// `Begin` record repeats it.
    fn drop_purged(&mut self) -> Result<(), StoreError> {
        let purged = self.metadata.purged.as_ref().map(|id| id.index);
        let mut removed = false;
        while self.segments.len() > 1 && self.segments[0].max_index <= purged {
            let name = segment_name(self.segments[0].number);
            self.disk
                .remove(&name)
                .map_err(StoreError::disk("remove", &name))?;
            self.segments.pop_front();
            removed = true;
        }
        if removed {
            self.disk
                .sync_dir()
                .map_err(StoreError::disk("sync the directory of", "log"))?;
        }
        Ok(())
    }

    fn current(&self) -> Segment {
        *self.segments.back().expect("there is always a current segment")
    }

    /// Returns the bytes written since the last purge, which a restart must read again.
    pub fn bytes_since_purge(&self) -> u64 {
        self.bytes_since_purge
    }
}
