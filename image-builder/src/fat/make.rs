//! Creates a FAT partition from a folder with mkfs.vfat and mtools, whose output is known to work on computers and Pis.
//!
//! The result is reproducible, because both tools take timestamps from `SOURCE_DATE_EPOCH` and files are passed in
//! sorted order.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, bail};

use crate::{
    base::EPOCH,
    layout::{LABEL_ID, Partition, SECTOR},
    tools,
};

/// Fills `part` of `image` with the files in `folder`. The partition must be all zeros.
///
/// # Errors
/// When the files do not fit, or a tool fails.
pub fn make(image: &Path, part: Partition, folder: &Path) -> Result<()> {
    let mut format = reproducible_command("mkfs.vfat");
    format
        // Use small clusters. At the usual cluster size, a 256 MiB partition has too few clusters for FAT32, and a 512
        // MiB partition would waste space.
        .args(["--invariant", "-F", "32", "-S", "512", "-s", "2", "-n", "BRAMBLE"])
        .args(["-i", &format!("{LABEL_ID:08x}")])
        .args(["-h", &(part.start / SECTOR).to_string()])
        .args(["--offset", &(part.start / SECTOR).to_string()])
        .arg(image)
        .arg((part.length / 1024).to_string());
    tools::run(&mut format)?;
    fill(&format!("{}@@{}", image.display(), part.start), folder, "")
}

fn fill(device: &str, folder: &Path, prefix: &str) -> Result<()> {
    let mut entries = fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    // Sort the files to keep the image reproducible, because FAT stores them in the order in which they are written.
    entries.sort_by_key(fs::DirEntry::file_name);
    let mut files: Vec<PathBuf> = Vec::new();
    let mut folders = Vec::new();
    let mut names = BTreeSet::new();
    for entry in entries {
        let Ok(name) = entry.file_name().into_string() else {
            bail!("{} has a name that FAT does not support", entry.path().display());
        };
        if !names.insert(name.to_lowercase()) {
            bail!(
                "{} differs from another name only in case, which FAT does not distinguish",
                entry.path().display()
            );
        }
        if entry.file_type()?.is_dir() {
            folders.push((format!("{prefix}{name}"), entry.path()))
        } else {
            files.push(entry.path())
        }
    }
    // `-D s` stops the tools from prompting about name clashes.
    if !files.is_empty() {
        let mut copy = reproducible_command("mcopy");
        copy.args(["-D", "s", "-i", device])
            .args(files)
            .arg(format!("::{prefix}"));
        tools::run(&mut copy)?;
    }
    for (name, path) in folders {
        tools::run(
            reproducible_command("mmd")
                .args(["-D", "s", "-i", device])
                .arg(format!("::{name}")),
        )?;
        fill(device, &path, &format!("{name}/"))?;
    }
    Ok(())
}

/// Returns a command that uses a fixed timestamp and ignores user configuration.
fn reproducible_command(name: &str) -> Command {
    let mut command = tools::command(name);
    command
        .env("SOURCE_DATE_EPOCH", EPOCH.to_string())
        .env("MTOOLSRC", "/dev/null")
        .env("HOME", "/nonexistent");
    command
}
