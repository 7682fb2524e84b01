//! Empties the replica's temporary folders, so that one version of the code cannot break the next.
//!
//! Only folders that the container engine declares private are emptied. Being named in `TMPDIR` is not enough, because
//! that folder may be shared with the whole computer.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::statvfs;
use rustix::process::{Pid, Signal, getpid, kill_process};

use crate::log::log;

/// The name prefix of files that belong to the runtimes. The folder with exactly this name has a subfolder, [`RUNS`],
/// for the active console runs.
const INTERNAL: &str = ".bramble";
const RUNS: &str = "runs";
const LOCK: &str = ".lock";

/// A folder with less room than this counts as full.
const MIN_FREE_BYTES: u64 = 1 << 20;
const MIN_FREE_FILES: u64 = 64;

pub(crate) struct Scratch(pub(crate) Vec<PathBuf>);

impl Scratch {
    pub(crate) fn is_full(&self) -> bool {
        self.0.iter().flat_map(statvfs).any(|stats| {
            (stats.f_blocks > 0 && stats.f_bavail.saturating_mul(stats.f_frsize) < MIN_FREE_BYTES)
                || (stats.f_files > 0 && stats.f_ffree < MIN_FREE_FILES)
        })
    }

    /// Whether the function's code has left anything behind.
    pub(crate) fn is_used(&self) -> bool {
        self.0.iter().flat_map(|root| entries(root)).any(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name != LOCK && !name.starts_with(INTERNAL)
        })
    }

    pub(crate) fn clear(&self) {
        for root in &self.0 {
            let mut pending = entries(root);
            let (internal, lock) = (root.join(INTERNAL), root.join(LOCK));
            if internal
                .symlink_metadata()
                .is_ok_and(|internal| internal.is_dir())
            {
                pending.extend(entries(&internal));
                let runs = internal.join(RUNS);
                pending.retain(|path| *path != internal && *path != runs);
            }
            pending.retain(|path| *path != lock || path.metadata().is_ok_and(|lock| lock.len() > 0));
            let mut failure = None;
            while let Some(path) = pending.pop() {
                failure = remove(root, &path, &mut pending).err().or(failure);
            }
            if let Some(error) = failure {
                log!("Cannot empty {}: {error}", root.display());
            }
        }
    }
}

/// Removes everything in `root`, including the runtimes' own files.
pub(crate) fn empty(root: &Path) -> io::Result<()> {
    let mut pending = entries(root);
    while let Some(path) = pending.pop() {
        remove(root, &path, &mut pending)?;
    }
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

fn entries(folder: &Path) -> Vec<PathBuf> {
    unlock(folder);
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// Removes `path` without following links. Instead of recursing, this moves subfolders up to `root` and adds them to
/// `pending`, so that deep nesting cannot exceed the limits on path length and open files.
fn remove(root: &Path, path: &Path, pending: &mut Vec<PathBuf>) -> io::Result<()> {
    if !path.symlink_metadata()?.is_dir() {
        return fs::remove_file(path);
    }
    for entry in entries(path) {
        let metadata = entry.symlink_metadata()?;
        if metadata.is_dir() {
            let moved = root.join(format!(".discarded-{}", metadata.ino()));
            unlock(&entry);
            fs::rename(entry, &moved)?;
            pending.push(moved);
        } else {
            fs::remove_file(entry)?;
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
