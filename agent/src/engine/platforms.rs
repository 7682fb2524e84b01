//! Determines the image platforms that a board and its engine can both run.

use std::path::Path;

use api::Platform;
use hardware::System;

/// Returns the platforms that this machine can run, best first. `engine` lists the platforms that the engine supports.
pub(super) fn node_platforms(engine: &[Platform]) -> Vec<Platform> {
    let root = Path::new("/");
    platforms(
        &hardware::board::read(root).platforms(&System::read(root)),
        engine,
    )
}

/// Returns the platforms that both the board and the engine support. For example, a 32-bit Docker on a 64-bit kernel
/// fetches 32-bit images. If they have none in common, returns the engine's platforms.
pub(crate) fn platforms(board: &[String], engine: &[Platform]) -> Vec<Platform> {
    let board: Vec<Platform> = board.iter().filter_map(|text| text.parse().ok()).collect();
    let Some(own) = engine.first() else { return board };
    if board
        .first()
        .is_some_and(|best| best.architecture() == own.architecture())
    {
        return board;
    }
    let same: Vec<Platform> = board
        .into_iter()
        .filter(|platform| platform.architecture() == own.architecture())
        .collect();
    if same.is_empty() { engine.to_vec() } else { same }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strings(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    fn supported(board: &[&str], engine: &str) -> Vec<String> {
        let engine = [engine.parse().unwrap()];
        platforms(&strings(board), &engine)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn platforms_must_be_supported_by_both_board_and_engine() {
        let pi_4 = ["linux/arm64", "linux/arm/v7", "linux/arm/v6"];
        assert_eq!(supported(&pi_4, "linux/arm64"), pi_4);
        assert_eq!(supported(&pi_4, "linux/arm/v7"), ["linux/arm/v7", "linux/arm/v6"]);
        assert_eq!(supported(&["linux/amd64"], "linux/amd64"), ["linux/amd64"]);
        assert_eq!(supported(&["linux/amd64"], "linux/riscv64"), ["linux/riscv64"]);
        assert_eq!(platforms(&strings(&pi_4), &[]).len(), 3);
    }
}
