//! Decides whether a board's bootloader is too old. Only the Pi 4, 400 and 5 have one that is not on the card.

use crate::{Message, Timestamp, message};

/// The file that names the board and its processor, relative to the root directory.
pub const COMPATIBLE_FILE: &str = "proc/device-tree/compatible";

/// The file with the bootloader's build time, relative to the root directory.
pub const TIMESTAMP_FILE: &str = "proc/device-tree/chosen/bootloader/build-timestamp";

/// The oldest suitable release for each processor.
const OLDEST: [(&str, &str); 2] = [
    // The first default release that can request a trial boot, which system updates need.
    ("brcm,bcm2711", "2021-04-29"),
    // Earlier releases write sizes to the device tree in a form that Debian's kernel rejects (raspberrypi/linux#7166).
    ("brcm,bcm2712", "2025-02-11"),
];

/// A board's bootloader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bootloader {
    /// The day on which it was built, such as `2025-02-11`, or `None` if it is too old to report that.
    pub built: Option<String>,
    oldest: &'static str,
}

impl Bootloader {
    /// Parses the contents of [`COMPATIBLE_FILE`] and [`TIMESTAMP_FILE`]. Returns `None` for other boards.
    pub fn parse(compatible: &[u8], timestamp: &[u8]) -> Option<Self> {
        let names = || compatible.split(|byte| *byte == 0);
        let (_, oldest) = OLDEST
            .into_iter()
            .find(|(processor, _)| names().any(|name| name == processor.as_bytes()))?;
        let built = timestamp.try_into().ok().map(|bytes| {
            let time = Timestamp::from_millis(u64::from(u32::from_be_bytes(bytes)) * 1000);
            time.to_rfc3339().chars().take(oldest.len()).collect()
        });
        Some(Self { built, oldest })
    }

    /// Returns the problem and its fix, if the bootloader is too old.
    pub fn warning(&self) -> Option<(Message, Message)> {
        (self.built.as_deref() < Some(self.oldest)).then(|| {
            let problem = message!(
                "doctor.old-bootloader",
                "This Pi's bootloader is older than {date}, so system updates and some hardware may not work.",
                date = self.oldest
            );
            let fix = message!(
                "doctor.old-bootloader-fix",
                "In Raspberry Pi Imager, write Misc utility images > Bootloader to a spare card, and start the Pi \
                 from it once."
            );
            (problem, fix)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_processor_has_its_own_oldest_release() {
        for (processor, built, is_outdated) in [
            ("bcm2712", Some("2025-01-27"), Some(true)),
            ("bcm2712", Some("2025-02-11"), Some(false)),
            ("bcm2711", Some("2025-01-27"), Some(false)),
            ("bcm2711", Some("2020-09-03"), Some(true)),
            ("bcm2711", None, Some(true)),
            ("bcm2837", None, None),
        ] {
            let time = built.and_then(|day| Timestamp::from_rfc3339(&format!("{day}T17:00:00Z")));
            let seconds = time.map(|time| u32::try_from(time.millis() / 1000).unwrap());
            let timestamp = seconds.map(|seconds| seconds.to_be_bytes().to_vec());
            let compatible = format!("raspberrypi,board\0brcm,{processor}\0");
            let found = Bootloader::parse(compatible.as_bytes(), &timestamp.unwrap_or_default());
            assert_eq!(found.as_ref().and_then(|found| found.built.as_deref()), built);
            assert_eq!(found.map(|found| found.warning().is_some()), is_outdated);
        }
    }
}
