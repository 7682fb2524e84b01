//! Finds the faults of an image or a card.

use std::{fs::File, path::Path};

use anyhow::{Context, Result};
use appliance::apply;

use super::{Image, arch, boot, printable, settings, stamp};
use crate::{
    arch::Arch,
    boot::PI_5_TREE,
    ext4,
    fat::{Fat, Window},
    holes,
    layout::Partition,
    names, squashfs, tools,
};

/// The files that must be on the boot partition.
const BOOT_FILES: &[&str] = &["bramble.toml", "config.txt"];

/// The files that must be on the system partition.
const ROOT_FILES: &[&str] = &[
    "/etc/fstab",
    "/usr/bin/bramble-firstboot",
    "/usr/lib/bramble/bramble",
    "/usr/lib/bramble/builtin/functions",
    "/usr/lib/bramble/builtin/fwatchdog",
    "/usr/lib/systemd/system/bramble.service",
];

/// The starts of fsck.vfat output lines that do not indicate damage. They cover the tool's header and footer, and the
/// harmless effects of a power cut.
const HARMLESS: &[&str] = &[
    "fsck.fat ",
    "Leaving filesystem unchanged",
    "There are differences between boot sector and its backup",
    "This is mostly harmless",
    "65:01/00",
    "Not automatically fixing this",
    "Dirty bit is set",
    "Automatically removing dirty bit",
    "Free cluster summary",
    "Auto-correcting",
];

/// The maximum number of lines quoted from a tool's output.
const MAX_LINES: usize = 6;

/// Returns the faults of an image or a card, or an empty list if it is intact.
///
/// # Errors
/// If the image cannot be opened, or a tool is missing.
pub fn check(path: &Path) -> Result<Vec<String>> {
    names::check_tool_path(path)?;
    tools::check(&[
        ("fsck.vfat", "dosfstools"),
        ("e2fsck", "e2fsprogs"),
        ("debugfs", "e2fsprogs"),
        ("dumpe2fs", "e2fsprogs"),
    ])?;
    let image = Image::open(path, false)?;
    let mut faults = Vec::new();
    faults.extend(fat_damage(&image.file, image.parts[0])?);
    // The index of the active system partition in `parts`.
    let mut system = 1;
    match image.fat() {
        Ok(fat) => {
            let config = String::from_utf8_lossy(&fat.read("config.txt").unwrap_or_default()).into_owned();
            if image.has_slots() && boot::prefix(&config) == "b/" {
                system = 2;
            }
            boot_faults(&fat, &config, &image.partition_id(system), &mut faults);
            if system == 1 && is_altered(path, &image, &fat) {
                faults.push(
                    "partition 2: it differs from the system that was built: flash the card again, unless \
                     you changed it yourself"
                        .to_owned(),
                );
            }
        }
        Err(error) => faults.push(format!("partition 1: {error:#}")),
    }
    // The last partition is writable. It holds /var, or the root file system on Raspberry Pi OS. After a power cut, its
    // journal holds unfinished writes, which a read-only e2fsck ignores. The Pi replays those writes at its next boot,
    // so the resulting e2fsck errors are not a fault.
    let writable = image.parts.len() - 1;
    let first_ext4 = if image.has_slots() { writable } else { 1 };
    for (number, part) in image.parts.iter().enumerate().skip(first_ext4) {
        let device = format!("{}?offset={}", path.display(), part.start);
        if let Err(error) = tools::run(tools::command("e2fsck").arg("-fn").arg(&device))
            && !(number == writable && ext4::needs_journal_replay(path, *part))
        {
            faults.push(format!("partition {}: {error:#}", number + 1));
        }
    }
    if image.has_slots() {
        tools::check(&[("unsquashfs", "squashfs-tools")])?;
    }
    match missing_files(path, &image, image.parts[system]) {
        Ok(missing) => faults.extend(missing.iter().map(|file| format!("{file} is missing"))),
        Err(error) => faults.push(format!("partition {}: {error:#}", system + 1)),
    }
    Ok(faults)
}

/// Returns whether partition 2 no longer matches its build-time checksum, even though no system update has replaced it.
fn is_altered(path: &Path, image: &Image, fat: &Fat<'_>) -> bool {
    let Some(stamp) = stamp(fat) else { return false };
    let sum = if image.has_slots() {
        let line = String::from_utf8_lossy(&fat.read("a/cmdline.txt").unwrap_or_default()).into_owned();
        let version = line
            .split_whitespace()
            .find_map(|word| word.strip_prefix("bramble.system="));
        if version.is_some_and(|version| version != stamp.version) {
            return false;
        }
        squashfs::sum(&image.file, image.parts[1])
    } else {
        ext4::sum(path, image.parts[1])
    };
    sum.ok() != Some(stamp.system)
}

