//! Removes companion files that no longer match a changed image.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::{
    names::{folder, with_suffix},
    release::{self, combined},
};

/// The suffixes of companion files that become stale whenever the image changes.
const DERIVED_SUFFIXES: [&str; 2] = ["sha256", "bmap"];

/// Suffixes of manifests, which become stale only if they list the uncompressed image.
const MANIFESTS: [&str; 2] = ["rpi-imager-manifest", "json"];

/// Removes the companion files that describe the image's previous contents, and returns notes about the removals.
pub(super) fn remove(image: &Path) -> Result<Vec<String>> {
    let mut stale: Vec<PathBuf> = DERIVED_SUFFIXES
        .iter()
        .map(|suffix| with_suffix(image, suffix))
        .collect();
    let manifests = MANIFESTS.iter().map(|suffix| with_suffix(image, suffix));
    // A compressed image's manifest stays valid.
    stale.extend(
        manifests.filter(|path| read(path).is_some_and(|manifest| release::describes(&manifest, image))),
    );
    let mut notes = Vec::new();
    for path in stale {
        match fs::remove_file(&path) {
            Ok(()) => notes.push(format!(
                "Removed {}, which described the previous image.",
                path.display()
            )),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                return Err(error)
                    .with_context(|| format!("{} is out of date, but cannot be removed", path.display()));
            }
        }
    }
    remove_from_manifest(image)?;
    Ok(notes)
}

/// Removes the image from its folder's combined manifest.
fn remove_from_manifest(image: &Path) -> Result<()> {
    let path = folder(image).join(combined::NAME);
    let Some(remaining) = read(&path).and_then(|all| combined::without(all, image)) else {
        return Ok(());
    };
    if combined::is_empty(&remaining) {
        fs::remove_file(&path)
    } else {
        fs::write(&path, format!("{remaining:#}\n"))
    }
    .with_context(|| format!("{} is out of date, but cannot be changed", path.display()))
}

fn read(manifest: &Path) -> Option<Value> {
    serde_json::from_slice(&fs::read(manifest).ok()?).ok()
}
