//! Reads the type, write counters and wear of the card or disk that holds a file system.
//!
//! SD cards do not report wear, so file system errors and the number of bytes written serve as early signs of it.

use std::path::Path;

use super::mounts::Mount;
use crate::files;

/// A card or disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Storage {
    /// The device name, such as `mmcblk0`.
    pub device: String,
    /// The type of storage.
    pub kind: StorageKind,
    /// The product name, such as `SD64G`.
    pub name: Option<String>,
    /// The manufacturer id, for SD cards and eMMC.
    pub maker_id: Option<u32>,
    /// The date of manufacture, such as `09/2023`.
    pub manufactured: Option<String>,
    /// The serial number.
    pub serial: Option<String>,
    /// The card's unique identification register (CID), in hexadecimal.
    pub cid: Option<String>,
    /// The size in bytes, or zero if unknown.
    pub size_bytes: u64,
    /// The bytes written since boot.
    pub written_since_boot_bytes: Option<u64>,
    /// The bytes written to the device's ext4 file systems since they were created.
    pub written_ever_bytes: Option<u64>,
    /// The number of file system errors since the last repair.
    pub errors: u64,
    /// An upper bound on the percentage of the rated life that has been used (eMMC only).
    pub life_used_percent: Option<u8>,
    /// Whether the spare blocks are nearly exhausted (eMMC only).
    pub spare_low: bool,
}

/// The kind of a card or disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StorageKind {
    /// An SD card.
    SdCard,
    /// Flash memory that is soldered to the board.
    Emmc,
    /// A disk, a stick, or a virtual device.
    #[default]
    Disk,
}

/// Card manufacturers by id. There is no official list, so these come from user reports.
const MAKERS: &[(u32, &str)] = &[
    (0x02, "Kioxia"),
    (0x03, "SanDisk"),
    (0x1b, "Samsung"),
    (0x1d, "ADATA"),
    (0x27, "Phison"),
    (0x28, "Lexar"),
    (0x41, "Kingston"),
    (0x74, "Transcend"),
    (0x9f, "Kingston"),
];

impl Storage {
    /// Returns the manufacturer's name, if its id is known.
    pub fn maker(&self) -> Option<&'static str> {
        let id = self.maker_id?;
        MAKERS
            .iter()
            .find(|(known, _)| *known == id)
            .map(|(_, name)| *name)
    }
}

/// Returns the device that holds `mount`. Falls back to the SD card, because overlays and containers hide the real
/// device.
pub(super) fn backing_device(root: &Path, mount: Option<&Mount>) -> Option<Storage> {
    let blocks = root.join("sys/block");
    let mounted_disk = mount.and_then(|mount| {
        let event = files::text(&root.join("sys/dev/block").join(&mount.device).join("uevent"))?;
        let name = event
            .lines()
            .find_map(|line| line.strip_prefix("DEVNAME="))?
            .to_owned();
        // In sysfs, a partition is a subdirectory of its disk.
        files::entries(&blocks)
            .into_iter()
            .find(|(disk, path)| *disk == name || path.join(&name).is_dir())
            .map(|(disk, _)| disk)
    });
    let slot = || Some("mmcblk0".to_owned()).filter(|card| blocks.join(card).exists());
    let device = mounted_disk.or_else(slot)?;
    let block = blocks.join(&device);
    let attributes = block.join("device");
    let file_systems: Vec<_> = files::entries(&root.join("sys/fs/ext4"))
        .into_iter()
        .filter(|(system, _)| *system == device || block.join(system).is_dir())
        .map(|(_, path)| path)
        .collect();
    let sum_counter = |file: &str| {
        let counts: Vec<u64> = file_systems
            .iter()
            .filter_map(|s| files::number(&s.join(file)))
            .collect();
        (!counts.is_empty()).then(|| counts.into_iter().fold(0, u64::saturating_add))
    };
    Some(Storage {
        kind: match files::text(&attributes.join("type")).as_deref() {
            Some("SD") => StorageKind::SdCard,
            Some("MMC") => StorageKind::Emmc,
            _ => StorageKind::Disk,
        },
        name: files::text(&attributes.join("name")).or_else(|| files::text(&attributes.join("model"))),
        maker_id: files::text(&attributes.join("manfid")).and_then(|id| files::hexadecimal(&id)),
        manufactured: files::text(&attributes.join("date")),
        serial: files::text(&attributes.join("serial")),
        cid: files::text(&attributes.join("cid")),
        size_bytes: files::number::<u64>(&block.join("size"))
            .map_or(0, |sectors| sectors.saturating_mul(512)),
        written_since_boot_bytes: files::text(&block.join("stat"))
            .and_then(|stat| stat.split_whitespace().nth(6)?.parse::<u64>().ok())
            .map(|sectors| sectors.saturating_mul(512)),
        written_ever_bytes: sum_counter("lifetime_write_kbytes").map(|kib| kib.saturating_mul(1024)),
        errors: sum_counter("errors_count").unwrap_or(0),
        life_used_percent: files::text(&attributes.join("life_time")).and_then(|text| life_used(&text)),
        spare_low: files::text(&attributes.join("pre_eol_info"))
            .and_then(|text| files::hexadecimal(&text))
            .is_some_and(|state| state >= 2),
        device,
    })
}

