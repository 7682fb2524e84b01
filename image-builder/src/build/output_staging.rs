//! Stages a build's output in a folder beside the image, and moves it into place once every file is complete.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::{
    names::{self, file_name},
    partial::Folder,
    release::combined,
};

/// Suffix of a manifest.
pub(super) const MANIFEST: &str = ".rpi-imager-manifest";

/// Checks that `out` is a valid output path for an image built from `base`.
pub(super) fn check_output_path(out: &Path, base: Option<&Path>) -> Result<()> {
    names::check_tool_path(out)?;
    if let Some(extension) = names::compression_extension(out).filter(|extension| *extension != "xz") {
        bail!(
            "{} would be compressed as .{extension}, which is not supported: use a name that ends in .img.xz, or in .img for an \
             uncompressed image",
            out.display()
        );
    }
    if out.file_name().is_none() || out.is_dir() {
        bail!("{} is a folder: specify a file in it", out.display());
    }
    let Ok(existing) = fs::metadata(out) else {
        return Ok(());
    };
    if !existing.is_file() {
        bail!(
            "{} is not a regular file: build an image, such as bramble.img.xz, then flash it with Raspberry \
             Pi Imager",
            out.display()
        );
    }
    let base = base.and_then(|base| fs::metadata(base).ok());
    if base.is_some_and(|base| (base.dev(), base.ino()) == (existing.dev(), existing.ino())) {
        bail!(
            "{} is the system given with --base: choose another name for the image",
            out.display()
        );
    }
    Ok(())
}

/// The image and its companion files while they are being built.
#[derive(Debug)]
pub(super) struct OutputStaging {
    /// The staging folder, which is removed on drop.
    pub folder: Folder,
    /// The name of the uncompressed image.
    pub image: String,
    /// Whether a compressed image is also written.
    pub compressed: bool,
    target: PathBuf,
}

impl OutputStaging {
    /// Creates an empty staging folder beside `out`, so that the final renames move no data. Removes the leftovers of
    /// an interrupted build of the same image.
    ///
    /// # Errors
    /// If another process is building the same image, compressed or not, or the folder cannot be created.
    pub(super) fn new(out: &Path) -> Result<Self> {
        let target = names::folder(out).to_owned();
        let compressed = names::extension(out) == "xz";
        let image = if compressed {
            file_name(&out.with_extension(""))
        } else {
            file_name(out)
        };
        Ok(Self {
            folder: Folder::beside(&target.join(&image))?,
            image,
            compressed,
            target,
        })
    }

    /// Returns the final path of the companion file with this suffix.
    pub(super) fn target(&self, suffix: &str) -> PathBuf {
        self.target.join(format!("{}{suffix}", self.image))
    }

    /// Writes the companion file with this suffix.
    pub(super) fn write(&self, suffix: &str, text: &str) -> Result<()> {
        write(&self.folder.path().join(format!("{}{suffix}", self.image)), text)
    }

    /// Returns the manifests of all images in the output folder, sorted by name, using `own` for this image.
    pub(super) fn manifests(&self, own: Value) -> Result<Vec<Value>> {
        let mut all = BTreeMap::new();
        for entry in fs::read_dir(&self.target)? {
            let path = entry?.path();
            let name = file_name(&path);
            // Skip manifests that cannot be read or parsed.
            if name.ends_with(MANIFEST)
                && name != combined::NAME
                && let Some(manifest) = fs::read(&path)
                    .ok()
                    .and_then(|text| serde_json::from_slice(&text).ok())
            {
                all.insert(name, manifest);
            }
        }
        all.insert(format!("{}{MANIFEST}", self.image), own);
        Ok(all.into_values().collect())
    }

    /// Renames all files to their final names.
    pub(super) fn finish(self) -> Result<()> {
        for entry in fs::read_dir(self.folder.path())? {
            let entry = entry?;
            let name = self.target.join(entry.file_name());
            fs::rename(entry.path(), &name).with_context(|| format!("cannot write {}", name.display()))?;
        }
        Ok(())
    }
}

/// Writes a file, adding its path to any error.
pub(super) fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn unsupported_compression_is_rejected_and_xz_is_suggested() {
        for name in ["x.img.gz", "x.IMG.ZST", "x.zip"] {
            let error = check_output_path(Path::new(name), None).unwrap_err().to_string();
            assert!(error.contains(".img.xz"), "{error}");
        }
        for name in ["x.img", "x.img.xz", "x"] {
            check_output_path(Path::new(name), None).unwrap();
        }
        let folder = tempfile::tempdir().unwrap();
        check_output_path(folder.path(), None).unwrap_err();
    }

    #[test]
    fn output_cannot_replace_a_special_file_or_the_base_system() {
        let folder = tempfile::tempdir().unwrap();
        // A socket stands in for a card reader, because neither is a regular file.
        let card = folder.path().join("card");
        let _card = UnixListener::bind(&card).unwrap();
        let error = check_output_path(&card, None).unwrap_err().to_string();
        assert!(error.contains("Raspberry Pi Imager"), "{error}");
        let base = folder.path().join("system");
        fs::write(&base, "x").unwrap();
        check_output_path(&base, None).unwrap();
        let error = check_output_path(&folder.path().join("./system"), Some(&base)).unwrap_err();
        assert!(error.to_string().contains("--base"), "{error}");
    }

    #[test]
    fn unfinished_build_leaves_the_output_folder_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().join("my.img.xz");
        fs::create_dir(folder.path().join("my.work")).unwrap();
        fs::write(folder.path().join("my.img.bmap"), "old").unwrap();
        let entry_count = || fs::read_dir(folder.path()).unwrap().count();
        let staging = OutputStaging::new(&out).unwrap();
        staging.write(".bmap", "new").unwrap();
        drop(staging);
        assert_eq!(entry_count(), 2);
        assert_eq!(fs::read(folder.path().join("my.img.bmap")).unwrap(), b"old");
        let staging = OutputStaging::new(&out).unwrap();
        staging.write(".bmap", "new").unwrap();
        staging.finish().unwrap();
        assert_eq!(entry_count(), 2);
        assert_eq!(fs::read(folder.path().join("my.img.bmap")).unwrap(), b"new");
    }

    #[test]
    fn concurrent_builds_of_the_same_image_are_rejected() {
        let folder = tempfile::tempdir().unwrap();
        let leftover = folder.path().join(".my.img.making");
        fs::create_dir_all(leftover.join("work/root")).unwrap();
        fs::write(leftover.join("my.img"), "half").unwrap();
        let staging = OutputStaging::new(&folder.path().join("my.img.xz")).unwrap();
        assert_eq!(staging.folder.path(), leftover);
        for name in ["my.img", "my.img.xz"] {
            let error = OutputStaging::new(&folder.path().join(name))
                .unwrap_err()
                .to_string();
            assert!(
                error.contains("my.img is being written by another program"),
                "{error}"
            );
        }
        staging.write(".bmap", "new").unwrap();
        staging.finish().unwrap();
        let mut entries = fs::read_dir(folder.path()).unwrap();
        assert_eq!(entries.next().unwrap().unwrap().file_name(), "my.img.bmap");
        assert!(entries.next().is_none());
    }
}
