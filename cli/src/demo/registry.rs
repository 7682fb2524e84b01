//! Lists this user's running demos, so that `bramble demo unplug` finds them automatically.
//!
//! Each demo locks a file that contains the path of the demo's folder. The lock is released no matter how the demo
//! exits, and leftover files are removed the next time the list is read.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Write as _},
    os::unix::{
        ffi::{OsStrExt as _, OsStringExt as _},
        fs::{DirBuilderExt as _, MetadataExt as _},
    },
    path::{Path, PathBuf},
};

use tempfile::NamedTempFile;

/// A guard that marks a demo as running until the guard is dropped.
#[derive(Debug)]
pub(super) struct Registration(#[expect(dead_code, reason = "dropping it removes the file")] NamedTempFile);

impl Registration {
    /// Registers the demo in `folder`.
    pub(super) fn create(folder: &Path) -> io::Result<Self> {
        Self::create_in(&registry_dir(), folder)
    }

    fn create_in(registry: &Path, folder: &Path) -> io::Result<Self> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(registry)?;
        let mut file = NamedTempFile::new_in(registry)?;
        // Lock the file before writing to it. Readers ignore it while it is empty.
        file.as_file().lock()?;
        file.write_all(folder.as_os_str().as_bytes())?;
        Ok(Self(file))
    }
}

/// Returns the folders of this user's running demos.
pub(super) fn running() -> Vec<PathBuf> {
    running_in(&registry_dir())
}

fn running_in(registry: &Path) -> Vec<PathBuf> {
    // Check who owns the registry. Its parent folder may be world-writable, so another user could have created the
    // registry.
    let is_ours = |metadata: &fs::Metadata| metadata.uid() == rustix::process::getuid().as_raw();
    if !fs::metadata(registry).is_ok_and(|metadata| is_ours(&metadata)) {
        return Vec::new();
    }
    let entries = fs::read_dir(registry).into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = entries.filter_map(|entry| read(&entry.path())).collect();
    folders.sort();
    folders
}

fn read(path: &Path) -> Option<PathBuf> {
    let folder = fs::read(path).ok().filter(|folder| !folder.is_empty())?;
    match File::open(path).ok()?.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Some(std::ffi::OsString::from_vec(folder).into()),
        _ => {
            // The demo has exited. If the file cannot be removed, it is skipped again next time.
            _ = fs::remove_file(path);
            None
        }
    }
}

fn registry_dir() -> PathBuf {
    std::env::var_os("XDG_RUNTIME_DIR").map_or_else(
        || std::env::temp_dir().join(format!("bramble-demos-of-{}", rustix::process::getuid().as_raw())),
        |folder| PathBuf::from(folder).join("bramble-demos"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_running_demos_are_listed() {
        let folder = tempfile::tempdir().unwrap();
        let registry = folder.path().join("demos");
        assert_eq!(running_in(&registry), [] as [PathBuf; 0]);
        let first = Registration::create_in(&registry, Path::new("/tmp/a")).unwrap();
        let second = Registration::create_in(&registry, Path::new("/tmp/b")).unwrap();
        assert_eq!(running_in(&registry), [Path::new("/tmp/a"), Path::new("/tmp/b")]);
        drop(first);
        assert_eq!(running_in(&registry), [Path::new("/tmp/b")]);
        drop(second);
        assert_eq!(running_in(&registry), [] as [PathBuf; 0]);

        // Simulate the file left by a demo that was killed.
        fs::write(registry.join("left"), "/tmp/c").unwrap();
        assert_eq!(running_in(&registry), [] as [PathBuf; 0]);
        assert!(!registry.join("left").exists());
    }
}
