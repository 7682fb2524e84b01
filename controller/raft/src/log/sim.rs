//! An in-memory disk that can lose power, for tests and simulations.
//!
//! As on a real disk, any combination of unsynced writes, or parts of them, may survive a power cut. Unsynced directory
//! changes survive only up to a random point in their sequence, as in a journalling file system.

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};

use super::disk::{Disk, DiskFile};

/// The sector size. In a power cut, each sector of a write survives or is lost independently.
const SECTOR_BYTES: usize = 512;

/// An in-memory disk. Clones share the same contents.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

/// Counts of operations so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Calls of `write_at`, `create`, `rename` and `remove`.
    pub changes: u64,
    /// Bytes given to `write_at`.
    pub bytes: u64,
    /// Calls of `sync` and `sync_dir`.
    pub syncs: u64,
}

/// The simulated latency of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latency {
    /// The usual duration of a batch, which varies by up to 20%.
    pub usual: Duration,
    /// Duration of a batch while the card is busy with its own housekeeping.
    pub stall: Duration,
    /// On average, one in every `stall_one_in` batches stalls. Zero disables stalls.
    pub stall_one_in: u32,
}

#[derive(Debug, Default)]
struct State {
    files: Vec<SimFile>,
    /// Maps file names to file indexes. `names` is the current directory, and `durable_names` is the directory as of
    /// its last sync.
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    /// Directory changes since the last `sync_dir`.
    dir_changes: Vec<DirChange>,
    counts: Counts,
    power_off: bool,
    skip_syncs: bool,
    fail_from_sync: Option<u64>,
    full: bool,
    latency: Option<(Latency, Rng)>,
}

#[derive(Clone, Debug, Default)]
struct SimFile {
    current: Vec<u8>,
    durable: Vec<u8>,
    /// Writes since the last sync.
    changes: Vec<Write>,
}

#[derive(Clone, Debug)]
struct Write {
    offset: usize,
    bytes: Vec<u8>,
}

#[derive(Clone, Debug)]
enum DirChange {
    Link(String, usize),
    Unlink(String),
}

impl Write {
    fn apply(&self, content: &mut Vec<u8>) {
        let end = self.offset + self.bytes.len();
        content.resize(content.len().max(end), 0);
        content[self.offset..end].copy_from_slice(&self.bytes);
    }
}

impl DirChange {
    fn apply(&self, names: &mut BTreeMap<String, usize>) {
        match self {
            Self::Link(name, file) => _ = names.insert(name.clone(), *file),
            Self::Unlink(name) => _ = names.remove(name),
        }
    }
}

/// A small deterministic random number generator (SplitMix64), so that a seed gives the same result everywhere.
#[derive(Debug)]
struct Rng(u64);

impl Rng {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound as u64).expect("the value fits in a usize")
    }
}

impl SimDisk {
    /// Creates an empty disk.
    pub fn new() -> Self {
        Self::default()
    }

    /// Simulates a power cut, and returns a new disk with the data that survived. `seed` determines which unsynced data
    /// is lost. From now on, this disk and all its open files return errors.
    pub fn crash(&self, seed: u64) -> Self {
        let mut rng = Rng(seed);
        let mut state = self.state.lock();
        state.power_off = true;
        let mut names = state.durable_names.clone();
        let surviving = rng.below(state.dir_changes.len() + 1);
        state.dir_changes[..surviving]
            .iter()
            .for_each(|change| change.apply(&mut names));
        let files = state.files.iter().map(|file| {
            let mut content = file.durable.clone();
            for write in &file.changes {
                apply_torn_write(write, &mut content, &mut rng);
            }
            SimFile {
                current: content.clone(),
                durable: content,
                changes: Vec::new(),
            }
        });
        let next = State {
            files: files.collect(),
            durable_names: names.clone(),
            names,
            full: state.full,
            latency: state.latency.take(),
            ..State::default()
        };
        Self {
            state: Arc::new(Mutex::new(next)),
        }
    }

    /// Injects a fault that makes all later syncs report success without doing anything.
    pub fn skip_syncs(&self) {
        self.state.lock().skip_syncs = true;
    }

    /// Lets `syncs` more syncs succeed, and fails all later ones.
    pub fn fail_after(&self, syncs: u64) {
        let mut state = self.state.lock();
        state.fail_from_sync = Some(state.counts.syncs + syncs);
    }

    /// Simulates a full disk. Files cannot grow, but existing data can be overwritten.
    pub fn set_full(&self, full: bool) {
        self.state.lock().full = full;
    }

    /// Delays writes on tokio's clock. `seed` determines which batches stall. The first call must be made before a log
    /// is opened on the disk, but the latency can be changed later.
    pub fn set_latency(&self, latency: Latency, seed: u64) {
        self.state.lock().latency = Some((latency, Rng(seed)));
    }

    /// Returns the operation counts so far.
    pub fn counts(&self) -> Counts {
        self.state.lock().counts
    }

