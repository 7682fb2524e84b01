//! Uses e2fsprogs to create an ext4 partition from a folder, find its free space and checksum its used blocks.

use std::{
    fs::{self, File},
    io::{Read, Seek, SeekFrom},
    iter,
    ops::Range,
    path::Path,
};

use anyhow::Result;
use api::text::hex;
use ring::digest::{self, SHA256};

use crate::{base::EPOCH, layout::Partition, tools};

/// The size of the journal.
pub const JOURNAL_MIB: u64 = 64;

/// Creates a file system in `part` with the files in `folder`. The result is reproducible.
///
/// # Errors
/// If the files do not fit, or a tool fails.
pub fn make(image: &Path, part: Partition, folder: &Path, label: &str, number: u8) -> Result<()> {
    let uuid = format!("5049434c-0000-4000-8000-00000000000{number}");
    let device = format!("{}?offset={}", image.display(), part.start);
    let mut make = tools::command("mke2fs");
    make.args([
        "-q", "-F", "-t", "ext4", "-L", label, "-U", &uuid, "-m", "1", "-b", "4096", "-I", "256",
    ])
    // Set the inode ratio explicitly, because it stays the same when the file system grows. The default for small file
    // systems gives four times as many inodes, which would take 3 GB of a 64 GB card.
    .args(["-i", "16384"])
    // Set the journal size explicitly, because the journal does not grow with the file system. With the small default
    // journal, unpacking a container image would force constant checkpoints, which delay Raft's writes.
    .args(["-J", &format!("size={JOURNAL_MIB}")])
    .args(["-O", "^orphan_file,^metadata_csum_seed"])
    .args([
        "-E",
        &format!(
            "offset={},hash_seed={uuid},lazy_itable_init=0,lazy_journal_init=0",
            part.start
        ),
    ])
    .arg("-d")
    .arg(folder)
    .arg(image)
    .arg(format!("{}k", part.length / 1024))
    .env("E2FSPROGS_FAKE_TIME", EPOCH.to_string())
    .env("SOURCE_DATE_EPOCH", EPOCH.to_string());
    tools::run(&mut make)?;

    // Give every inode the same timestamps, to keep the image reproducible. Older versions of mke2fs copy each source
    // file's ctime, which cannot be set beforehand.
    let mut script = String::new();
    for inode in used_inodes(&tools::run(tools::command("dumpe2fs").arg(&device))?) {
        for time in ["atime", "ctime", "mtime", "crtime"] {
            script += &format!("sif <{inode}> {time} @{EPOCH}\n");
        }
        for extra in ["atime_extra", "ctime_extra", "mtime_extra", "crtime_extra"] {
            script += &format!("sif <{inode}> {extra} 0\n");
        }
    }
    let commands = folder.with_extension("debugfs");
    fs::write(&commands, script)?;
    let mut debugfs = tools::command("debugfs");
    debugfs
        .arg("-w")
        .arg("-f")
        .arg(&commands)
        .arg(&device)
        .env("E2FSPROGS_FAKE_TIME", EPOCH.to_string());
    tools::run(&mut debugfs)?;
    Ok(())
}

/// Returns the partition's free byte ranges, whose contents do not matter.
///
/// # Errors
/// If the file system cannot be read.
pub fn free_ranges(image: &Path, part: Partition) -> Result<Vec<Range<u64>>> {
    let device = format!("{}?offset={}", image.display(), part.start);
    Ok(free_bytes(&tools::run(tools::command("dumpe2fs").arg(device))?))
}

/// Returns the SHA-256 of the used blocks. Free blocks are excluded, because flashing with a block map skips them.
///
/// # Errors
/// If the file system cannot be read.
pub fn sum(image: &Path, part: Partition) -> Result<String> {
    let mut file = File::open(image)?;
    let mut hash = digest::Context::new(&SHA256);
    let (mut offset, mut block) = (0, Vec::new());
    let end = iter::once(part.length..part.length);
    for free in free_ranges(image, part)?.into_iter().chain(end) {
        file.seek(SeekFrom::Start(part.start + offset))?;
        let mut used = (&file).take(free.start.saturating_sub(offset));
        while used.by_ref().take(1 << 20).read_to_end(&mut block)? > 0 {
            hash.update(&block);
            block.clear();
        }
        offset = free.end;
    }
    Ok(hex(hash.finish().as_ref()))
}

