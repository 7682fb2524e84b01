//! Empties the replica's temporary folders, so that one version of the code cannot break the next.
//!
//! Only folders that the container engine declares private are emptied. Being named in `TMPDIR` is not enough, because
//! that folder may be shared with the whole computer.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{io, iter};

use rustix::fs::statvfs;
use rustix::process::{Pid, Signal, getpid, kill_process};

use crate::log::log;

/// The name prefix of files that belong to the runtimes. The folder with exactly this name has a subfolder, [`RUNS`],
/// for the active console runs.
const INTERNAL: &str = ".bramble";
const RUNS: &str = "runs";
const LOCK: &str = ".lock";

/// The folder in which the function's files wait while other code is tried.
const ASIDE: &str = ".bramble.aside";

/// A folder with less room than this counts as full.
const MIN_FREE_BYTES: u64 = 1 << 20;
const MIN_FREE_FILES: u64 = 64;

/// Roughly the kernel memory that even an empty file takes.
const BYTES_PER_FILE: u64 = 1024;

pub(crate) struct Scratch {
    pub(crate) folders: Vec<PathBuf>,
    /// The function's memory limit, if the folders are in memory.
    pub(crate) memory_limit_bytes: Option<u64>,
}

/// Temporary files that take more than half of the memory limit, and are therefore to blame if memory runs out.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Excess {
    pub(crate) bytes: u64,
    pub(crate) limit_bytes: u64,
}

impl Scratch {
    pub(crate) fn excess(&self) -> Option<Excess> {
        let limit_bytes = self.memory_limit_bytes?;
        let sizes = self.folders.iter().flat_map(statvfs).map(|stats| {
            stats.f_blocks.saturating_sub(stats.f_bfree) * stats.f_frsize
                + stats.f_files.saturating_sub(stats.f_ffree) * BYTES_PER_FILE
        });
        let bytes = sizes.sum::<u64>().min(limit_bytes);
        (bytes > limit_bytes / 2).then_some(Excess { bytes, limit_bytes })
    }

    pub(crate) fn is_full(&self) -> bool {
        self.folders.iter().flat_map(statvfs).any(|stats| {
            (stats.f_blocks > 0 && stats.f_bavail.saturating_mul(stats.f_frsize) < MIN_FREE_BYTES)
                || (stats.f_files > 0 && stats.f_ffree < MIN_FREE_FILES)
        })
    }

    /// Whether the function's code has left anything behind.
    pub(crate) fn is_used(&self) -> bool {
        self.folders
            .iter()
            .any(|root| entries(root).any(|path| is_own(root, &path)))
    }

    /// Moves the function's files out of sight.
    pub(crate) fn set_aside(&self) {
        for root in &self.folders {
            let aside = root.join(ASIDE);
            let mut files = entries(root).filter(|path| is_own(root, path)).peekable();
            if files.peek().is_some() {
                _ = fs::create_dir(&aside);
                files.for_each(|path| move_into(&path, &aside));
            }
        }
    }

    /// Undoes [`Self::set_aside`]. A newer file of the same name is replaced.
    pub(crate) fn put_back(&self) {
        for root in &self.folders {
            let aside = root.join(ASIDE);
            if aside.symlink_metadata().is_ok_and(|aside| aside.is_dir()) {
                for path in entries(&aside) {
                    let newer = root.join(path.file_name().unwrap_or_default());
                    _ = remove_all(root, iter::once(newer));
                    move_into(&path, root);
                }
                _ = fs::remove_dir(aside);
            }
        }
    }

    /// Removes the function's files, except those that have been set aside.
    pub(crate) fn remove_files(&self) {
        self.clear_where(is_own);
    }

    /// Removes the files that have been set aside, and the runtimes' own files for code in other folders than `version`.
    pub(crate) fn remove_leftovers(&self, version: &str) {
        let ending = format!("-{version}");
        self.clear_where(|root, path| !is_own(root, path) && !path.to_string_lossy().ends_with(&ending));
    }

    pub(crate) fn clear(&self) {
        self.clear_where(|_, _| true);
    }

