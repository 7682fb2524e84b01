//! Locates `fwatchdog` and `functions`, the two programs that make up every built-in function. They are either next to
//! this binary or embedded in it (`build.rs`).
//!
//! `agent::images::builtin` builds the images from these programs.

use std::{
    env, fs,
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail};
use api::functions::store::Catalogue;

/// A file's name and contents.
type File = (&'static str, &'static [u8]);

/// The embedded `fwatchdog` and `functions` programs. Empty unless this binary was installed with `cargo install`.
const EMBEDDED: &[File] = include!(concat!(env!("OUT_DIR"), "/within.rs"));

/// Returns the folder that contains `fwatchdog` and `functions`. Uses `BRAMBLE_BUILTIN_DIR` if it is set, and otherwise
/// looks near `program`, where builds and installations put them. As a last resort, extracts the embedded copies to the
/// user's cache.
pub(crate) fn dir(program: &Path) -> Result<PathBuf> {
    if let Some(configured) = env::var_os("BRAMBLE_BUILTIN_DIR") {
        return Ok(configured.into());
    }
    let program_dir = program
        .parent()
        .context("this program's path has no parent folder")?;
    // `cargo build` puts the files next to this program. A `builtin` folder there takes precedence.
    let has_sibling = |name| program_dir.join(name).exists();
    if has_sibling("functions") && has_sibling("fwatchdog") && !has_sibling("builtin") {
        return Ok(program_dir.to_owned());
    }
    let candidates = [
        program_dir.join("builtin"),
        program_dir.join("../builtin"),
        PathBuf::from("/usr/lib/bramble"),
    ];
    if let Some(candidate) = candidates
        .iter()
        .find(|candidate| candidate.join("functions").exists())
    {
        return Ok(candidate.clone());
    }
    if EMBEDDED.is_empty() {
        bail!(
            "the built-in functions were not found in {}; run `cargo build` to build them",
            candidates
                .map(|candidate| candidate.display().to_string())
                .join(", ")
        );
    }
    let cache = env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.filter(|path| path.is_absolute());
    let cache = cache.or_else(|| Some(env::home_dir()?.join(".cache")));
    let folder = cache
        .context("no directory for the built-in functions: set HOME or XDG_CACHE_HOME")?
        .join("bramble/builtin");
    unpack(EMBEDDED, &folder)
        .with_context(|| format!("failed to write the built-in functions to {}", folder.display()))?;
    Ok(folder)
}

/// Returns the descriptions of the built-in functions in `dir`.
pub(crate) fn catalogue(dir: &Path) -> Result<Catalogue> {
    let program = dir.join("functions");
    let output = Command::new(&program)
        .args(["list", "--json"])
        .output()
        .with_context(|| format!("failed to run {}", program.display()))?;
    serde_json::from_slice(&output.stdout)
        .with_context(|| format!("{} did not return a valid list of functions", program.display()))
}

/// Writes the files that are missing or out of date.
fn unpack(files: &[File], folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for (name, content) in files {
        let path = folder.join(name);
        if fs::read(&path).is_ok_and(|existing| existing == *content) {
            continue;
        }
        // The executable being replaced may be running, so write a temporary file and rename it.
        let mut new = tempfile::NamedTempFile::new_in(folder)?;
        new.write_all(content)?;
        new.as_file().set_permissions(fs::Permissions::from_mode(0o755))?;
        new.into_temp_path().persist(path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unpacked_files_are_executable_and_replaced_if_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let cache = folder.path().join("bramble/builtin");
        let files: [File; 1] = [("functions", b"#!/bin/sh\necho here\n")];
        let functions = cache.join("functions");
        for damage in [None, Some("half of")] {
            if let Some(damage) = damage {
                fs::write(&functions, damage).unwrap();
            }
            unpack(&files, &cache).unwrap();
            assert_eq!(fs::read(&functions).unwrap(), files[0].1);
            assert_eq!(
                fs::metadata(&functions).unwrap().permissions().mode() & 0o777,
                0o755
            );
            assert_eq!(
                fs::read_dir(&cache).unwrap().count(),
                1,
                "no temporary file is left"
            );
        }
    }
}
