//! A small state machine for the Raft tests, which counts how often it has received each number.

#![allow(dead_code, reason = "every test file uses its own part")]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

pub(crate) mod lan;

use std::{
    collections::BTreeMap,
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use api::{NodeId, encoding::versioned::Versioned};
use bytes::Bytes;
use raft::{
    BoxFuture, Machine, Peers, RaftConfig, RaftHandle, Timings, Types,
    log::{Disk, DiskFile, RealDisk},
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbers {
    /// How often each number was received.
    pub(crate) told: BTreeMap<u64, u64>,
    /// How many commands were applied.
    pub(crate) applied: u64,
    /// The padding strings saved from commands whose number is [`KEEP`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) ballast: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Increment {
    pub(crate) number: u64,
    /// Pads the command to the size that a test needs.
    #[serde(default)]
    pub(crate) ballast: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub(crate) times: u64,
}

impl Versioned for Numbers {
    const NAME: &'static str = "numbers";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

impl Versioned for Increment {
    const NAME: &'static str = "tell";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

impl Machine for Numbers {
    type Command = Increment;
    type Outcome = Tally;

    fn takes_space(command: &Increment) -> bool {
        !command.ballast.is_empty()
    }

    fn erases(command: &Increment) -> bool {
        command.number == ERASE
    }

    fn apply(&mut self, command: Increment) -> Tally {
        self.applied += 1;
        if command.number == KEEP {
            self.ballast.push(command.ballast);
        }
        if command.number == ERASE {
            self.ballast.clear();
        }
        let times = self.told.entry(command.number % MAX_NUMBERS).or_default();
        *times += 1;
        Tally { times: *times }
    }
}

/// Numbers are stored modulo this value, so that the test state stays as small as a real bramble's state.
pub(crate) const MAX_NUMBERS: u64 = 100_000;

/// A command with this number stores its padding in the state.
pub(crate) const KEEP: u64 = u64::MAX;

/// A command with this number erases all stored padding.
pub(crate) const ERASE: u64 = u64::MAX - 1;

/// Raft types with integer member ids, which openraft's own test suite requires.
pub(crate) type TestTypes = Types<Numbers, u64>;

pub(crate) fn increment(number: u64) -> Increment {
    Increment {
        number,
        ballast: String::new(),
    }
}

/// The network of a member without peers.
pub(crate) struct NoPeers;

impl Peers for NoPeers {
    fn call<'a>(&'a self, _: NodeId, _: &'static str, _: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async { Err(io::ErrorKind::HostUnreachable.into()) })
    }
}

pub(crate) const ME: NodeId = NodeId::from_number(7);

/// Starts a single controller in `dir`, and waits until it is the leader.
pub(crate) async fn start_single(dir: &Path) -> RaftHandle<Numbers> {
    let config = RaftConfig {
        id: ME,
        dir: dir.to_owned(),
        timings: Timings::default(),
    };
    become_leader(RaftHandle::open(config, Arc::new(NoPeers)).await.unwrap()).await
}

/// Starts a single controller on `disk`, and waits until it is the leader.
pub(crate) async fn start_single_on(disk: impl Disk) -> RaftHandle<Numbers> {
    become_leader(
        RaftHandle::open_on(Arc::new(disk), ME, Timings::default(), Arc::new(NoPeers))
            .await
            .unwrap(),
    )
    .await
}

async fn become_leader(handle: RaftHandle<Numbers>) -> RaftHandle<Numbers> {
    handle.initialize([ME]).await.unwrap();
    handle.leadership().wait_for(|now| now.is_me).await.unwrap();
    handle
}

/// A real disk, wrapped to count changes, bytes written and syncs.
#[derive(Clone, Debug)]
pub(crate) struct CountingDisk {
    disk: RealDisk,
    pub(crate) changes: Arc<AtomicU64>,
    pub(crate) bytes: Arc<AtomicU64>,
    pub(crate) syncs: Arc<AtomicU64>,
}

impl CountingDisk {
    pub(crate) fn new(dir: &Path) -> Self {
        let disk = RealDisk::new(dir).unwrap();
        Self {
            disk,
            changes: Arc::default(),
            bytes: Arc::default(),
            syncs: Arc::default(),
        }
    }

    /// Returns the number of changes, bytes written and syncs so far.
    pub(crate) fn counts(&self) -> [u64; 3] {
        [&self.changes, &self.bytes, &self.syncs].map(|count| count.load(Ordering::SeqCst))
    }

    fn count_change(&self) {
        self.changes.fetch_add(1, Ordering::SeqCst);
    }
}

impl Disk for CountingDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }
    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.disk.read(name)
    }
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.count_change();
        Ok(Box::new(CountingFile {
            file: self.disk.create(name)?,
            disk: self.clone(),
        }))
    }
    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(CountingFile {
            file: self.disk.open(name)?,
            disk: self.clone(),
        }))
    }
    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.count_change();
        self.disk.rename(from, to)
    }
    fn remove(&self, name: &str) -> io::Result<()> {
        self.count_change();
        self.disk.remove(name)
    }
    fn sync_dir(&self) -> io::Result<()> {
        self.syncs.fetch_add(1, Ordering::SeqCst);
        self.disk.sync_dir()
    }
}

struct CountingFile {
    file: Box<dyn DiskFile>,
    disk: CountingDisk,
}

impl DiskFile for CountingFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.disk.count_change();
        self.disk.bytes.fetch_add(bytes.len() as u64, Ordering::SeqCst);
        self.file.write_at(offset, bytes)
    }
    fn sync(&mut self) -> io::Result<()> {
        self.disk.syncs.fetch_add(1, Ordering::SeqCst);
        self.file.sync()
    }
}

/// Returns the total size of all files in `dir`. A file that disappears counts as empty, because the store may remove
/// files at any time.
pub(crate) fn dir_size(dir: &Path) -> u64 {
    std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| match entry.unwrap().metadata() {
            Ok(metadata) => metadata.len(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => panic!("{error}"),
        })
        .sum()
}
