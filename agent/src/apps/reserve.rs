//! Prevents apps from using the space that the node and its controller need on the card.
//!
//! Apps are stopped when the free space falls below [`CARD_RESERVE`]. Apps on a USB disk can still write to the card
//! outside their volumes, so they are stopped at half that threshold. An app can fill the card between two checks, so a
//! preallocated reserve file occupies part of the reserved space and is deleted if the card fills up. Allocating the
//! file writes no data.

use std::{
    fs,
    path::{Path, PathBuf},
};

use api::{Message, apps::sync::CARD_RESERVE, message};
use rustix::fs::{FallocateFlags, fallocate};

/// The size of the reserve file, a quarter of the reserved space. Stopped apps restart only when the free space is this
/// far above their threshold.
const QUARTER: u64 = CARD_RESERVE / 4;

/// The reserve file is enlarged by the size of the blocks that only root may use, up to this limit. Those blocks are 1
/// % of a card.
const MAX_ROOT_SHARE: u64 = 1300 << 20;

/// The space that a transfer leaves free in addition to any reserve. It covers the data that is written between two
/// checks and while an abandoned copy is deleted, so that no app is affected.
const TRANSFER_MARGIN: u64 = 32 << 20;

/// Checks that a volume copy of `total` bytes fits on a disk that has `free` bytes after receiving `written` of them.
/// The copy may turn out to be larger than `total`.
pub(super) fn check_copy(total: u64, written: u64, free: u64, is_on_card: bool) -> Result<(), Message> {
    let reserve = TRANSFER_MARGIN + if is_on_card { CARD_RESERVE } else { 0 };
    // The archive of small files is shorter than their size on disk, so the total is only checked at the start.
    let upcoming = if written == 0 { total } else { 0 };
    disk_space::check(upcoming, reserve, free).map_err(|shortage| {
        message!(
            "apps.copy-does-not-fit",
            "the volumes do not fit, because copying them needs at least {needed} MiB and only {free} MiB is free; delete earlier copies, or use a larger disk",
            needed = shortage.needed.saturating_add(written).div_ceil(1 << 20),
            free = shortage.free.saturating_add(written) >> 20
        )
    })
}

/// Whether an app must stop, given the card's [free space](Reserve::free_space). `was_reached` is the previous result, and
/// adds a margin before the app may restart.
pub(super) fn is_reached(free: u64, is_on_card: bool, was_reached: bool) -> bool {
    let needed = if is_on_card {
        CARD_RESERVE
    } else {
        CARD_RESERVE / 2
    };
    free < needed + if was_reached { QUARTER } else { 0 }
}

/// The space on this node's card that apps must leave free.
#[derive(Debug)]
pub(super) struct Reserve {
    card: PathBuf,
    file: PathBuf,
}

impl Reserve {
    pub(super) fn new(state_dir: &Path) -> Self {
        Self {
            card: state_dir.to_owned(),
            file: state_dir.join("app-reserve"),
        }
    }

    /// Returns the free bytes that the node can use, and the additional free bytes that only a service running as root
    /// can use.
    fn space(&self) -> Option<(u64, u64)> {
        let space = disk_space::Space::at(&self.card).ok()?;
        let root_share = if rustix::process::geteuid().is_root() {
            0
        } else {
            space.root_only.min(MAX_ROOT_SHARE)
        };
        Some((space.free, root_share))
    }

    fn is_held(&self) -> bool {
        self.file.metadata().is_ok_and(|file| file.len() >= QUARTER)
    }

    /// Returns the card's free space. The reserve file's base size counts as free, but the extra part that covers
    /// root-only blocks does not.
    pub(super) fn free_space(&self) -> Option<u64> {
        let (free, root_share) = self.space()?;
        Some(if self.is_held() {
            free.saturating_add(QUARTER)
        } else {
            free.saturating_sub(root_share)
        })
    }

    /// Allocates the reserve file, if the file system supports preallocation.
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

    /// Deletes the reserve file. Must only be called while no app is running.
    pub(super) fn release(&self) {
        _ = fs::remove_file(&self.file);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_is_refused_before_it_would_stop_an_app() {
        let check = |total: u64, written: u64, free: u64, is_on_card| {
            check_copy(total << 20, written << 20, free << 20, is_on_card)
        };
        let refusal = check(860, 0, 800, true).unwrap_err().to_string();
        assert!(refusal.contains("1148 MiB and only 800 MiB"), "{refusal}");
        assert!(check(700, 0, 800, true).is_err());
        assert!(check(700, 0, 800, false).is_ok());
        // The volumes have grown since they were measured.
        assert!(check(100, 500, 288, true).is_ok());
        assert!(check(100, 501, 287, true).is_err() && !is_reached(287 << 20, true, false));
        assert!(check(100, 793, 7, false).is_err());
    }

    #[test]
    fn apps_need_more_free_space_to_restart_than_to_keep_running() {
        for (is_on_card, stops_below, starts_at) in [(true, 256, 320), (false, 128, 192)] {
            let lowest = |was_reached| (0..).find(|mib| !is_reached(mib << 20, is_on_card, was_reached));
            assert_eq!(
                [lowest(false), lowest(true)],
                [Some(stops_below), Some(starts_at)]
            );
        }
    }
}
