//! Writes the printable card and the customised image, either in place or as an atomic copy.
//!
//! Both contain secrets, so only their owner may read them.

use std::{
    fs::{self, File, Metadata, Permissions},
    io::{self, Read, Write},
    os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, fchown},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use tempfile::NamedTempFile;

use super::{cutout, stale};
use crate::{
    holes,
    names::{self, folder, for_shell, with_suffix},
    partial,
};

/// Where the customised image is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteTarget {
    /// The source image file, changed in place.
    InPlace,
    /// An SD card, changed in place.
    Card,
    /// A copy of the source image.
    Copy {
        /// Whether the copy may replace an existing file.
        force: bool,
    },
}

impl WriteTarget {
    /// Decides how to write `image` to `out`. The two are compared by inode instead of by path, because a file can have
    /// several paths.
    pub(super) fn resolve(image: &Path, out: &Path, force: bool) -> Result<Self> {
        let from = fs::metadata(image).with_context(|| format!("cannot open {}", image.display()))?;
        let is_card = from.file_type().is_block_device();
        let to = match fs::metadata(out) {
            Ok(to) => to,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if is_card {
                    bail!("{}", in_place_only_message(image));
                }
                check_output_name(out)?;
                let folder = folder(out);
                if !folder.is_dir() {
                    bail!("folder {} does not exist", folder.display());
                }
                return Ok(Self::Copy { force });
            }
            Err(error) => return Err(error).with_context(|| format!("cannot write {}", out.display())),
        };
        if is_same_file(&from, &to) {
            return Ok(if is_card { Self::Card } else { Self::InPlace });
        }
        if is_card {
            bail!("{}", in_place_only_message(image));
        }
        if to.is_dir() {
            bail!(
                "{} is a folder: specify a file in it, such as class.img",
                out.display()
            );
        }
        if !to.is_file() {
            bail!(
                "{0} is not a regular file: flash the image to the card first, then run: bramble-image \
                 customise {0} --out {0}",
                out.display()
            );
        }
        check_output_name(out)?;
        if !force {
            bail!(
                "{} already exists. To change it: bramble-image customise {1} --out {1} …; --force replaces \
                 it, but cards flashed from it may then no longer match",
                out.display(),
                for_shell(out)
            );
        }
        Ok(Self::Copy { force })
    }

    /// Locks the image against other writers until the returned file is dropped. Returns `None` when writing a copy,
    /// because the copy's temporary file has its own lock.
    pub(super) fn lock(self, out: &Path) -> Result<Option<File>> {
        match self {
            Self::InPlace | Self::Card => partial::lock_in_place(out).map(Some),
            Self::Copy { .. } => Ok(None),
        }
    }

    /// Returns the path for the printable card. It goes beside an image file, or in the current folder when customising
    /// an SD card.
    pub(super) fn card_path(self, out: &Path, bramble: &str) -> PathBuf {
        match self {
            Self::Card => format!("{bramble}.svg").into(),
            _ if out.extension().is_some_and(|extension| extension == "img") => out.with_extension("svg"),
            // Append `.svg` instead of replacing the extension, so that class.4a and class.4b get separate printable
            // cards.
            _ => with_suffix(out, "svg"),
        }
    }

    /// Writes the image, calling `write_settings` with the file to modify. Returns notes about other files that had to
    /// change.
    pub(super) fn write(
        self,
        image: &Path,
        out: &Path,
        write_settings: impl Fn(&Path) -> Result<()>,
    ) -> Result<Vec<String>> {
        match self {
            Self::Card => {
                write_settings(out)?;
                Ok(Vec::new())
            }
            Self::InPlace => {
                let mut notes = Vec::new();
                let mode = fs::metadata(out)?.mode() & 0o777;
                if mode & 0o077 != 0
                    && fs::set_permissions(out, Permissions::from_mode(mode & 0o700)).is_err()
                {
                    notes.push(format!(
                        "Other users can read {}, which contains secrets.",
                        out.display()
                    ));
                }
                // Remove checksums before changing the image, so that a power cut cannot leave a stale one.
                notes.extend(stale::remove(out)?);
                write_settings(out)?;
                Ok(notes)
            }
            Self::Copy { force } => {
                let mut temporary = partial::file(out)?;
                File::open(image)
                    .and_then(|mut image| holes::copy(&mut image, temporary.as_file_mut()))
                    .with_context(|| format!("cannot copy {} to {}", image.display(), out.display()))?;
                write_settings(temporary.path())?;
                if force {
                    temporary.persist(out)
                } else {
                    temporary.persist_noclobber(out)
                }
                .map_err(|error| error.error)
                .with_context(|| format!("cannot write {}", out.display()))?;
                sync_folder(out);
                stale::remove(out)
            }
        }
    }
}

