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
pub(super) fn is_a_name_for_an_image(out: &Path, base: Option<&Path>) -> Result<()> {
    names::tools_can_take(out)?;
    if let Some(end) = names::packed_by_its_name(out).filter(|end| *end != "xz") {
        bail!(
            "{} would be compressed as .{end}, which is not supported: use a name that ends in .img.xz, or in .img for an \
             uncompressed image",
            out.display()
        );
    }
    if out.file_name().is_none() || out.is_dir() {
        bail!("{} is a folder: specify a file in it", out.display());
    }
    let Ok(there) = fs::metadata(out) else {
        return Ok(());
    };
    if !there.is_file() {
        bail!(
            "{} is not a regular file: build an image, such as bramble.img.xz, then flash it with Raspberry \
             Pi Imager",
            out.display()
        );
    }
    let base = base.and_then(|base| fs::metadata(base).ok());
    if base.is_some_and(|base| (base.dev(), base.ino()) == (there.dev(), there.ino())) {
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
    pub packed: bool,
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
        let packed = names::end(out) == "xz";
        let image = if packed {
            file_name(&out.with_extension(""))
        } else {
            file_name(out)
        };
        Ok(Self {
            folder: Folder::beside(&target.join(&image))?,
            image,
            packed,
            target,
        })
    }

    /// Returns the final path of the companion file with this suffix.
    pub(super) fn target(&self, end: &str) -> PathBuf {
        self.target.join(format!("{}{end}", self.image))
    }

    /// Writes the companion file with this suffix.
    pub(super) fn write(&self, end: &str, text: &str) -> Result<()> {
        write(&self.folder.path().join(format!("{}{end}", self.image)), text)
    }

    /// Returns the manifests of all images in the output folder, sorted by name, using `own` for this image.
    pub(super) fn manifests(&self, own: Value) -> Result<Vec<Value>> {
        let mut all = BTreeMap::new();
        for there in fs::read_dir(&self.target)? {
            let path = there?.path();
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
        for made in fs::read_dir(self.folder.path())? {
            let made = made?;
            let name = self.target.join(made.file_name());
            fs::rename(made.path(), &name).with_context(|| format!("cannot write {}", name.display()))?;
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
            let error = is_a_name_for_an_image(Path::new(name), None)
                .unwrap_err()
                .to_string();
            assert!(error.contains(".img.xz"), "{error}");
        }
        for name in ["x.img", "x.img.xz", "x"] {
            is_a_name_for_an_image(Path::new(name), None).unwrap();
        }
        let folder = tempfile::tempdir().unwrap();
        is_a_name_for_an_image(folder.path(), None).unwrap_err();
    }

    #[test]
    fn output_cannot_replace_a_special_file_or_the_base_system() {
        let folder = tempfile::tempdir().unwrap();
        // A socket stands in for a card reader, because neither is a regular file.
        let card = folder.path().join("card");
        let _card = UnixListener::bind(&card).unwrap();
        let said = is_a_name_for_an_image(&card, None).unwrap_err().to_string();
        assert!(said.contains("Raspberry Pi Imager"), "{said}");
        let base = folder.path().join("system");
        fs::write(&base, "x").unwrap();
        is_a_name_for_an_image(&base, None).unwrap();
        let said = is_a_name_for_an_image(&folder.path().join("./system"), Some(&base)).unwrap_err();
        assert!(said.to_string().contains("--base"), "{said}");
    }

    #[test]
    fn unfinished_build_leaves_the_output_folder_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().join("my.img.xz");
        fs::create_dir(folder.path().join("my.work")).unwrap();
        fs::write(folder.path().join("my.img.bmap"), "old").unwrap();
        let there = || fs::read_dir(folder.path()).unwrap().count();
        let made = OutputStaging::new(&out).unwrap();
        made.write(".bmap", "new").unwrap();
        drop(made);
        assert_eq!(there(), 2);
        assert_eq!(fs::read(folder.path().join("my.img.bmap")).unwrap(), b"old");
        let made = OutputStaging::new(&out).unwrap();
        made.write(".bmap", "new").unwrap();
        made.finish().unwrap();
        assert_eq!(there(), 2);
        assert_eq!(fs::read(folder.path().join("my.img.bmap")).unwrap(), b"new");
    }

    #[test]
    fn staging_removes_leftovers_and_rejects_concurrent_builds() {
        let folder = tempfile::tempdir().unwrap();
        let left = folder.path().join(".my.img.making");
        fs::create_dir_all(left.join("work/root")).unwrap();
        fs::write(left.join("my.img"), "half").unwrap();
        let made = OutputStaging::new(&folder.path().join("my.img.xz")).unwrap();
        assert_eq!(made.folder.path(), left);
        for name in ["my.img", "my.img.xz"] {
            let said = OutputStaging::new(&folder.path().join(name))
                .unwrap_err()
                .to_string();
            assert!(
                said.contains("my.img is being written by another program"),
                "{said}"
            );
        }
        made.write(".bmap", "new").unwrap();
        made.finish().unwrap();
        let mut there = fs::read_dir(folder.path()).unwrap();
        assert_eq!(there.next().unwrap().unwrap().file_name(), "my.img.bmap");
        assert!(there.next().is_none());
    }
}
