//! Assembles an image file from a Debian system and an overlay, without mounts or loop devices.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{MetadataExt, PermissionsExt, symlink},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

use crate::{
    arch::Arch,
    boot, ext4, fat,
    layout::{self, MIB},
    overlay, squashfs,
    stamp::{self, Stamp},
    tools,
    tree::{Entry, Tree},
};

/// The default mode of folders.
const FOLDER_MODE: u32 = 0o755;

/// The estimated overhead per file, in bytes, for an inode and half an unused block.
const FILE_OVERHEAD: u64 = 256 + 2048;

/// The estimated size of a folder, in bytes. A folder's reported size is not used, because it depends on the host's
/// file system.
const FOLDER_OVERHEAD: u64 = 4096;

/// The advice added to errors about a broken base system.
pub const REBUILD_HINT: &str = "if this is a cached Debian system, rebuild it with --fresh";

/// Options for assembling an image.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The architecture.
    pub arch: Arch,
    /// The size of each of the two system partitions (slots), in MiB.
    pub slot_mib: u32,
    /// Whether to favour compression speed over size.
    pub quick: bool,
}

/// The packages in an image, for its bill of materials.
#[derive(Debug)]
pub struct Contents {
    /// The packages, in the format of dpkg's status file.
    pub packages: String,
    /// The system's `/etc/os-release`.
    pub os_release: String,
}

/// Builds the image `out` by unpacking the tar files in `layers` and adding `overlay`. `work` is an empty folder for
/// temporary files.
///
/// # Errors
/// When the files do not fit their partition or a tool fails.
pub fn assemble(
    layers: &[PathBuf],
    overlay: &Tree,
    options: Options,
    work: &Path,
    out: &Path,
) -> Result<Contents> {
    let version = env!("CARGO_PKG_VERSION");
    let root = work.join("root");
    // Set modes explicitly, so that the image is reproducible regardless of the umask.
    create_folder(&root, FOLDER_MODE)?;
    for layer in layers {
        let mut tar = tools::command("tar");
        tar.args([
            "--extract",
            "--numeric-owner",
            "--same-owner",
            "--preserve-permissions",
        ])
        .args([
            "--xattrs",
            "--xattrs-include=*",
            "--anchored",
            "--exclude=./dev/*",
            "--exclude=dev/*",
        ])
        .arg("--file")
        .arg(layer)
        .arg("--directory")
        .arg(&root);
        tools::run(&mut tar)
            .with_context(|| format!("{} cannot be unpacked; {REBUILD_HINT}", layer.display()))?;
    }
    apply_overlay(overlay, &root)?;
    let read = |path| fs::read_to_string(root.join(path)).unwrap_or_default();
    let mut contents = Contents {
        packages: read("var/lib/dpkg/status"),
        os_release: read("etc/os-release"),
    };

    // Move each partition's files into a separate folder, because each file system is created from one folder.
    let var = work.join("var");
    if root.join("var").exists() {
        fs::rename(root.join("var"), &var)?;
    } else {
        create_folder(&var, FOLDER_MODE)?;
    }
    create_folder(&root.join("var"), FOLDER_MODE)?;
    let boot = work.join("firmware");
    fs::rename(root.join("boot/firmware"), &boot)
        .with_context(|| format!("the system has no boot/firmware; {REBUILD_HINT}"))?;
    create_folder(&root.join("boot/firmware"), FOLDER_MODE)?;

    contents.packages += &boot::fill(options.arch, version, &root, &boot)?;

    // /var grows to fill the card on first boot. mke2fs requires it to be more than twice the size of its journal.
    let var_size = required_space(&var, 10)? + (2 * ext4::JOURNAL_MIB + 16) * MIB;
    let parts = layout::plan(u64::from(options.slot_mib) * MIB, var_size);
    let mut image = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .open(out)?;
    image.set_len(parts[3].end())?;
    image.write_all(&layout::table(&parts))?;
    drop(image);
    squashfs::make(out, parts[1], &root, options.quick)?;
    ext4::make(out, parts[3], &var, "bramble-var", 4)?;
    let stamp = Stamp {
        version: version.to_owned(),
        system: squashfs::sum(&File::open(out)?, parts[1])?,
        arch: Some(options.arch),
        has_update_key: Some(overlay.0.contains_key(overlay::UPDATE_KEY)),
    };
    fs::write(boot.join(stamp::NAME), stamp.to_string())?;
    fat::make(out, parts[0], &boot).context("cannot write the boot files to the first partition")?;
    Ok(contents)
}

/// Writes the overlay's entries under `root`.
fn apply_overlay(overlay: &Tree, root: &Path) -> Result<()> {
    for (path, entry) in &overlay.0 {
        let path = root.join(path);
        if let Some(parent) = path.parent() {
            create_folders(parent)?;
        }
        let result = match entry {
            Entry::File(mode, content) => {
                // Remove any existing symlink first, to avoid writing through it.
                _ = fs::remove_file(&path);
                fs::write(&path, content)
                    .and_then(|()| fs::set_permissions(&path, PermissionsExt::from_mode(*mode)))
            }
            Entry::Link(target) => {
                _ = fs::remove_file(&path);
                symlink(target, &path)
            }
            Entry::Dir(mode) => create_folder(&path, *mode),
        };
        result.with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// Creates a folder and any missing parents, with the default mode.
fn create_folders(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_folders)?;
    create_folder(path, FOLDER_MODE)
}

/// Creates a folder if it is missing, and sets its mode.
fn create_folder(path: &Path, mode: u32) -> io::Result<()> {
    fs::create_dir_all(path)?;
    fs::set_permissions(path, PermissionsExt::from_mode(mode))
}

/// Estimates the bytes needed for the files under `folder`, plus a margin.
fn required_space(folder: &Path, margin_percent: u64) -> Result<u64> {
    fn add(folder: &Path, sum: &mut u64) -> Result<()> {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            *sum += FILE_OVERHEAD;
            if metadata.is_dir() {
                *sum += FOLDER_OVERHEAD;
                add(&entry.path(), sum)?;
            } else {
                *sum += metadata.size();
            }
        }
        Ok(())
    }
    let mut sum = 0;
    add(folder, &mut sum)?;
    Ok(sum / 100 * (100 + margin_percent))
}