fn in_place_only_message(card: &Path) -> String {
    format!(
        "{0} is a card, which can only be customised in place: bramble-image customise {0} --out {0}",
        card.display()
    )
}

fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    let devices = one.file_type().is_block_device() && other.file_type().is_block_device();
    if devices {
        one.rdev() == other.rdev()
    } else {
        (one.dev(), one.ino()) == (other.dev(), other.ino())
    }
}

/// Rejects an output name with the extension of a compressed image or a printable card.
fn check_output_name(out: &Path) -> Result<()> {
    if names::compression_extension(out).is_some() {
        bail!(
            "{} is the name of a compressed image, but the image is written uncompressed: use --out {}",
            out.display(),
            out.with_extension("").display()
        );
    }
    if names::extension(out) == "svg" {
        bail!(
            "{} is the name of the printable card: use --out {}",
            out.display(),
            out.with_extension("img").display()
        );
    }
    Ok(())
}

/// Checks that the printable card may be written to the path `card`. Without `force`, only a previously generated card
/// may be overwritten. The image itself is never overwritten.
pub(super) fn check_card_path(card: &Path, image: &Path, force: bool) -> Result<()> {
    let Ok(existing) = fs::metadata(card) else {
        return Ok(());
    };
    if fs::metadata(image).is_ok_and(|image| is_same_file(&existing, &image)) {
        bail!(
            "the printable card would overwrite the image {}: choose another name",
            card.display()
        );
    }
    let is_generated = || {
        let mut head = Vec::new();
        let read = File::open(card).and_then(|file| file.take(1024).read_to_end(&mut head));
        read.is_ok() && String::from_utf8_lossy(&head).contains(cutout::TITLE)
    };
    if !existing.is_file() || !force && !is_generated() {
        bail!(
            "the printable card would overwrite another file, {}: choose another name, or use --force",
            card.display()
        );
    }
    Ok(())
}

/// Writes the printable card to a temporary file beside its final path. The file gets the same owner as the printable
/// card that it replaces, or else as its folder, because root customises SD cards on another user's behalf.
pub(super) fn stage_card(card: &Path, drawing: &str) -> Result<NamedTempFile> {
    let context = || format!("cannot write {}", card.display());
    let mut staged = partial::file(card)?;
    staged.write_all(drawing.as_bytes()).with_context(context)?;
    if let Ok(before) = fs::metadata(card).or_else(|_| fs::metadata(folder(card))) {
        // Ignore errors, because only root can change a file's owner, and only root needs to.
        _ = fchown(staged.as_file(), Some(before.uid()), Some(before.gid()));
    }
    staged.as_file().sync_all().with_context(context)?;
    Ok(staged)
}

/// Moves the staged card to its final path.
pub(super) fn persist_card(staged: NamedTempFile, card: &Path) -> Result<()> {
    staged
        .persist(card)
        .map_err(|error| error.error)
        .with_context(|| format!("cannot write {}", card.display()))?;
    sync_folder(card);
    Ok(())
}

/// Syncs the folder that contains `path`, so that a rename survives a power cut. Not every file system supports this.
fn sync_folder(path: &Path) {
    let _ = File::open(folder(path)).and_then(|folder| folder.sync_all());
}