/// Returns the [`ROOT_FILES`] that are missing from the partition `system`.
fn missing_files(path: &Path, image: &Image, system: Partition) -> Result<Vec<&'static str>> {
    let mut missing = ROOT_FILES.to_vec();
    if image.has_slots() {
        let present = squashfs::paths(path, system)?;
        missing.retain(|file| !present.iter().any(|other| other == file));
    } else {
        let device = format!("{}?offset={}", path.display(), system.start);
        missing.retain(|file| {
            let status = tools::run(tools::command("debugfs").args(["-R", &format!("stat {file}"), &device]));
            !status.is_ok_and(|status| status.contains("Inode:"))
        });
    }
    Ok(missing)
}

/// Adds any faults in the boot files and settings to `faults`. `root` is the system partition's PARTUUID.
fn boot_faults(fat: &Fat<'_>, config: &str, root: &str, faults: &mut Vec<String>) {
    let files = match fat.files() {
        Ok(files) => files,
        Err(error) => return faults.push(format!("partition 1: {error}: flash the card again")),
    };
    // Other systems may write a name in capitals, and FAT ignores case.
    let exists = |required: &str| files.iter().any(|(name, _)| name.eq_ignore_ascii_case(required));
    for required in BOOT_FILES {
        if !exists(required) {
            faults.push(format!("{required} is not on the first partition"));
        }
    }
    let prefix = printable(boot::prefix(config));
    let loaded = boot::loaded(config);
    // Skip the device tree check for images built by other tools, because their boot files are unknown.
    let arch = arch(fat).filter(|_| !loaded.is_empty());
    let mut trees = arch.map(Arch::device_trees).unwrap_or_default().to_vec();
    trees.extend(loaded.contains(&"vmlinuz-pi5").then_some(PI_5_TREE));
    for tree in trees {
        if !exists(&format!("{prefix}{tree}")) {
            faults.push(format!(
                "{prefix}{tree} is not on the first partition, so that board will not boot"
            ));
        }
    }
    for name in loaded {
        let name = format!("{prefix}{}", printable(name));
        if !exists(&name) {
            faults.push(format!(
                "config.txt refers to {name}, which is not on the first partition, so a board will not boot"
            ));
        }
    }
    for name in boot::command_lines(config) {
        let name = format!("{prefix}{}", printable(name));
        let Ok(line) = fat.read(&name) else {
            faults.push(format!("{name} is not on the first partition"));
            continue;
        };
        let line = String::from_utf8_lossy(&line).into_owned();
        if line.trim_end().contains('\n') || !line.contains("root=") {
            faults.push(format!("{name} must be a single line that contains root="));
        }
        if boot::root(&line).is_some_and(|named| named != root) {
            faults.push(format!(
                "{name} does not refer to the system partition: it must contain root=PARTUUID={root}"
            ));
        }
    }
    let complaints = apply::apply(&settings(fat)).complaints;
    faults.extend(complaints.iter().map(|complaint| printable(complaint)));
}

/// Returns the damage that fsck.vfat finds. The tool runs on a copy of the partition, because it cannot check a
/// partition inside an image file.
fn fat_damage(file: &File, part: Partition) -> Result<Option<String>> {
    let mut partition = tempfile::NamedTempFile::new().context("cannot write a file for fsck.vfat")?;
    holes::copy(&mut Window::new(file, part), partition.as_file_mut()).context(
        "cannot copy the first partition for fsck.vfat: check the free space in the temporary folder",
    )?;
    let output = tools::command("fsck.vfat")
        .arg("-n")
        .arg(partition.path())
        .output()
        .context("cannot start fsck.vfat")?;
    if output.status.success() {
        return Ok(None);
    }
    let report =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    Ok(damage(&report, &partition.path().to_string_lossy()))
}

/// Extracts real damage from fsck.vfat's output for the file `name`.
fn damage(output: &str, name: &str) -> Option<String> {
    let mut lines = output
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with(name))
        .filter(|line| !HARMLESS.iter().any(|harmless| line.starts_with(harmless)))
        .peekable();
    lines.peek()?;
    let output: Vec<&str> = lines.take(MAX_LINES).collect();
    Some(format!(
        "partition 1 is damaged; flash the card again. fsck.vfat reports:\n  {}",
        output.join("\n  ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unclean_shutdown_is_not_reported_as_damage() {
        let unplugged = "fsck.fat 4.2 (2021-01-31)\n\
            There are differences between boot sector and its backup.\n\
            This is mostly harmless. Differences: (offset:original/backup)\n  65:01/00\n  Not automatically fixing this.\n\
            Dirty bit is set. Fs was not properly unmounted and some data may be corrupt.\n Automatically removing dirty bit.\n\
            Free cluster summary wrong (259840 vs. really 260088)\n  Auto-correcting.\n\n\
            Leaving filesystem unchanged.\n/tmp/x: 5 files, 5/260093 clusters\n";
        assert_eq!(damage(unplugged, "/tmp/x"), None);
        let damaged = unplugged.replace(
            "Dirty bit is set",
            "FATs differ - using second FAT.\nDirty bit is set",
        );
        assert!(
            damage(&damaged, "/tmp/x")
                .unwrap()
                .ends_with(":\n  FATs differ - using second FAT.")
        );
    }
}
