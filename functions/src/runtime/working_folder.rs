//! Private, writable copies of the function's files, for HTTP calls to scripts.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::{env, io, process};

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

/// A temporary copy of the current directory. The copy is deleted on drop.
pub(super) struct WorkingFolder(PathBuf);

impl WorkingFolder {
    pub(super) fn create() -> io::Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        DirBuilder::new().recursive(true).mode(0o700).create(parent())?;
        let name = format!("{}-{}", process::id(), NEXT.fetch_add(1, Relaxed));
        let folder = Self(parent().canonicalize()?.join(name));
        copy(Path::new("."), &folder.0)?;
        Ok(folder)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for WorkingFolder {
    fn drop(&mut self) {
        _ = fs::remove_dir_all(&self.0);
    }
}

/// Logs that a call's changes to its files are discarded, unless this process has already done so.
pub(super) fn report_discarded() {
    static REPORTED: Once = Once::new();
    const NOTE: &str = "Note: this call changed files in its folder, but only console runs keep them. To store data from calls, use the key-value store.\n";
    REPORTED.call_once(|| _ = io::stderr().write_all(NOTE.as_bytes()));
}

fn parent() -> PathBuf {
    env::temp_dir().join(".bramble/calls")
}

/// Deletes the working folders left behind by runtimes that were killed. Call this before creating any working folder.
pub(super) fn remove_abandoned() {
    for entry in fs::read_dir(parent()).into_iter().flatten().flatten() {
        let owner = || Pid::from_raw(entry.file_name().to_str()?.split_once('-')?.0.parse().ok()?);
        let is_gone = |pid| pid == rustix::process::getpid() || test_kill_process(pid) == Err(Errno::SRCH);
        if owner().is_some_and(is_gone) {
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
            file.set_modified(metadata.modified()?)?;
        }
    }
    Ok(())
}
