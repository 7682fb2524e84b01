//! Opens an image or a card.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::{FileTypeExt, OpenOptionsExt},
    path::Path,
};

use anyhow::{Context, Result, anyhow, bail};
use rustix::fs::OFlags;

use crate::{
    fat::Fat,
    layout::{self, Partition},
    names,
};

/// An opened image or card.
#[derive(Debug)]
pub struct Image {
    /// The image file or block device.
    pub file: File,
    /// The partitions, in table order.
    pub parts: Vec<Partition>,
    /// The first sector.
    table: [u8; 512],
}

impl Image {
    /// Opens an image or a card, read-only unless `write` is set.
    ///
    /// # Errors
    /// If the file cannot be opened, is not an SD card image or is truncated, or if `write` is set and the card is
    /// mounted.
    pub fn open(path: &Path, write: bool) -> Result<Self> {
        if path.is_dir() {
            bail!("{} is a folder: specify the image in it", path.display());
        }
        let is_card = fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_block_device());
        let mut file = File::options()
            .read(true)
            .write(write)
            .custom_flags(flags(is_card, write))
            .open(path)
            .map_err(|error| open_error(path, error))?;
        let mut sector = Vec::new();
        (&file)
            .take(layout::SECTOR)
            .read_to_end(&mut sector)
            .with_context(|| format!("cannot read {}", path.display()))?;
        if let Some(unpack) = names::unpack_command(&sector) {
            bail!("{0} is compressed; unpack it first: {unpack} {0}", path.display());
        }
        let Ok(sector) = <[u8; 512]>::try_from(sector) else {
            bail!("{} is too short to be an image", path.display());
        };
        let parts = layout::read(&sector);
        if parts.len() < 2 || parts[0].kind != 0x0c {
            bail!(
                "{} is not an SD card image: its first partition is not FAT",
                path.display()
            );
        }
        let length = file.seek(SeekFrom::End(0))?;
        let end = parts.iter().map(|part| part.end()).max().unwrap_or_default();
        if end > length {
            bail!(
                "{} is truncated: it ends at {} MiB, but its partitions end at {} MiB. Download, unpack or \
                 flash it again",
                path.display(),
                length / layout::MIB,
                end / layout::MIB
            );
        }
        Ok(Self {
            file,
            parts,
            table: sector,
        })
    }

    /// Returns whether the image has two system slots (A/B partitions). Other images, such as pi-gen's, have a single
    /// ext4 system partition.
    pub fn has_slots(&self) -> bool {
        self.parts.len() == 4
    }

    /// Returns the PARTUUID of the partition at `index`, counted from 0.
    pub fn partition_id(&self, index: usize) -> String {
        layout::partuuid(&self.table, index + 1)
    }

    /// Opens the boot partition.
    ///
    /// # Errors
    /// If its file system is damaged.
    pub fn fat(&self) -> Result<Fat<'_>> {
        Fat::open(&self.file, self.parts[0])
            .context("the first partition cannot be read: flash the card again")
    }
}

/// Returns the flags for `open`. Writing to a card needs exclusive access, because if the card were mounted, the kernel
/// would overwrite the changes with cached data.
fn flags(is_card: bool, write: bool) -> i32 {
    // Without O_CREAT, O_EXCL requests exclusive access to the device and all its partitions.
    let flags = if is_card && write {
        OFlags::EXCL
    } else {
        OFlags::empty()
    };
    flags.bits().cast_signed()
}

/// Explains a failure to open a file or card, with the fix if it is mounted.
fn open_error(path: &Path, error: io::Error) -> anyhow::Error {
    match error.kind() {
        io::ErrorKind::ResourceBusy => anyhow!(
            "{0} is in use, so nothing was written to it. Unmount it first: umount {0}*",
            path.display()
        ),
        _ => anyhow::Error::new(error).context(format!("cannot open {}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn card_is_opened_exclusively_for_writing() {
        assert_eq!(flags(true, true), OFlags::EXCL.bits().cast_signed());
        // Reading needs no exclusive access, and the kernel does not offer exclusive access for regular files.
        for (is_card, write) in [(true, false), (false, true), (false, false)] {
            assert_eq!(flags(is_card, write), 0);
        }
    }

    #[test]
    fn error_for_mounted_card_suggests_umount() {
        let busy = io::Error::from_raw_os_error(rustix::io::Errno::BUSY.raw_os_error());
        let message = format!("{:#}", open_error(Path::new("/dev/sdb"), busy));
        assert!(
            message.starts_with("/dev/sdb is in use") && message.ends_with("umount /dev/sdb*"),
            "{message}"
        );
        let other = io::Error::from(io::ErrorKind::PermissionDenied);
        let message = format!("{:#}", open_error(Path::new("/dev/sdb"), other));
        assert_eq!(message, "cannot open /dev/sdb: permission denied");
    }
}
