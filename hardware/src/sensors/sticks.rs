//! Finds unused USB sticks.

use std::path::Path;

use super::{disks::volumes_uuid, mounts};
use crate::files;

/// Returns the device name of each unused stick's largest partition, such as `sda1`, or of the stick itself if it has
/// no partitions.
///
/// A stick is skipped if any of its partitions is in use. Non-removable disks are skipped too, because they may hold
/// the system.
pub fn sticks(root: &Path) -> Vec<String> {
    let mounts = mounts::read(root);
    let is_used = |device: &Path| {
        let number = files::text(&device.join("dev"));
        let is_mounted = number.is_some_and(|number| mounts.iter().any(|mount| mount.device == number));
        is_mounted || volumes_uuid(root, device).is_some()
    };
    let size = |device: &Path| files::number::<u64>(&device.join("size")).unwrap_or(0);
    let is_stick = |name: &str, device: &Path| {
        // An empty card reader is listed with a size of zero.
        name.starts_with("sd") && files::number(&device.join("removable")) == Some(1_u8) && size(device) > 0
    };
    let mut found = Vec::new();
    for (name, stick) in files::entries(&root.join("sys/block")) {
        let mut parts = files::entries(&stick);
        parts.retain(|(_, part)| part.join("partition").exists());
        if is_stick(&name, &stick) && !is_used(&stick) && !parts.iter().any(|(_, part)| is_used(part)) {
            let largest = parts.into_iter().max_by_key(|(_, part)| size(part));
            found.push(largest.map_or(name, |(part, _)| part));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    const STICK: [(&str, &str); 7] = [
        ("sys/block/sda/removable", "1\n"),
        ("sys/block/sda/size", "60000000\n"),
        ("sys/block/sda/sda1/partition", "1\n"),
        ("sys/block/sda/sda1/size", "400000\n"),
        ("sys/block/sda/sda2/partition", "2\n"),
        ("sys/block/sda/sda2/size", "59000000\n"),
        ("sys/block/sda/sda2/dev", "8:2\n"),
    ];

    #[test]
    fn largest_partition_of_a_stick_is_chosen() {
        assert_eq!(sticks(tree(&STICK).path()), ["sda2"]);
        assert_eq!(sticks(tree(&STICK[..2]).path()), ["sda"], "without partitions");
    }

    #[test]
    fn only_unmounted_usb_sticks_are_listed() {
        let replacing = |index: usize, replacement: (&'static str, &'static str)| {
            let mut files = STICK;
            files[index] = replacement;
            sticks(tree(&files).path())
        };
        assert!(
            replacing(0, ("sys/block/sda/removable", "0\n")).is_empty(),
            "a disk"
        );
        assert!(
            replacing(1, ("sys/block/sda/size", "0\n")).is_empty(),
            "an empty card reader"
        );
        let mounted = "4 2 8:2 / /media/stick rw - vfat /dev/sda2 rw\n";
        assert!(replacing(3, ("proc/self/mountinfo", mounted)).is_empty());
        let card = [
            ("sys/block/mmcblk0/removable", "1\n"),
            ("sys/block/mmcblk0/size", "60000000\n"),
        ];
        assert!(sticks(tree(&card).path()).is_empty());
    }

    #[test]
    fn stick_formatted_for_volumes_is_skipped_even_if_unmounted() {
        let properties = "E:ID_FS_TYPE=ext4\nE:ID_FS_LABEL=bramble-apps\nE:ID_FS_UUID=1f-2e\n";
        let mut files = STICK[..2].to_vec();
        files.extend([("sys/block/sda/dev", "8:0\n"), ("run/udev/data/b8:0", properties)]);
        assert!(sticks(tree(&files).path()).is_empty());
    }

    #[test]
    fn unmounted_partition_on_a_usb_boot_disk_is_skipped() {
        let mut files = STICK.to_vec();
        files.extend([
            ("sys/block/sda/sda3/partition", "3\n"),
            ("sys/block/sda/sda3/size", "59500000\n"),
            ("sys/block/sda/sda3/dev", "8:3\n"),
            ("proc/self/mountinfo", "4 2 8:2 / / ro - squashfs /dev/sda2 ro\n"),
        ]);
        assert!(sticks(tree(&files).path()).is_empty());
    }
}
