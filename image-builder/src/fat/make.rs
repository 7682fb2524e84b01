//! Makes a FAT partition from a folder, by mkfs.vfat and mtools: the tools whose results were tested with computers and
//! Pis.
//!
//! Both tools take the time of all files from `SOURCE_DATE_EPOCH`, and are given each file by its name, so that the
//! same files give the same bytes.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, bail};

use crate::{
    base::EPOCH,
    layout::{LABEL_ID, Part, SECTOR},
    tools,
};

/// Fills `part` of `image` with the files of `folder`. The partition must be all zeros.
///
/// # Errors
/// When they do not fit, or a tool fails.
pub fn make(image: &Path, part: Part, folder: &Path) -> Result<()> {
    let mut format = dated("mkfs.vfat");
    format
        // FAT32 needs more clusters than 256 MiB have in the usual size; 512 MiB would be wasted.
        .args(["--invariant", "-F", "32", "-S", "512", "-s", "2", "-n", "BRAMBLE"])
        .args(["-i", &format!("{LABEL_ID:08x}")])
        .args(["-h", &(part.start / SECTOR).to_string()])
        .args(["--offset", &(part.start / SECTOR).to_string()])
        .arg(image)
        .arg((part.length / 1024).to_string());
    tools::run(&mut format)?;
    fill(&format!("{}@@{}", image.display(), part.start), folder, "")
}

fn fill(at: &str, folder: &Path, below: &str) -> Result<()> {
    let mut entries = fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    // Files are stored in the order in which they are written.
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
            folders.push((format!("{below}{name}"), entry.path()))
        } else {
            files.push(entry.path())
        }
    }
    // The tools cannot ask anyone.
    if !files.is_empty() {
        let mut copy = dated("mcopy");
        copy.args(["-D", "s", "-i", at])
            .args(files)
            .arg(format!("::{below}"));
        tools::run(&mut copy)?;
    }
    for (name, path) in folders {
        tools::run(dated("mmd").args(["-D", "s", "-i", at]).arg(format!("::{name}")))?;
        fill(at, &path, &format!("{name}/"))?;
    }
    Ok(())
}

/// A tool with a fixed time, and without any user's settings.
fn dated(name: &str) -> Command {
    let mut command = tools::command(name);
    command
        .env("SOURCE_DATE_EPOCH", EPOCH.to_string())
        .env("MTOOLSRC", "/dev/null")
        .env("HOME", "/nonexistent");
    command
}
