//! Lists this user's running demos, so that `bramble demo unplug` finds them automatically.
//!
//! Each demo holds a lock on a file that contains the path of its folder. The lock is released however the
//! demo exits, and the next reader removes leftover files.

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

/// Marks a demo as running until it is dropped.
#[derive(Debug)]
pub(super) struct Notice(#[expect(dead_code, reason = "dropping it removes the file")] NamedTempFile);

impl Notice {
    /// Registers the demo in `folder`.
    pub(super) fn put_up(folder: &Path) -> io::Result<Self> {
        Self::put_up_in(&board(), folder)
    }

    fn put_up_in(board: &Path, folder: &Path) -> io::Result<Self> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(board)?;
        let mut file = NamedTempFile::new_in(board)?;
        // Lock the file before writing to it. Readers ignore it while it is empty.
        file.as_file().lock()?;
        file.write_all(folder.as_os_str().as_bytes())?;
        Ok(Self(file))
    }
}

/// Returns the folders of this user's running demos.
pub(super) fn running() -> Vec<PathBuf> {
    running_by(&board())
}

fn running_by(board: &Path) -> Vec<PathBuf> {
    // The registry may be in a world-writable folder, where another user could have created it.
    let is_ours = |found: &fs::Metadata| found.uid() == rustix::process::getuid().as_raw();
    if !fs::metadata(board).is_ok_and(|found| is_ours(&found)) {
        return Vec::new();
    }
    let notices = fs::read_dir(board).into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = notices.filter_map(|notice| read(&notice.path())).collect();
    folders.sort();
    folders
}

fn read(notice: &Path) -> Option<PathBuf> {
    let folder = fs::read(notice).ok().filter(|folder| !folder.is_empty())?;
    match File::open(notice).ok()?.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Some(std::ffi::OsString::from_vec(folder).into()),
        _ => {
            // The demo has exited. If the file cannot be removed, it is skipped again next time.
            _ = fs::remove_file(notice);
            None
        }
    }
}

fn board() -> PathBuf {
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
        let board = folder.path().join("demos");
        assert_eq!(running_by(&board), [] as [PathBuf; 0]);
        let first = Notice::put_up_in(&board, Path::new("/tmp/a")).unwrap();
        let second = Notice::put_up_in(&board, Path::new("/tmp/b")).unwrap();
        assert_eq!(running_by(&board), [Path::new("/tmp/a"), Path::new("/tmp/b")]);
        drop(first);
        assert_eq!(running_by(&board), [Path::new("/tmp/b")]);
        drop(second);
        assert_eq!(running_by(&board), [] as [PathBuf; 0]);

        // Simulate the file left by a demo that was killed.
        fs::write(board.join("left"), "/tmp/c").unwrap();
        assert_eq!(running_by(&board), [] as [PathBuf; 0]);
        assert!(!board.join("left").exists());
    }
}
