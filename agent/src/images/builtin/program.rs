//! Finds the host programs that runtimes need, together with their dependencies.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Component, Path, PathBuf},
    sync::Arc,
};

use serde::Deserialize;
use tokio::{sync::Mutex, task::spawn_blocking};

use super::{
    Kit,
    python::{self, NoPython},
    shell, zones,
};

/// The largest file that a slim image contains. Larger ones are worth a mount, although each mount slows down starts.
const MAX_COPIED_BYTES: u64 = 2 << 20;

/// A host program that a runtime needs, as named in the table of functions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Need {
    /// CPython with its standard library.
    Python3,
    /// A POSIX shell. If the host has none, the built-in shell is used instead.
    Sh,
    /// Only the time zone data. If the host has none, functions use UTC.
    Zoneinfo,
}

/// A host program: the files that it needs, at their host paths.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The requirement that the program satisfies.
    pub need: Need,
    /// A hash that changes when the program is updated.
    pub version: String,
    /// The files, and the folders that are included in full.
    pub files: BTreeSet<PathBuf>,
    /// The symlinks that lead to the files, with their targets.
    pub links: BTreeMap<PathBuf, PathBuf>,
    /// Python's kit, which is mounted instead of copied.
    pub kit: Option<Kit>,
    /// The files and folders that containers must mount at the same paths. `None` unless the image is slim.
    pub mounts: Option<BTreeSet<PathBuf>>,
}

impl Program {
    pub(super) fn new(need: Need) -> Self {
        Self {
            need,
            version: String::new(),
            files: BTreeSet::new(),
            links: BTreeMap::new(),
            kit: None,
            mounts: None,
        }
    }

    /// Returns the contents of a slim image, which leaves folders and large files on the host. That is safe only if the
    /// host's files cannot change while a container runs.
    pub(crate) fn slim(&self) -> Self {
        let (mut slim, mut mounts) = (self.clone(), BTreeSet::new());
        for file in std::mem::take(&mut slim.files) {
            if let Some(target) = self.kit.as_ref().and_then(|kit| kit.mounted_library(&file)) {
                slim.links.insert(file, target);
            } else if fs::metadata(&file).is_ok_and(|found| found.is_dir() || found.len() > MAX_COPIED_BYTES)
            {
                mounts.insert(file);
            } else {
                slim.files.insert(file);
            }
        }
        slim.mounts = Some(mounts);
        slim
    }

    /// Adds a file or folder, and any links in its path.
    pub(super) fn add(&mut self, path: &Path) -> io::Result<()> {
        let file = path.canonicalize()?;
        record_links(path, &mut self.links);
        if !self.files.iter().any(|folder| file.starts_with(folder)) {
            self.files.insert(file);
        }
        Ok(())
    }
}

/// Records each link in `path`, which must exist.
fn record_links(path: &Path, links: &mut BTreeMap<PathBuf, PathBuf>) {
    let (mut current, mut rest) = (PathBuf::new(), path.components());
    while let Some(part) = rest.next() {
        match part {
            Component::ParentDir => _ = current.pop(),
            _ => current.push(part),
        }
        if let Ok(target) = fs::read_link(&current) {
            let link = current.clone();
            current.pop();
            record_links(&current.join(&target).join(rest.as_path()), links);
            links.insert(link, target);
            return;
        }
    }
}

/// A cache of the host programs that have been looked up.
#[derive(Debug, Default)]
pub struct Programs(Mutex<BTreeMap<Need, Arc<Program>>>);

impl Programs {
    /// Returns the required program, if any. The result is cached, and refreshed after a failure or a system upgrade.
    ///
    /// # Errors
    /// Returns [`NoPython`], which includes the fix.
    pub async fn get(&self, need: Option<Need>) -> Result<Option<Arc<Program>>, NoPython> {
        let Some(need) = need else { return Ok(None) };
        let mut cache = self.0.lock().await;
        let cached = cache
            .get(&need)
            .filter(|program| program.files.iter().all(|file| file.exists()))
            .filter(|program| program.kit.as_ref().is_none_or(Kit::is_current));
        if let Some(cached) = cached {
            return Ok(Some(cached.clone()));
        }
        let found = spawn_blocking(move || match need {
            Need::Python3 => python::find(),
            Need::Sh => Ok(zones::add_to(shell::find())),
            Need::Zoneinfo => Ok(zones::add_to(Program::new(need))),
        });
        let found = Arc::new(found.await.expect("reading files does not panic")?);
        cache.insert(need, found.clone());
        Ok(Some(found))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn slim_image_copies_only_small_files_that_the_kit_lacks() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir(path("modules")).unwrap();
        fs::write(path("small"), "").unwrap();
        let large = fs::File::create(path("large")).unwrap();
        large.set_len(MAX_COPIED_BYTES + 1).unwrap();
        let mut python = Program::new(Need::Python3);
        python.files = ["modules", "small", "large", "lib/libz.so"].map(path).into();
        python.kit.get_or_insert_default().mounts = vec![(path("lib"), "/opt/kit/lib".into())];

        let slim = python.slim();
        assert_eq!(slim.files, [path("small")].into());
        assert_eq!(slim.mounts, Some(["modules", "large"].map(path).into()));
        assert_eq!(
            slim.links[&path("lib/libz.so")],
            Path::new("/opt/kit/lib/libz.so")
        );
    }

    #[test]
    fn adding_a_file_records_the_symlinks_in_its_path() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        fs::create_dir_all(root.join("usr/lib/arm")).unwrap();
        fs::write(root.join("usr/lib/arm/libz.so.1.3"), "").unwrap();
        symlink("usr/lib", root.join("lib")).unwrap();
        symlink(
            root.join("lib/arm/libz.so.1.3"),
            root.join("usr/lib/arm/libz.so.1"),
        )
        .unwrap();

        let program = || Program::new(Need::Sh);
        let mut shell = program();
        shell
            .add(&root.join("usr/bin/../../lib/arm/libz.so.1"))
            .unwrap_err();
        shell.add(&root.join("usr/lib/../../lib/arm/libz.so.1")).unwrap();
        assert_eq!(shell.files, [root.join("usr/lib/arm/libz.so.1.3")].into());
        let links = [
            (root.join("lib"), "usr/lib".into()),
            (
                root.join("usr/lib/arm/libz.so.1"),
                root.join("lib/arm/libz.so.1.3"),
            ),
        ];
        assert_eq!(shell.links, links.into());

        // Files inside a directory that is included entirely are not added again.
        let mut shell = program();
        shell.add(&root.join("usr/lib")).unwrap();
        shell.add(&root.join("lib/arm/libz.so.1.3")).unwrap();
        assert_eq!(shell.files, [root.join("usr/lib")].into());
    }
}