    /// Removes the paths that `is_unwanted` selects, given their root. Console runs and the lock file always stay.
    fn clear_where(&self, is_unwanted: impl Fn(&Path, &Path) -> bool) {
        for root in &self.folders {
            let (internal, lock) = (root.join(INTERNAL), root.join(LOCK));
            let has_internal = internal
                .symlink_metadata()
                .is_ok_and(|internal| internal.is_dir());
            let runs = internal.join(RUNS);
            let unwanted = entries(root)
                .chain(has_internal.then(|| entries(&internal)).into_iter().flatten())
                .filter(|path| !has_internal || (*path != internal && *path != runs))
                .filter(|path| *path != lock || path.metadata().is_ok_and(|lock| lock.len() > 0))
                .filter(|path| is_unwanted(root, path));
            if let Err(error) = remove_all(root, unwanted) {
                log!("Cannot empty {}: {error}", root.display());
            }
        }
    }
}

/// Whether `path` is an entry of `root` that the function's code has created.
fn is_own(root: &Path, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    path.parent() == Some(root) && name != LOCK && !name.starts_with(INTERNAL)
}

fn move_into(path: &Path, folder: &Path) {
    let target = folder.join(path.file_name().unwrap_or_default());
    // Moving a folder needs permission to write to it.
    if fs::rename(path, &target).is_err() && path.symlink_metadata().is_ok_and(|found| found.is_dir()) {
        unlock(path);
        _ = fs::rename(path, target);
    }
}

/// Removes everything in `root`, including the runtimes' own files.
pub(crate) fn empty(root: &Path) -> io::Result<()> {
    remove_all(root, entries(root))?;
    match fs::read_dir(root)?.next() {
        Some(_) => Err(io::ErrorKind::DirectoryNotEmpty.into()),
        None => Ok(()),
    }
}

/// Restores the owner's permissions on a folder, in case the function's code has removed them.
fn unlock(folder: &Path) {
    if folder
        .metadata()
        .is_ok_and(|folder| folder.mode() & 0o700 != 0o700)
    {
        _ = fs::set_permissions(folder, Permissions::from_mode(0o700));
    }
}

/// Lists a folder bit by bit, because its files may have left no memory for a list of their names.
fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    unlock(folder);
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

/// Removes as many of `paths` as possible, and returns the first error.
fn remove_all(root: &Path, mut paths: impl Iterator<Item = PathBuf>) -> io::Result<()> {
    let (mut pending, mut result) = (Vec::new(), Ok(()));
    while let Some(path) = pending.pop().or_else(|| paths.next()) {
        result = result.and(remove(root, &path, &mut pending));
    }
    result
}

/// Removes `path` without following links. Instead of recursing, this moves subfolders up to `root` and adds them to
/// `pending`, so that deep nesting cannot exceed the limits on path length and open files.
fn remove(root: &Path, path: &Path, pending: &mut Vec<PathBuf>) -> io::Result<()> {
    if !path.symlink_metadata()?.is_dir() {
        return fs::remove_file(path);
    }
    for entry in entries(path) {
        let metadata = entry.symlink_metadata()?;
        if !metadata.is_dir() {
            fs::remove_file(entry)?;
        } else if fs::remove_dir(&entry).is_err() {
            let moved = root.join(format!(".discarded-{}", metadata.ino()));
            unlock(&entry);
            fs::rename(entry, &moved)?;
            pending.push(moved);
        }
    }
    fs::remove_dir(path)
}

/// Kills the processes of all calls, because they could refill the temporary folders or keep deleted files open.
/// Console runs are spared, because they run in separate Unix sessions. Does nothing outside a container, because
/// unrelated processes share the watchdog's session there.
pub(crate) fn kill_writers() {
    if !getpid().is_init() || fs::read_link("/proc/self").ok().as_deref() != Some(Path::new("1")) {
        return;
    }
    let session = |pid: i32| {
        let status = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        Some(status.rsplit_once(") ")?.1.split(' ').nth(3)?.to_owned())
    };
    let own_session = session(1);
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    for pid in ids
        .filter(|pid| *pid > 1 && session(*pid) == own_session)
        .filter_map(Pid::from_raw)
    {
        _ = kill_process(pid, Signal::KILL);
    }
}
