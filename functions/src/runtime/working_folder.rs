//! Private, writable copies of the function's files, for HTTP calls to scripts. The watchdog stores their changes.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, SystemTime};
use std::{env, io, mem, process};

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::channel::Outbox;

/// The least age of a copied file. The kernel's clock for files is coarse, so a younger one could change unnoticed.
const MIN_AGE: Duration = Duration::from_millis(50);

/// A temporary copy of the current directory. The copy is deleted on drop.
pub(super) struct WorkingFolder(PathBuf);

impl WorkingFolder {
    pub(super) fn create() -> io::Result<Self> {
        Self::copy_of(Path::new("."))
    }

    pub(super) fn copy_of(original: &Path) -> io::Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        DirBuilder::new().recursive(true).mode(0o700).create(parent())?;
        let name = format!("{}-{}", process::id(), NEXT.fetch_add(1, Relaxed));
        let folder = Self(parent().canonicalize()?.join(name));
        copy(original, &folder.0)?;
        Ok(folder)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// Leaves the copy to the watchdog, which stores the changes of `call` and deletes it.
    pub(super) fn hand_over(mut self, outbox: &Outbox, call: u32) {
        outbox.report_files(call, &mem::take(&mut self.0));
    }
}

impl Drop for WorkingFolder {
    fn drop(&mut self) {
        if !self.0.as_os_str().is_empty() {
            _ = fs::remove_dir_all(&self.0);
        }
    }
}

/// Whether a process, such as a background command, works in the folder with this canonical path.
pub(super) fn is_in_use(folder: &Path) -> bool {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes
        .filter_map(|process| fs::read_link(process.path().join("cwd")).ok())
        .any(|directory| directory.starts_with(folder))
}

/// Returns the name of a file that some process has open for writing in the folder with this canonical path.
pub(super) fn file_being_written(folder: &Path) -> Option<PathBuf> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut descriptors = processes.flat_map(|process| {
        fs::read_dir(process.path().join("fd"))
            .into_iter()
            .flatten()
            .flatten()
    });
    descriptors.find_map(|descriptor| {
        let file = fs::read_link(descriptor.path()).ok()?;
        let name = file.strip_prefix(folder).ok()?;
        // The link's own permissions show how the file was opened.
        let is_writable = descriptor.metadata().ok()?.mode() & 0o200 != 0;
        (is_writable && file.is_file()).then(|| name.to_owned())
    })
}

fn parent() -> PathBuf {
    env::temp_dir().join(".bramble/calls")
}

/// Deletes the working folders left behind by runtimes that were killed. Call this before creating any working folder.
pub(super) fn remove_abandoned() {
    for entry in fs::read_dir(parent()).into_iter().flatten().flatten() {
        let owner = || Pid::from_raw(entry.file_name().to_str()?.split_once('-')?.0.parse().ok()?);
        let is_gone = |pid| pid == rustix::process::getpid() || test_kill_process(pid) == Err(Errno::SRCH);
        if owner().is_some_and(is_gone) && !entry.path().canonicalize().is_ok_and(|path| is_in_use(&path)) {
            _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Copies files and folders, but no links. Files keep their modification times.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (metadata, target) = (entry.metadata()?, to.join(entry.file_name()));
        if metadata.is_dir() {
            copy(&entry.path(), &target)?;
        } else if metadata.is_file() {
            let mut file = OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(metadata.mode() | 0o600)
                .open(target)?;
            io::copy(&mut File::open(entry.path())?, &mut file)?;
            file.set_modified(metadata.modified()?.min(SystemTime::now() - MIN_AGE))?;
        }
    }
    Ok(())
}
