//! A simulated SD card: an in-memory file system that tracks which data would survive a power cut.
//!
//! Any unsynced sector may be lost. Directory changes are ordered, as in the ext4 journal, so syncing any folder
//! persists all directory changes so far.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use fastrand::Rng;
use parking_lot::Mutex;

const SECTOR: usize = 512;
const SIZE: &str = "size=8g";

/// Maps each path to its inode, or to `None` for a folder.
type Names = BTreeMap<PathBuf, Option<u64>>;

/// Maps each path to its content, or to `None` for a folder.
type Image = BTreeMap<PathBuf, Option<Vec<u8>>>;

/// A handle to a card. Clones share its state.
#[derive(Clone)]
pub(crate) struct Card {
    pub(crate) folder: PathBuf,
    state: Arc<Mutex<State>>,
}

struct State {
    random: Rng,
    synced_names: Names,
    synced_bytes: BTreeMap<u64, Vec<u8>>,
    power: Power,
}

enum Power {
    On,
    /// The power will fail during the next sync.
    Failing,
    /// Holds the files that survived the power cut.
    Off(Image),
}

impl Card {
    pub(crate) fn new(folder: PathBuf, random: Rng) -> Self {
        fs::create_dir_all(&folder).unwrap();
        let state = State {
            random,
            synced_names: Names::new(),
            synced_bytes: BTreeMap::new(),
            power: Power::On,
        };
        let card = Self {
            folder,
            state: Arc::new(Mutex::new(state)),
        };
        card.mount(SIZE);
        card
    }

    pub(crate) fn contains(&self, file: &Path) -> bool {
        file.metadata().unwrap().dev() == self.folder.metadata().unwrap().dev()
    }

    /// Syncs a file or a folder. Returns `false` if the power has failed.
    pub(crate) fn sync(&self, path: &Path) -> bool {
        if !matches!(self.state.lock().power, Power::On) {
            self.cut_power();
            return false;
        }
        let (mut state, file) = (self.state.lock(), path.metadata().unwrap());
        if file.is_dir() {
            state.synced_names = names(&self.folder);
        } else {
            _ = state.synced_bytes.insert(file.ino(), fs::read(path).unwrap());
        }
        true
    }

    pub(crate) fn cut_power_in_next_sync(&self) {
        if !self.has_lost_power() {
            self.state.lock().power = Power::Failing;
        }
    }

    pub(crate) fn has_lost_power(&self) -> bool {
        matches!(self.state.lock().power, Power::Off(_))
    }

    /// Simulates a power cut, choosing at random which unsynced data survives. All later writes are lost.
    pub(crate) fn cut_power(&self) {
        if self.has_lost_power() {
            return;
        }
        let state = &mut *self.state.lock();
        let current = names(&self.folder);
        let surviving = if state.random.bool() {
            &current
        } else {
            &state.synced_names
        };
        let mut content = |inode: u64| {
            let synced = state.synced_bytes.get(&inode).cloned().unwrap_or_default();
            match current.iter().find(|(_, other)| **other == Some(inode)) {
                Some((path, _)) => tear(synced, &fs::read(path).unwrap(), &mut state.random),
                None => synced,
            }
        };
        let image = surviving
            .iter()
            .map(|(path, inode)| (path.clone(), inode.map(&mut content)));
        state.power = Power::Off(image.collect());
    }

    /// Resets the file system to the data that survived the power cut, if there was one.
    pub(crate) fn power_on(&self) {
        let Power::Off(image) = std::mem::replace(&mut self.state.lock().power, Power::On) else {
            return;
        };
        // Mount an empty file system over the old one.
        self.mount(SIZE);
        self.state.lock().synced_bytes.clear();
        for (path, content) in image {
            match content {
                Some(bytes) => fs::write(&path, bytes).unwrap(),
                None => fs::create_dir(&path).unwrap(),
            }
            self.sync(&path);
        }
        self.sync(&self.folder);
    }

    /// Erases the card, with effect from the next power-on.
    pub(crate) fn flash(&self) {
        self.state.lock().power = Power::Off(Image::new());
    }

    pub(crate) fn set_full(&self, is_full: bool) {
        let space = rustix::fs::statvfs(&self.folder).unwrap();
        if is_full {
            self.mount(&format!(
                "remount,nr_blocks={}",
                (space.f_blocks - space.f_bfree).max(1)
            ))
        } else {
            self.mount(&format!("remount,{SIZE}"))
        }
    }

    fn mount(&self, options: &str) {
        let mut mount = Command::new("mount");
        mount
            .args(["-n", "-t", "tmpfs", "-o", options, "card"])
            .arg(&self.folder);
        assert!(mount.status().unwrap().success(), "{mount:?}");
    }
}

fn names(folder: &Path) -> Names {
    let mut all = Names::new();
    for entry in fs::read_dir(folder).unwrap().flatten() {
        let file = entry.metadata().unwrap();
        if file.is_dir() {
            all.extend(names(&entry.path()));
        }
        all.insert(entry.path(), file.is_file().then(|| file.ino()));
    }
    all
}

/// Simulates a torn write. Returns the synced data, overwritten with none, some or all of the sectors written since the
/// last sync.
fn tear(mut synced: Vec<u8>, written: &[u8], random: &mut Rng) -> Vec<u8> {
    let halves = random.u8(0..=2);
    for (number, sector) in written.chunks(SECTOR).enumerate() {
        if random.u8(..2) < halves {
            let range = number * SECTOR..number * SECTOR + sector.len();
            synced.resize(synced.len().max(range.end), 0);
            synced[range].copy_from_slice(sector);
        }
    }
    synced
}
