//! Reads and changes which system slot `config.txt` and kernel command lines select. Does no I/O.

use api::updates::Version;
use serde::{Deserialize, Serialize};

/// One of the card's two (A/B) locations for an operating system. Each slot has a root partition, and a folder on the
/// boot partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Slot {
    /// Partition 2 and the folder `a`.
    A,
    /// Partition 3 and the folder `b`.
    B,
}

impl Slot {
    const BOTH: [Self; 2] = [Self::A, Self::B];

    pub(super) fn other(self) -> Self {
        match self {
            Self::A => Self::B,
            Self::B => Self::A,
        }
    }

    pub(super) fn letter(self) -> &'static str {
        match self {
            Self::A => "a",
            Self::B => "b",
        }
    }

    /// Returns the end of the root partition's PARTUUID.
    fn partition(self) -> &'static str {
        match self {
            Self::A => "-02",
            Self::B => "-03",
        }
    }
}

/// Returns the value of the last `name=` on a kernel command line.
pub fn kernel_option<'a>(cmdline: &'a str, name: &str) -> Option<&'a str> {
    let mut options = cmdline.split_whitespace().rev();
    options.find_map(|option| option.strip_prefix(name)?.strip_prefix('='))
}

/// The system that a kernel command line starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct System {
    pub(super) slot: Slot,
    pub(super) version: Version,
    /// The value of `root=` without the partition number.
    disk: String,
}

impl System {
    pub(super) fn parse(cmdline: &str) -> Option<Self> {
        let version = kernel_option(cmdline, "bramble.system")?.parse().ok()?;
        let root = kernel_option(cmdline, "root")?;
        Slot::BOTH.into_iter().find_map(|slot| {
            let disk = root.strip_suffix(slot.partition())?.to_owned();
            Some(Self { slot, version, disk })
        })
    }

    /// Rewrites the kernel command line from an update, so that it boots `version` from `slot` on this system's disk.
    pub(super) fn adapt(&self, cmdline: &str, slot: Slot, version: Version) -> String {
        let is_replaced =
            |option: &&str| option.starts_with("root=") || option.starts_with("bramble.system=");
        let others: Vec<&str> = cmdline
            .split_whitespace()
            .filter(|option| !is_replaced(option))
            .collect();
        format!(
            "root={}{} bramble.system={version} {}\n",
            self.disk,
            slot.partition(),
            others.join(" ")
        )
    }
}

/// Returns the slot that `config.txt` selects, and the byte offset of the slot's letter. Returns `None` unless the file
/// has exactly one `os_prefix` line, and that line names a slot.
pub(super) fn selected(config: &[u8]) -> Option<(Slot, usize)> {
    const SETTING: &[u8] = b"os_prefix=";
    let mut end = 0;
    let mut settings = config.split_inclusive(|byte| *byte == b'\n').filter_map(|line| {
        end += line.len();
        let value = line.trim_ascii_start().strip_prefix(SETTING)?;
        Some((value.trim_ascii_end(), end - value.len()))
    });
    let (value, offset) = settings.next().filter(|_| settings.next().is_none())?;
    let letter = value.strip_suffix(b"/")?;
    let slot = Slot::BOTH
        .into_iter()
        .find(|slot| slot.letter().as_bytes() == letter)?;
    Some((slot, offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slot_selection_requires_exactly_one_valid_os_prefix_line() {
        assert_eq!(selected(b"os_prefix=a/"), Some((Slot::A, 10)));
        assert_eq!(
            selected(b"#os_prefix=a/\r\n os_prefix=b/\r\n"),
            Some((Slot::B, 26))
        );
        for config in [
            "",
            "os_prefix=c/\n",
            "os_prefix=a\n",
            "os_prefix=a/\nos_prefix=a/\n",
        ] {
            assert_eq!(selected(config.as_bytes()), None, "{config}");
        }
    }

    #[test]
    fn kernel_command_line_is_rewritten_for_the_boot_disk() {
        let running = System::parse("ro root=PARTUUID=0badcafe-03 bramble.system=0.7.0\n").unwrap();
        assert_eq!(
            (running.slot, running.version),
            (Slot::B, Version::parse_or_zero("0.7.0"))
        );
        let packed = "console=tty1 root=PARTUUID=5049434c-02 rootwait bramble.system=0.0.1\n";
        assert_eq!(
            running.adapt(packed, Slot::A, Version::parse_or_zero("0.8.0")),
            "root=PARTUUID=0badcafe-02 bramble.system=0.8.0 console=tty1 rootwait\n"
        );
        assert_eq!(System::parse("root=PARTUUID=5049434c-02 ro"), None, "an old card");
    }
}