/// Parses eMMC's `life_time`, which gives the wear of two cell types in tenths. `0x01 0x03` means up to 30% used, and
/// zero means unknown.
fn life_used(text: &str) -> Option<u8> {
    let worst = text.split_whitespace().filter_map(files::hexadecimal).max()?;
    (worst > 0).then(|| u8::try_from(worst.saturating_mul(10).min(100)).unwrap_or(100))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{board::tests::tree, sensors::mounts};

    const CARD: &[(&str, &str)] = &[
        ("proc/self/mountinfo", "1 0 179:2 / / rw - ext4 /dev/root rw\n"),
        (
            "sys/dev/block/179:2/uevent",
            "MAJOR=179\nMINOR=2\nDEVNAME=mmcblk0p2\n",
        ),
        ("sys/block/mmcblk0/mmcblk0p2/partition", "2\n"),
        ("sys/block/mmcblk0/size", "62333952\n"),
        (
            "sys/block/mmcblk0/stat",
            "  100 0 2000 30 400 50 6000 70 0 80 90\n",
        ),
        ("sys/block/mmcblk0/device/type", "SD\n"),
        ("sys/block/mmcblk0/device/name", "SC32G\n"),
        ("sys/block/mmcblk0/device/manfid", "0x000003\n"),
        ("sys/block/mmcblk0/device/date", "09/2023\n"),
        ("sys/block/mmcblk0/device/serial", "0x1234abcd\n"),
        (
            "sys/block/mmcblk0/device/cid",
            "035344534333324780abcdef12016900\n",
        ),
        ("sys/fs/ext4/mmcblk0p2/lifetime_write_kbytes", "1048576\n"),
        ("sys/fs/ext4/mmcblk0p2/errors_count", "3\n"),
        ("sys/fs/ext4/sda1/errors_count", "99\n"),
        ("sys/block/sda/sda1/partition", "1\n"),
    ];

    fn read_storage(files: &[(&str, &str)]) -> Option<Storage> {
        let root = tree(files);
        let mounts = mounts::read(root.path());
        backing_device(root.path(), mounts::containing(&mounts, Path::new("/var")))
    }

    #[test]
    fn sd_card_identity_and_write_counters_are_read() {
        let card = read_storage(CARD).unwrap();
        assert_eq!(
            (card.device.as_str(), card.kind),
            ("mmcblk0", StorageKind::SdCard)
        );
        assert_eq!(
            (card.name.as_deref(), card.maker()),
            (Some("SC32G"), Some("SanDisk"))
        );
        assert_eq!(
            (card.manufactured.as_deref(), card.serial.as_deref()),
            (Some("09/2023"), Some("0x1234abcd"))
        );
        assert_eq!(card.cid.as_deref(), Some("035344534333324780abcdef12016900"));
        assert_eq!(card.size_bytes, 31_914_983_424);
        assert_eq!(card.written_since_boot_bytes, Some(6000 * 512));
        assert_eq!(card.written_ever_bytes, Some(1 << 30));
        assert_eq!(
            (card.errors, card.life_used_percent, card.spare_low),
            (3, None, false)
        );
    }

    #[test]
    fn emmc_wear_is_read() {
        let emmc = read_storage(&[
            ("sys/block/mmcblk0/device/type", "MMC\n"),
            ("sys/block/mmcblk0/device/life_time", "0x02 0x05\n"),
            ("sys/block/mmcblk0/device/pre_eol_info", "0x02\n"),
        ])
        .unwrap();
        assert_eq!(emmc.kind, StorageKind::Emmc);
        assert_eq!((emmc.life_used_percent, emmc.spare_low), (Some(50), true));
        assert_eq!(life_used("0x00 0x00"), None);
    }

    #[test]
    fn usb_root_disk_is_reported_instead_of_the_card() {
        let disk = read_storage(&[
            ("proc/self/mountinfo", "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"),
            ("sys/dev/block/8:1/uevent", "DEVNAME=sda1\n"),
            ("sys/block/sda/sda1/partition", "1\n"),
            ("sys/block/sda/device/model", "Portable SSD T5 \n"),
            ("sys/block/mmcblk0/device/type", "SD\n"),
        ])
        .unwrap();
        assert_eq!((disk.device.as_str(), disk.kind), ("sda", StorageKind::Disk));
        assert_eq!(disk.name.as_deref(), Some("Portable SSD T5"));
    }

    #[test]
    fn missing_storage_returns_none() {
        assert_eq!(read_storage(&[]), None);
    }
}