    /// Returns the total size of all files, in bytes.
    pub fn size(&self) -> usize {
        let state = self.state.lock();
        state
            .names
            .values()
            .map(|&file| state.files[file].current.len())
            .sum()
    }

    /// Corrupts a file directly, as a failing card would. The previous content is lost.
    ///
    /// # Panics
    /// If there is no such file.
    pub fn damage(&self, name: &str, damage: impl FnOnce(&mut Vec<u8>)) {
        let mut state = self.state.lock();
        let file = state.names[name];
        let file = &mut state.files[file];
        damage(&mut file.current);
        file.durable.clone_from(&file.current);
        file.changes.clear();
    }

    /// Locks the state, or fails if the power is off.
    fn powered_state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state.lock();
        if state.power_off {
            Err(io::Error::other("the power is off"))
        } else {
            Ok(state)
        }
    }
}

/// Simulates a torn write, in which each sector is written completely, partly or not at all.
fn apply_torn_write(Write { offset, bytes }: &Write, content: &mut Vec<u8>, rng: &mut Rng) {
    let mut from = 0;
    while from < bytes.len() {
        let in_sector = SECTOR_BYTES - (offset + from) % SECTOR_BYTES;
        let to = (from + in_sector).min(bytes.len());
        let written_to = match rng.below(4) {
            0 => from,
            1 => from + rng.below(to - from + 1),
            _ => to,
        };
        if written_to > from {
            Write {
                offset: offset + from,
                bytes: bytes[from..written_to].to_vec(),
            }
            .apply(content);
        }
        from = to;
    }
}

impl State {
    fn sync(&mut self) -> io::Result<bool> {
        self.counts.syncs += 1;
        if self.fail_from_sync.is_some_and(|limit| self.counts.syncs > limit) {
            return Err(io::Error::other("the card refuses"));
        }
        Ok(!self.skip_syncs)
    }

    fn file(&self, name: &str) -> io::Result<usize> {
        self.names
            .get(name)
            .copied()
            .ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Frees the contents of deleted files that a power cut can no longer restore.
    fn free_unlinked(&mut self) {
        let named: Vec<usize> = self.names.values().copied().collect();
        for (number, file) in self.files.iter_mut().enumerate() {
            if !named.contains(&number) {
                *file = SimFile::default();
            }
        }
    }

    fn change_names(&mut self, changes: impl IntoIterator<Item = DirChange>) {
        self.counts.changes += 1;
        for change in changes {
            change.apply(&mut self.names);
            self.dir_changes.push(change);
        }
    }
}

impl Disk for SimDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.powered_state()?.names.keys().cloned().collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let state = self.powered_state()?;
        Ok(state.files[state.file(name)?].current.clone())
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut state = self.powered_state()?;
        if state.names.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let file = state.files.len();
        state.files.push(SimFile::default());
        state.change_names([DirChange::Link(name.to_owned(), file)]);
        drop(state);
        Ok(Box::new(Handle {
            disk: self.clone(),
            file,
        }))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let file = self.powered_state()?.file(name)?;
        Ok(Box::new(Handle {
            disk: self.clone(),
            file,
        }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.powered_state()?;
        let file = state.file(from)?;
        state.change_names([
            DirChange::Link(to.to_owned(), file),
            DirChange::Unlink(from.to_owned()),
        ]);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.powered_state()?;
        state.file(name)?;
        state.change_names([DirChange::Unlink(name.to_owned())]);
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut state = self.powered_state()?;
        if state.sync()? {
            state.durable_names = state.names.clone();
            state.dir_changes.clear();
            state.free_unlinked();
        }
        Ok(())
    }

    fn has_space(&self, _: u64) -> bool {
        !self.state.lock().full
    }

    fn may_block(&self) -> bool {
        false
    }

    fn simulated_delay(&self) -> Option<Duration> {
        let mut state = self.state.lock();
        let (latency, rng) = state.latency.as_mut()?;
        let stalls = latency.stall_one_in > 0 && rng.next().is_multiple_of(latency.stall_one_in.into());
        let percent = 80 + u32::try_from(rng.below(41)).expect("at most 40");
        Some(if stalls {
            latency.stall
        } else {
            latency.usual * percent / 100
        })
    }
}

struct Handle {
    disk: SimDisk,
    file: usize,
}

impl DiskFile for Handle {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let write = Write {
            offset: usize::try_from(offset).map_err(io::Error::other)?,
            bytes: bytes.to_vec(),
        };
        let mut state = self.disk.powered_state()?;
        if state.full && write.offset + bytes.len() > state.files[self.file].current.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        state.counts.changes += 1;
        state.counts.bytes += bytes.len() as u64;
        let file = &mut state.files[self.file];
        write.apply(&mut file.current);
        file.changes.push(write);
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let mut state = self.disk.powered_state()?;
        if state.sync()? {
            let SimFile {
                durable: safe,
                changes,
                ..
            } = &mut state.files[self.file];
            changes.drain(..).for_each(|change| change.apply(safe));
        }
        Ok(())
    }
}
