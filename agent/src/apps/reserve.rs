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

use api::apps::sync::CARD_RESERVE;
use rustix::fs::{FallocateFlags, fallocate};

/// The size of the reserve file, a quarter of the reserved space. Stopped apps restart only when the free space is this
/// far above their threshold.
const QUARTER: u64 = CARD_RESERVE / 4;

/// The reserve file is enlarged by the size of the blocks that only root may use, up to this limit. Those blocks are 1
/// % of a card.
const MAX_ROOT_SHARE: u64 = 1300 << 20;

/// Whether an app must stop, given the card's [free space](Reserve::room). `was_reached` is the previous result, and
/// adds a margin before the app may restart.
pub(super) fn is_reached(room: u64, is_on_card: bool, was_reached: bool) -> bool {
    let needed = if is_on_card {
        CARD_RESERVE
    } else {
        CARD_RESERVE / 2
    };
    room < needed + if was_reached { QUARTER } else { 0 }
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
        let space = room::Space::at(&self.card).ok()?;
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
    pub(super) fn room(&self) -> Option<u64> {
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
