//! Finds USB disks that can hold the volumes of apps.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::mounts::{self, Mount};
use crate::files;

/// The label of a file system that was formatted for volumes.
const LABEL: &str = "bramble-apps";

/// A USB disk or stick.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsbDisk {
    /// The kernel's name, such as `sda`.
    pub name: String,
    /// The kernel's disk sequence number, which is unique until the next boot.
    pub sequence: u64,
    /// The vendor and model.
    pub model: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The UUID of the disk's file system, if the disk was formatted for app volumes.
    pub uuid: Option<String>,
    /// The mount points of the disk and its partitions.
    pub mount_points: Vec<PathBuf>,
}

/// Returns the USB disks, except for those that belong to a RAID or to the device mapper.
pub fn usb_disks(root: &Path) -> Vec<UsbDisk> {
    let mounts = mounts::read(root);
    let devices = files::entries(&root.join("sys/block")).into_iter();
    devices
        .filter_map(|(name, device)| usb_disk(root, &mounts, name, &device))
        .collect()
}

fn usb_disk(root: &Path, mounts: &[Mount], name: String, device: &Path) -> Option<UsbDisk> {
    let is_usb = fs::read_link(device).ok()?.to_string_lossy().contains("/usb");
    let sectors: u64 = files::number(&device.join("size"))?;
    if !is_usb || !name.starts_with("sd") || sectors == 0 {
        return None;
    }
    let mut parts: Vec<_> = files::entries(device).into_iter().map(|(_, part)| part).collect();
    parts.retain(|part| part.join("partition").exists());
    parts.push(device.to_owned());
    if parts
        .iter()
        .any(|part| !files::entries(&part.join("holders")).is_empty())
    {
        return None;
    }
    let numbers: Vec<_> = parts
        .iter()
        .filter_map(|part| files::text(&part.join("dev")))
        .collect();
    let mounts = mounts.iter().filter(|mount| numbers.contains(&mount.device));
    let model = ["device/vendor", "device/model"].map(|file| files::text(&device.join(file)));
    Some(UsbDisk {
        name,
        sequence: files::number(&device.join("diskseq"))?,
        model: model.into_iter().flatten().collect::<Vec<_>>().join(" "),
        bytes: sectors.saturating_mul(512),
        uuid: volumes_uuid(root, device),
        mount_points: mounts.map(|mount| mount.point.clone()).collect(),
    })
}

/// Returns the UUID of the file system on `device`, if udev's records show that the device was formatted for app
/// volumes.
pub(super) fn volumes_uuid(root: &Path, device: &Path) -> Option<String> {
    let number = files::text(&device.join("dev"))?;
    let properties = files::text(&root.join(format!("run/udev/data/b{number}")))?;
    let property = |key: &str| properties.lines().find_map(|line| line.strip_prefix(key));
    let is_for_volumes = property("E:ID_FS_TYPE=")? == "ext4" && property("E:ID_FS_LABEL=")? == LABEL;
    property("E:ID_FS_UUID=")
        .filter(|_| is_for_volumes)
        .map(str::to_owned)
}
