//! Buffers a response until the function's process exits, because the HTTP status depends on the exit status.
//!
//! Small responses stay on the heap. Large responses go to an in-memory file, whose pages are returned to the system as
//! they are sent. Freed heap memory, in contrast, may never be returned. All large responses share one memory limit,
//! because running out of memory kills the whole replica.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use rustix::fs::{FallocateFlags, MemfdFlags};
use rustix::process::Resource;

/// The chunk size for sending. The memory of sent chunks is freed whenever they add up to [`RELEASE_THRESHOLD`] bytes.
const CHUNK_SIZE: u64 = 64 * 1024;
const RELEASE_THRESHOLD: u64 = 1024 * 1024;

/// The memory limit shared by all large responses.
pub(super) struct BufferBudget {
    limit: u64,
    used: Cell<u64>,
}

/// An error while buffering a response.
#[derive(Debug, thiserror::Error)]
pub(super) enum BufferError {
    /// The shared memory limit was reached. The value is that limit in bytes.
    #[error("the buffer is limited to {0} bytes")]
    Full(u64),
    #[error("cannot create an in-memory file")]
    NoFile(#[source] io::Error),
}

impl BufferBudget {
    /// Creates a budget of `limit` bytes.
    pub(super) fn new(limit: u64) -> Rc<Self> {
        let used = Cell::default();
        Rc::new(Self { limit, used })
    }

    /// Creates a budget based on the machine's memory and this process's limits.
    pub(super) fn for_system() -> Rc<Self> {
        let system = rustix::system::sysinfo();
        // Multiply as `u128`, which cannot overflow on any architecture.
        let machine = u128::from(system.totalram) * u128::from(system.mem_unit);
        let machine = u64::try_from(machine).unwrap_or(u64::MAX);
        // Containers are limited by cgroup v2 or v1, and plain processes by an rlimit.
        let cgroup_limits = [
            "/sys/fs/cgroup/memory.max",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
        ]
        .map(|path| fs::read_to_string(path).ok()?.trim().parse().ok());
        let rlimit = rustix::process::getrlimit(Resource::Data).current;
        let limits = cgroup_limits.into_iter().chain([rlimit]).flatten();
        Self::new(budget_size(machine, limits))
    }
}

/// Returns a quarter of the machine's memory or half of the lowest limit, whichever is smaller.
fn budget_size(machine: u64, limits: impl Iterator<Item = u64>) -> u64 {
    limits.map(|limit| limit / 2).fold(machine / 4, u64::min)
}

/// A large response, buffered in an in-memory file.
pub(crate) struct BufferedResponse {
    file: File,
    budget: Rc<BufferBudget>,
    written: u64,
    sent: u64,
    released: u64,
}

impl BufferedResponse {
    pub(super) fn new(budget: &Rc<BufferBudget>) -> Result<Self, BufferError> {
        let memfd = rustix::fs::memfd_create("answer", MemfdFlags::CLOEXEC);
        Ok(Self {
            file: memfd.map_err(|error| BufferError::NoFile(error.into()))?.into(),
            budget: budget.clone(),
            written: 0,
            sent: 0,
            released: 0,
        })
    }

    /// Appends a chunk. Must be called before [`Self::finish`].
    pub(super) fn append(&mut self, chunk: &[u8]) -> Result<(), BufferError> {
        let (limit, used) = (self.budget.limit, self.budget.used.get());
        let length = chunk.len() as u64;
        if length > limit.saturating_sub(used) {
            return Err(BufferError::Full(limit));
        }
        self.budget.used.set(used + length);
        self.written += length;
        self.file.write_all(chunk).map_err(BufferError::NoFile)
    }

    /// Finishes writing and rewinds the file for sending.
    pub(super) fn finish(mut self) -> Result<Self, BufferError> {
        self.file.rewind().map_err(BufferError::NoFile)?;
        Ok(self)
    }

    /// Returns the number of unsent bytes.
    pub(crate) fn remaining(&self) -> u64 {
        self.written - self.sent
    }

    /// Returns the next chunk to send, or `None` at the end.
    pub(crate) fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        let chunk_size = self.remaining().min(CHUNK_SIZE);
        if chunk_size == 0 {
            return Ok(None);
        }
        let mut chunk = BytesMut::with_capacity(chunk_size as usize).writer();
        self.sent += io::copy(&mut (&self.file).take(chunk_size), &mut chunk)?;
        if self.sent - self.released >= RELEASE_THRESHOLD {
            self.release_sent();
        }
        Ok(Some(chunk.into_inner().freeze()))
    }

    /// Frees the memory of the data already sent, by punching a hole in the file. If that fails, the memory is freed on
    /// drop instead.
    fn release_sent(&mut self) {
        let (offset, length) = (self.released, self.sent - self.released);
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        if rustix::fs::fallocate(&self.file, flags, offset, length).is_ok() {
            self.released = self.sent;
            self.budget.used.update(|used| used - length);
        }
    }
}

impl Drop for BufferedResponse {
    fn drop(&mut self) {
        let rest = self.written - self.released;
        self.budget.used.update(|used| used - rest);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    const MIB: u64 = 1024 * 1024;

    #[test]
    fn buffered_response_is_sent_unchanged() {
        let budget = BufferBudget::new(10 * MIB);
        let expected: Vec<u8> = (0..1_300_000_u32)
            .map(|index| index.to_le_bytes()[index as usize % 3])
            .collect();
        let mut buffer = BufferedResponse::new(&budget).unwrap();
        for chunk in expected.chunks(70_001) {
            buffer.append(chunk).unwrap();
        }
        let mut buffer = buffer.finish().unwrap();
        let mut sent = Vec::new();
        while let Some(chunk) = buffer.next_chunk().unwrap() {
            assert!(chunk.len() as u64 <= CHUNK_SIZE);
            sent.extend_from_slice(&chunk);
        }

        assert!(sent == expected);
        assert_eq!(buffer.remaining(), 0);
    }

    #[test]
    fn memory_is_released_as_the_response_is_sent() {
        let budget = BufferBudget::new(10 * MIB);
        let mut buffer = BufferedResponse::new(&budget).unwrap();
        buffer.append(&vec![1; 4 * 1024 * 1024]).unwrap();
        let mut buffer = buffer.finish().unwrap();
        let in_memory = |buffer: &BufferedResponse| buffer.file.metadata().unwrap().blocks() * 512;
        assert_eq!(in_memory(&buffer), 4 * MIB);

        while buffer.remaining() > MIB {
            buffer.next_chunk().unwrap();
        }

        assert_eq!((in_memory(&buffer), budget.used.get()), (MIB, MIB));
        drop(buffer);
        assert_eq!(budget.used.get(), 0);
    }

    #[test]
    fn all_responses_share_one_memory_limit() {
        let budget = BufferBudget::new(10);
        let (mut first, mut second) = (
            BufferedResponse::new(&budget).unwrap(),
            BufferedResponse::new(&budget).unwrap(),
        );
        first.append(b"123456").unwrap();
        assert!(matches!(second.append(b"12345"), Err(BufferError::Full(10))));

        drop(first);

        second.append(b"12345").unwrap();
        second.append(b"12345").unwrap();
        assert!(second.append(b"1").is_err());
    }

    #[test]
    fn budget_is_a_quarter_of_ram_or_half_the_replica_limit() {
        assert_eq!(budget_size(1000, [].into_iter()), 250);
        assert_eq!(budget_size(1000, [u64::MAX, 900].into_iter()), 250);
        assert_eq!(budget_size(1000, [u64::MAX, 128].into_iter()), 64);
    }
}
