//! Reads the log back after a shutdown or a crash.
//!
//! A power cut can corrupt only the last frame (see [`super::frame`]), or a whole file that was just created. These are
//! discarded, because they were never acknowledged. Any other inconsistency affects data that was once durable, and is reported
//! with its location.

use std::collections::{BTreeMap, VecDeque};

use api::encoding::versioned;
use openraft::{RaftTypeConfig, entry::RaftEntry};

use super::{
    disk::Disk,
    error::StoreError,
    frame::{self, ReadResult},
    metadata::LogMetadata,
    record::{Batch, Begin, Record},
    wal::{Segment, segment_name, segment_number, write_zeros},
};

/// The content of the log when it was opened.
pub struct Recovered<C: RaftTypeConfig> {
    /// The log's metadata, in which `committed` never exceeds `last`.
    pub metadata: LogMetadata<C>,
    /// The entries that were not purged, by index, without gaps.
    pub entries: BTreeMap<u64, C::Entry>,
    /// The torn write that was discarded.
    pub torn_write: Option<TornWrite>,
    /// Whether a new log was created because none existed.
    pub fresh: bool,
}

impl<C: RaftTypeConfig> Recovered<C> {
    pub(crate) fn empty() -> Self {
        Self {
            metadata: LogMetadata::default(),
            entries: BTreeMap::new(),
            torn_write: None,
            fresh: true,
        }
    }
}

impl<C: RaftTypeConfig> std::fmt::Debug for Recovered<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recovered")
            .field("memory", &self.metadata)
            .field("entries", &self.entries.len())
            .field("cut", &self.torn_write)
            .field("fresh", &self.fresh)
            .finish()
    }
}

/// An unfinished write, which was never acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornWrite {
    pub file: String,
    /// The offset at which the write starts.
    pub offset: usize,
}

/// The end of the log on the disk.
#[derive(Default)]
pub(crate) struct LogEnd {
    pub(crate) segments: VecDeque<Segment>,
    pub(crate) offset: u64,
    pub(crate) length: u64,
    pub(crate) bytes_since_purge: u64,
}

/// Returns the state of the log on `disk`, apart from its entries.
pub(crate) fn read_metadata<C: RaftTypeConfig>(disk: &dyn Disk) -> Result<LogMetadata<C>, StoreError> {
    Ok(read(disk)?.map_or_else(LogMetadata::default, |(_, recovered)| recovered.metadata))
}

/// Reads all segments. Returns `None` if there are none.
pub(crate) fn read<C: RaftTypeConfig>(disk: &dyn Disk) -> Result<Option<(LogEnd, Recovered<C>)>, StoreError> {
    let (numbers, leftovers) = segment_numbers(disk)?;
    let mut replay = Replay::<C>::default();
    let mut end = LogEnd::default();
    let mut torn_write = None;
    for number in &numbers {
        let name = segment_name(*number);
        let content = disk.read(&name).map_err(StoreError::disk("read", &name))?;
        let SegmentEnd { at, torn } = replay.apply_segment(&name, &content, &end)?;
        if torn {
            // A power cut can tear only the newest segment. If that whole segment is corrupt, it can be discarded only
            // if nothing depends on it: either it is the log's very first segment, or the previous segment still
            // exists.
            let is_discardable = at > 0 || *number == 1 || !end.segments.is_empty();
            if Some(number) != numbers.last() || !is_discardable {
                return Err(StoreError::damaged(&name, at));
            }
            discard_tail(disk, &name, at, &content)?;
            torn_write = Some(TornWrite {
                file: name,
                offset: at,
            });
            if at == 0 {
                break;
            }
        }
        end.offset = at as u64;
        end.length = content.len() as u64;
        end.segments.push_back(Segment {
            number: *number,
            max_index: replay.max_index,
        });
    }
    let Some(first) = end.segments.front() else {
        return Ok(None);
    };
    if replay.lacks_entries() {
        return Err(StoreError::Missing {
            file: segment_name(first.number - 1),
        });
    }
    for number in leftovers {
        let name = segment_name(number);
        disk.remove(&name).map_err(StoreError::disk("remove", &name))?;
    }
    end.bytes_since_purge = replay.bytes_since_purge;
    Ok(Some((end, replay.finish(torn_write))))
}

/// Returns the numbers of the log's segments in order, and the numbers of any leftover older segments.
///
/// A purge removes the oldest segments, and a power cut may undo only some of these removals, leaving a gap in the
/// numbers. The segments before the gap are unusable leftovers. The records after the gap show whether the missing
/// segments were purged or lost.
fn segment_numbers(disk: &dyn Disk) -> Result<(Vec<u64>, Vec<u64>), StoreError> {
    let names = disk.list().map_err(StoreError::disk("list", "log"))?;
    let mut leftovers: Vec<u64> = names.iter().filter_map(|name| segment_number(name)).collect();
    leftovers.sort_unstable();
    let gap = leftovers.windows(2).rposition(|pair| pair[0] + 1 != pair[1]);
    let numbers = leftovers.split_off(gap.map_or(0, |gap| gap + 1));
    Ok((numbers, leftovers))
}

