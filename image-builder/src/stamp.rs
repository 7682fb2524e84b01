//! Parses and formats the stamp, a small file of build metadata on the boot partition.

use std::fmt;

use clap::ValueEnum;

use crate::arch::Arch;

/// The stamp's file name on the boot partition.
pub const NAME: &str = "bramble-image.txt";

/// The description of a build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The version of the program that built the image.
    pub version: String,
    /// The SHA-256 of the second partition's contents at build time. It no longer applies once a system update
    /// overwrites that partition.
    pub system: String,
    /// The architecture, if it is recorded.
    pub arch: Option<Arch>,
    /// Whether the system has a key for verifying updates, if that is recorded.
    pub has_update_key: Option<bool>,
}

impl Stamp {
    /// Parses a stamp, or returns `None` if a required field is missing.
    pub fn read(text: &str) -> Option<Self> {
        let value = |key: &str| {
            let mut lines = text.lines().map(str::trim);
            lines.find_map(|line| Some(line.strip_prefix(key)?.trim().to_owned()))
        };
        Some(Self {
            version: value("version ")?,
            system: value("system-sha256 ")?,
            arch: value("architecture ").and_then(|name| Arch::from_str(&name, false).ok()),
            has_update_key: value("update-key ").and_then(|value| value.parse().ok()),
        })
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "For bramble-image inspect and check. Nothing is set here.")?;
        writeln!(f, "version {}\nsystem-sha256 {}", self.version, self.system)?;
        if let Some(arch) = self.arch {
            writeln!(f, "architecture {}", arch.name())?;
        }
        self.has_update_key
            .map_or(Ok(()), |has| writeln!(f, "update-key {has}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_metadata_round_trips() {
        let stamp = Stamp {
            version: "1.2.3".to_owned(),
            system: "ab".repeat(32),
            arch: Some(Arch::Armhf),
            has_update_key: Some(false),
        };
        assert_eq!(Stamp::read(&stamp.to_string()), Some(stamp));
        assert_eq!(Stamp::read("somebody's"), None);
    }
}
