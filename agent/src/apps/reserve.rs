//! Keeps apps from taking the space that the node and its controller need on the card.
//!
//! Apps are stopped when the free space falls below [`CARD_RESERVE`]. An app can take all the space between two checks,
//! so part of the reserve is held by an allocated file, which is then deleted. Allocating it writes no data.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use api::apps::sync::CARD_RESERVE;
use rustix::fs::{FallocateFlags, fallocate, statvfs};

/// The part of the reserve that the file holds, and the space that must be freed before apps start again.
const QUARTER: u64 = CARD_RESERVE / 4;

/// The most that the file holds to make up for the space that only root may use. That is 1 % of a card.
const MAX_ROOT_SHARE: u64 = 1300 << 20;

/// The reserve on this node's card.
#[derive(Debug)]
pub(super) struct Reserve {
    card: PathBuf,
    file: PathBuf,
    was_full: AtomicBool,
}

impl Reserve {
    pub(super) fn new(state_dir: &Path) -> Self {
        Self {
            card: state_dir.to_owned(),
            file: state_dir.join("app-reserve"),
            was_full: AtomicBool::new(false),
        }
    }

    /// Returns the space that the node can use, and the further space that only a service running as root can take.
    fn space(&self) -> Option<(u64, u64)> {
        let stats = statvfs(&self.card).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(stats.f_frsize);
        let root_share = match rustix::process::geteuid().is_root() {
            true => 0,
            false => bytes(stats.f_bfree.saturating_sub(stats.f_bavail)).min(MAX_ROOT_SHARE),
        };
        Some((bytes(stats.f_bavail), root_share))
    }

    fn is_held(&self) -> bool {
        self.file.metadata().is_ok_and(|file| file.len() >= QUARTER)
    }

    /// Whether apps must stop writing to the card.
    pub(super) fn is_reached(&self) -> bool {
        let Some((free, root_share)) = self.space() else {
            return false;
        };
        let needed = if self.is_held() {
            CARD_RESERVE - QUARTER
        } else {
            CARD_RESERVE + root_share
        };
        let margin = if self.was_full.load(Ordering::Relaxed) {
            QUARTER
        } else {
            0
        };
        let is_full = free < needed + margin;
        self.was_full.store(is_full, Ordering::Relaxed);
        is_full
    }

    /// Allocates the file, if the file system supports that.
    pub(super) fn hold(&self) {
        if !self.is_held()
            && let Some((_, root_share)) = self.space()
            && let Ok(file) = fs::File::create(&self.file)
        {
            _ = fallocate(file, FallocateFlags::empty(), 0, QUARTER + root_share);
        }
    }

    /// Whether the node is about to run out of space.
    pub(super) fn is_needed(&self) -> bool {
        self.space().is_some_and(|(free, _)| free < QUARTER)
    }

    /// Deletes the file. No app may be running on the card.
    pub(super) fn release(&self) {
        _ = fs::remove_file(&self.file);
    }
}