/// Returns whether the next mount will replay the journal, as after a power cut. Returns `false` if the file system
/// cannot be read.
pub fn needs_journal_replay(image: &Path, part: Partition) -> bool {
    let device = format!("{}?offset={}", image.display(), part.start);
    tools::run(tools::command("dumpe2fs").arg("-h").arg(device)).is_ok_and(|output| needs_recovery(&output))
}

fn needs_recovery(output: &str) -> bool {
    output
        .lines()
        .filter_map(|line| line.strip_prefix("Filesystem features:"))
        .any(|features| {
            features
                .split_whitespace()
                .any(|feature| feature == "needs_recovery")
        })
}

fn free_bytes(output: &str) -> Vec<Range<u64>> {
    // Without the block size nothing counts as free, which is always safe.
    let block = header(output, "Block size:").unwrap_or(0);
    groups(output, "Free blocks:")
        .map(|(first, last)| first * block..(last + 1) * block)
        .filter(|range| !range.is_empty())
        .collect()
}

/// Returns the inodes in use, derived from the free inodes that dumpe2fs lists for each group.
fn used_inodes(output: &str) -> Vec<u64> {
    let count = header(output, "Inode count:").unwrap_or(0);
    let free: Vec<(u64, u64)> = groups(output, "Free inodes:").collect();
    // Inode 2 is the root. Inodes 1 and 3 to 10 are reserved.
    (2..=count)
        .filter(|inode| *inode == 2 || *inode > 10)
        .filter(|inode| !free.iter().any(|(first, last)| (first..=last).contains(&inode)))
        .collect()
}

/// Parses a number from the header of dumpe2fs's output.
fn header(output: &str, name: &str) -> Option<u64> {
    let line = output.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().parse().ok()
}

/// Parses the inclusive ranges that dumpe2fs lists for each group. Only indented lines count, because the header uses
/// the same labels for totals.
fn groups(output: &str, name: &str) -> impl Iterator<Item = (u64, u64)> {
    output
        .lines()
        .filter(|line| line.starts_with(' '))
        .filter_map(move |line| line.trim_start().strip_prefix(name))
        .flat_map(|ranges| ranges.split(',').map(str::trim))
        .filter_map(|range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some((first.parse().ok()?, last.parse().ok()?))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DUMPE2FS_OUTPUT: &str = "Inode count:              32\nFree blocks:              3\nFree inodes:              12\n\
        Block size:               4096\n\
        Group 0: (Blocks 0-9)\n  Free blocks: 5, 7-8\n  Free inodes: 13, 15-16\n\
        Group 1:\n  Free blocks: \n  Free inodes: 18-32\n";

    #[test]
    fn used_inodes_exclude_free_and_reserved_inodes() {
        assert_eq!(used_inodes(DUMPE2FS_OUTPUT), [2, 11, 12, 14, 17]);
    }

    #[test]
    fn pending_journal_recovery_is_detected() {
        assert!(needs_recovery(
            "Last mounted on: /var\nFilesystem features:      has_journal needs_recovery extent\n"
        ));
        assert!(!needs_recovery(
            "Last mounted on: /needs_recovery\nFilesystem features:      has_journal extent\n"
        ));
    }

    #[test]
    fn free_ranges_are_parsed_from_block_groups() {
        assert_eq!(
            free_bytes(DUMPE2FS_OUTPUT),
            [5 * 4096..6 * 4096, 7 * 4096..9 * 4096]
        );
        assert_eq!(free_bytes("nothing that was expected"), []);
    }
}