/// Discards a segment's data from offset `at` onwards, and removes the file if `at` is 0. Otherwise the data is zeroed
/// instead of truncated, because the next vote needs that space and a full SD card could not allocate it again.
fn discard_tail(disk: &dyn Disk, name: &str, at: usize, content: &[u8]) -> Result<(), StoreError> {
    if at == 0 {
        disk.remove(name).map_err(StoreError::disk("remove", name))?;
        return disk
            .sync_dir()
            .map_err(StoreError::disk("sync the directory of", name));
    }
    let end = frame::used_length(content).max(at);
    let mut file = disk.open(name).map_err(StoreError::disk("open", name))?;
    write_zeros(&mut *file, &mut (at as u64), end as u64).map_err(StoreError::disk("cut", name))?;
    file.sync().map_err(StoreError::disk("sync", name))
}

/// Where the valid frames of a segment end.
struct SegmentEnd {
    at: usize,
    /// Whether an unfinished write follows.
    torn: bool,
}

/// The error for a record that is inconsistent with earlier records.
struct Inconsistent;

/// The log's contents, rebuilt from the records that have been read so far.
struct Replay<C: RaftTypeConfig> {
    metadata: LogMetadata<C>,
    entries: BTreeMap<u64, C::Entry>,
    /// The highest entry index in the current segment.
    max_index: Option<u64>,
    /// The index of the last entry in the segments that no longer exist. If that entry was never purged, data is
    /// missing.
    last_removed: Option<u64>,
    bytes_since_purge: u64,
    begun: bool,
}

impl<C: RaftTypeConfig> Default for Replay<C> {
    fn default() -> Self {
        Self {
            metadata: LogMetadata::default(),
            entries: BTreeMap::new(),
            max_index: None,
            last_removed: None,
            bytes_since_purge: 0,
            begun: false,
        }
    }
}

impl<C: RaftTypeConfig> Replay<C> {
    /// Applies the batches in the segment `name`. `end` describes the segments that have already been read.
    fn apply_segment(&mut self, name: &str, content: &[u8], end: &LogEnd) -> Result<SegmentEnd, StoreError> {
        self.max_index = None;
        let mut at = 0;
        loop {
            match frame::read_at(content, at) {
                ReadResult::Frame { payload, next } => {
                    let batch = versioned::decode(payload).map_err(|source| StoreError::Unreadable {
                        file: name.to_owned(),
                        offset: at,
                        source,
                    })?;
                    self.batch(batch, at == 0)
                        .map_err(|Inconsistent| match end.segments.back() {
                            // A segment's first record repeats the previous segment's final state. A mismatch there
                            // means that the previous segment was truncated.
                            Some(before) if at == 0 => {
                                let offset = usize::try_from(end.offset).expect("the file was in memory");
                                StoreError::damaged(&segment_name(before.number), offset)
                            }
                            _ => StoreError::damaged(name, at),
                        })?;
                    self.bytes_since_purge += (next - at) as u64;
                    at = next;
                }
                // An empty segment counts as a torn write, because every durable segment has at least one frame.
                ReadResult::LogEnd => return Ok(SegmentEnd { at, torn: at == 0 }),
                ReadResult::Torn => return Ok(SegmentEnd { at, torn: true }),
                ReadResult::Damaged => return Err(StoreError::damaged(name, at)),
            }
        }
    }

    fn finish(self, torn_write: Option<TornWrite>) -> Recovered<C> {
        let mut metadata = self.metadata;
        metadata.committed = metadata
            .committed
            .filter(|committed| Some(committed) <= metadata.last.as_ref());
        Recovered {
            metadata,
            entries: self.entries,
            torn_write,
            fresh: false,
        }
    }

    /// Applies one batch. `first` is true for the first batch of a segment.
    fn batch(&mut self, batch: Batch<C>, first: bool) -> Result<(), Inconsistent> {
        for (position, record) in batch.0.into_iter().enumerate() {
            let is_begin = matches!(record, Record::Begin(_));
            if is_begin != (first && position == 0) {
                return Err(Inconsistent);
            }
            self.record(record)?;
        }
        Ok(())
    }

    fn record(&mut self, record: Record<C>) -> Result<(), Inconsistent> {
        match &record {
            Record::Begin(begin) if self.begun => {
                // `Begin` holds the previous segment's final state, so a mismatch means that the previous segment was
                // truncated.
                if !self.matches_begin(begin) {
                    return Err(Inconsistent);
                }
            }
            Record::Begin(begin) => {
                self.begun = true;
                self.last_removed = begin.last.as_ref().map(|id| id.index);
            }
            Record::Entry(entry) => {
                let index = entry.index();
                if self
                    .metadata
                    .last
                    .as_ref()
                    .is_some_and(|last| last.index + 1 != index)
                {
                    return Err(Inconsistent);
                }
                self.max_index = self.max_index.max(Some(index));
            }
            Record::Truncate { after } => {
                let after = after.as_ref().map(|id| id.index);
                self.entries.retain(|index, _| Some(*index) <= after);
                self.last_removed = self.last_removed.min(after);
            }
            Record::Purge(upto) => {
                self.entries = self.entries.split_off(&(upto.index + 1));
                self.bytes_since_purge = 0;
            }
            Record::Vote(_) | Record::Committed(_) => {}
        }
        self.metadata.apply(&record);
        if let Record::Entry(entry) = record {
            self.entries.insert(entry.index(), entry);
        }
        Ok(())
    }

    fn matches_begin(&self, begin: &Begin<C>) -> bool {
        let metadata = &self.metadata;
        metadata.vote == begin.vote && metadata.purged == begin.purged && metadata.last == begin.last
    }

    /// Returns whether a missing segment contained entries that were never purged.
    fn lacks_entries(&self) -> bool {
        self.last_removed > self.metadata.purged.as_ref().map(|id| id.index)
    }
}
