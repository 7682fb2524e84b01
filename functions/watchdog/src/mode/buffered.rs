//! Buffers a response until its process exits, because the HTTP status depends on the exit status.
//!
//! Small responses stay on the heap. Large ones go to an in-memory file, whose pages are returned to the system as they
//! are sent, whereas freed heap memory may never be. All large responses share one limit, because running out of memory
//! kills the whole replica.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::rc::Rc;

use bytes::{BufMut, Bytes, BytesMut};
use rustix::fs::{FallocateFlags, MemfdFlags};
use rustix::process::Resource;

/// The chunk size for sending. Sent data is freed once it reaches [`RELEASE_THRESHOLD`].
const PIECE: u64 = 64 * 1024;
const GIVE_BACK: u64 = 1024 * 1024;

/// The memory limit shared by all large responses.
pub(super) struct BufferBudget {
    most: u64,
    taken: Cell<u64>,
}

/// An error while buffering a response.
#[derive(Debug, thiserror::Error)]
pub(super) enum BufferError {
    /// The budget is exhausted. Holds its limit in bytes.
    #[error("the buffer is limited to {0} bytes")]
    Full(u64),
    #[error("cannot create an in-memory file")]
    NoFile(#[source] io::Error),
}

impl BufferBudget {
    /// Creates a budget of `limit` bytes.
    pub(super) fn new(most: u64) -> Rc<Self> {
        let taken = Cell::default();
        Rc::new(Self { most, taken })
    }

    /// Creates a budget based on the machine's memory and this process's limits.
    pub(super) fn of_machine() -> Rc<Self> {
        let system = rustix::system::sysinfo();
        // Multiply as `u128`, which cannot overflow on any architecture.
        let machine = u128::from(system.totalram) * u128::from(system.mem_unit);
        let machine = u64::try_from(machine).unwrap_or(u64::MAX);
        // Containers are limited by cgroup v2 or v1, and plain processes by an rlimit.
        let of_container = [
            "/sys/fs/cgroup/memory.max",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
        ]
        .map(|path| fs::read_to_string(path).ok()?.trim().parse().ok());
        let of_process = rustix::process::getrlimit(Resource::Data).current;
        let limits = of_container.into_iter().chain([of_process]).flatten();
        Self::new(share(machine, limits))
    }
}

/// Returns a quarter of the machine's memory or half of the lowest limit, whichever is smaller.
fn share(machine: u64, limits: impl Iterator<Item = u64>) -> u64 {
    limits.map(|limit| limit / 2).fold(machine / 4, u64::min)
}

/// A large response, buffered in an in-memory file.
pub(crate) struct BufferedAnswer {
    file: File,
    room: Rc<BufferBudget>,
    written: u64,
    sent: u64,
    given_back: u64,
}

impl BufferedAnswer {
    pub(super) fn new(room: &Rc<BufferBudget>) -> Result<Self, BufferError> {
        let made = rustix::fs::memfd_create("answer", MemfdFlags::CLOEXEC);
        Ok(Self {
            file: made.map_err(|error| BufferError::NoFile(error.into()))?.into(),
            room: room.clone(),
            written: 0,
            sent: 0,
            given_back: 0,
        })
    }

    /// Appends a chunk. Must be called before [`Self::finish`].
    pub(super) fn add(&mut self, piece: &[u8]) -> Result<(), BufferError> {
        let (most, taken) = (self.room.most, self.room.taken.get());
        let more = piece.len() as u64;
        if more > most.saturating_sub(taken) {
            return Err(BufferError::Full(most));
        }
        self.room.taken.set(taken + more);
        self.written += more;
        self.file.write_all(piece).map_err(BufferError::NoFile)
    }

    /// Finishes writing and rewinds the file for sending.
    pub(super) fn finished(mut self) -> Result<Self, BufferError> {
        self.file.rewind().map_err(BufferError::NoFile)?;
        Ok(self)
    }

    /// Returns the number of unsent bytes.
    pub(crate) fn left(&self) -> u64 {
        self.written - self.sent
    }

    /// Returns the next chunk to send, or `None` at the end.
    pub(crate) fn next_piece(&mut self) -> io::Result<Option<Bytes>> {
        let most = self.left().min(PIECE);
        if most == 0 {
            return Ok(None);
        }
        let mut piece = BytesMut::with_capacity(most as usize).writer();
        self.sent += io::copy(&mut (&self.file).take(most), &mut piece)?;
        if self.sent - self.given_back >= GIVE_BACK {
            self.give_back();
        }
        Ok(Some(piece.into_inner().freeze()))
    }

    /// Frees the memory of the data already sent. If hole punching fails, it is freed on drop instead.
    fn give_back(&mut self) {
        let (from, length) = (self.given_back, self.sent - self.given_back);
        let how = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        if rustix::fs::fallocate(&self.file, how, from, length).is_ok() {
            self.given_back = self.sent;
            self.room.taken.update(|taken| taken - length);
        }
    }
}

impl Drop for BufferedAnswer {
    fn drop(&mut self) {
        let rest = self.written - self.given_back;
        self.room.taken.update(|taken| taken - rest);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    const MIB: u64 = 1024 * 1024;

    #[test]
    fn a_buffered_response_is_sent_unchanged() {
        let room = BufferBudget::new(10 * MIB);
        let whole: Vec<u8> = (0..1_300_000_u32)
            .map(|at| at.to_le_bytes()[at as usize % 3])
            .collect();
        let mut held = BufferedAnswer::new(&room).unwrap();
        for piece in whole.chunks(70_001) {
            held.add(piece).unwrap();
        }
        let mut held = held.finished().unwrap();
        let mut sent = Vec::new();
        while let Some(piece) = held.next_piece().unwrap() {
            assert!(piece.len() as u64 <= PIECE);
            sent.extend_from_slice(&piece);
        }

        assert!(sent == whole);
        assert_eq!(held.left(), 0);
    }

    #[test]
    fn memory_is_released_as_the_response_is_sent() {
        let room = BufferBudget::new(10 * MIB);
        let mut held = BufferedAnswer::new(&room).unwrap();
        held.add(&vec![1; 4 * 1024 * 1024]).unwrap();
        let mut held = held.finished().unwrap();
        let in_memory = |held: &BufferedAnswer| held.file.metadata().unwrap().blocks() * 512;
        assert_eq!(in_memory(&held), 4 * MIB);

        while held.left() > MIB {
            held.next_piece().unwrap();
        }

        assert_eq!((in_memory(&held), room.taken.get()), (MIB, MIB));
        drop(held);
        assert_eq!(room.taken.get(), 0);
    }

    #[test]
    fn all_responses_share_one_memory_limit() {
        let room = BufferBudget::new(10);
        let (mut one, mut other) = (
            BufferedAnswer::new(&room).unwrap(),
            BufferedAnswer::new(&room).unwrap(),
        );
        one.add(b"123456").unwrap();
        assert!(matches!(other.add(b"12345"), Err(BufferError::Full(10))));

        drop(one);

        other.add(b"12345").unwrap();
        other.add(b"12345").unwrap();
        assert!(other.add(b"1").is_err());
    }

    #[test]
    fn budget_is_a_quarter_of_ram_or_half_the_replica_limit() {
        assert_eq!(share(1000, [].into_iter()), 250);
        assert_eq!(share(1000, [u64::MAX, 900].into_iter()), 250);
        assert_eq!(share(1000, [u64::MAX, 128].into_iter()), 64);
    }
}
