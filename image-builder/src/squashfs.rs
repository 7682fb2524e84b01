//! Creates and reads SquashFS, the compressed, read-only file system of the system partitions.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::fs::FileExt,
    path::Path,
};

use anyhow::{Result, ensure};
use api::text::hex;
use ring::digest::{self, SHA256};

use crate::{
    base::EPOCH,
    fat::Window,
    layout::{MIB, Partition},
    tools,
};

/// Writes the files in `folder` to a partition of `image`. The result is reproducible.
///
/// # Errors
/// If the files do not fit, or a tool fails.
pub fn make(image: &Path, part: Partition, folder: &Path, quick: bool) -> Result<()> {
    let packed = folder.with_extension("squashfs");
    let (level, time) = (if quick { "3" } else { "19" }, EPOCH.to_string());
    let mut make = tools::command("mksquashfs");
    // zstd decompresses faster than a card can be read, even on a Pi 3.
    make.args([folder, &packed])
        .args(["-quiet", "-no-progress", "-noappend", "-b", "256K"])
        .args(["-comp", "zstd", "-Xcompression-level", level])
        .args(["-mkfs-time", &time, "-all-time", &time])
        .env_remove("SOURCE_DATE_EPOCH");
    tools::run(&mut make)?;
    let size = fs::metadata(&packed)?.len();
    ensure!(
        size <= part.length,
        "the system needs {} MiB, but a slot has only {} MiB; use a larger --slot-size",
        size.div_ceil(MIB),
        part.length / MIB
    );
    let mut image = File::options().write(true).open(image)?;
    image.seek(SeekFrom::Start(part.start))?;
    io::copy(&mut File::open(&packed)?, &mut image)?;
    Ok(())
}

/// Returns the size of the file system in `part`, or `None` if the partition holds none.
pub fn size(image: &File, part: Partition) -> Option<u64> {
    let mut superblock = [0; 48];
    image.read_exact_at(&mut superblock, part.start).ok()?;
    let size = u64::from_le_bytes(*superblock.last_chunk()?);
    (superblock.starts_with(b"hsqs") && size <= part.length).then_some(size)
}

/// Returns the SHA-256 of the file system in `part`.
///
/// # Errors
/// When it cannot be read.
pub fn sum(image: &File, part: Partition) -> Result<String> {
    let mut used = Window::new(image, part).take(size(image, part).unwrap_or(0));
    let (mut hash, mut block) = (digest::Context::new(&SHA256), Vec::new());
    while used.by_ref().take(MIB).read_to_end(&mut block)? > 0 {
        hash.update(&block);
        block.clear();
    }
    Ok(hex(hash.finish().as_ref()))
}

/// Returns the absolute paths of all files and folders in `part`.
///
/// # Errors
/// When the file system is damaged.
pub fn paths(image: &Path, part: Partition) -> Result<Vec<String>> {
    let mut list = tools::command("unsquashfs");
    list.args(["-ls", "-dest", "root", "-offset", &part.start.to_string()]);
    let listed = tools::run(list.arg(image))?;
    let paths = listed.lines().filter_map(|line| line.strip_prefix("root"));
    Ok(paths.map(str::to_owned).collect())
}
