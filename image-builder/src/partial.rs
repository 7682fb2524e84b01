//! Creates temporary files and folders under a fixed hidden name beside their final path, so that the next run can
//! clean up after an interrupted one. Only their owner can read them, because images hold secrets.
//!
//! - [`file()`]: a temporary file that is renamed when it is complete.
//! - [`Folder`]: a temporary folder whose files are moved into place at the end.
//! - [`lock_in_place`]: locks a file that is changed in place.
//!
//! Each temporary file or folder is locked, so that concurrent runs do not remove each other's work. The kernel
//! releases the lock even if the process crashes.

use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use anyhow::{Context, Result, bail};
use tempfile::{NamedTempFile, TempPath};

use crate::names;

/// Limits retries when other processes race for the same path.
const MAX_ATTEMPTS: usize = 8;

/// The delay between attempts to lock. The system briefly locks a card after it is inserted or written.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Creates the empty file `.NAME.part` beside `path`. It is removed on drop unless it has been persisted.
///
/// # Errors
/// If another process is writing `path`, or its folder is not writable.
pub(crate) fn file(path: &Path) -> Result<NamedTempFile> {
    let temp_path = hidden_path(path, "part");
    let create = |temp_path: &Path| {
        let mut options = File::options();
        options
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(temp_path)
    };
    let file = create_locked(path, &temp_path, create, |temp_path| fs::remove_file(temp_path))?;
    Ok(NamedTempFile::from_parts(
        file,
        TempPath::try_from_path(temp_path)?,
    ))
}

/// The temporary folder `.NAME.making`, for an output file and its companions. It is removed on drop.
#[derive(Debug)]
pub(crate) struct Folder {
    path: PathBuf,
    /// The folder's file lock. It is released only after the folder has been removed.
    _lock: File,
}

impl Folder {
    /// Creates an empty temporary folder beside `path`.
    ///
    /// # Errors
    /// If another process is writing `path`, or its folder is not writable.
    pub(crate) fn beside(path: &Path) -> Result<Self> {
        let temp_path = hidden_path(path, "making");
        let create = |temp_path: &Path| {
            DirBuilder::new().mode(0o700).create(temp_path)?;
            File::open(temp_path)
        };
        let lock = create_locked(path, &temp_path, create, |temp_path| {
            fs::remove_dir_all(temp_path)
        })?;
        Ok(Self {
            path: temp_path,
            _lock: lock,
        })
    }

    /// Returns the folder's path.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // If the folder cannot be removed now, the next build removes it.
        _ = fs::remove_dir_all(&self.path);
    }
}

/// Locks the file at `path` until the result is dropped.
///
/// # Errors
/// If another process has locked the file, or it cannot be opened.
pub(crate) fn lock_in_place(path: &Path) -> Result<File> {
    let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
    for _ in 1..MAX_ATTEMPTS {
        if lock(path, &file).is_ok() {
            return Ok(file);
        }
        thread::sleep(RETRY_DELAY);
    }
    lock(path, &file)?;
    Ok(file)
}

fn hidden_path(path: &Path, suffix: &str) -> PathBuf {
    names::folder(path).join(format!(".{}.{suffix}", names::file_name(path)))
}

/// Creates and locks `temp_path`, the temporary file or folder for `path`. First removes anything that an earlier run
/// left there, unless another process has it locked.
fn create_locked(
    path: &Path,
    temp_path: &Path,
    create: impl Fn(&Path) -> io::Result<File>,
    remove: impl Fn(&Path) -> io::Result<()>,
) -> Result<File> {
    let context = || format!("cannot write to the folder of {}", path.display());
    for _ in 0..MAX_ATTEMPTS {
        match create(temp_path) {
            Ok(created) => {
                if lock_and_verify(path, temp_path, &created)? {
                    return Ok(created);
                }
                continue;
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound && names::folder(path).is_dir() => continue,
            Err(error) => return Err(error).with_context(context),
        }
        let leftover = match File::open(temp_path) {
            Ok(leftover) => leftover,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error).with_context(context),
        };
        if lock_and_verify(path, temp_path, &leftover)? {
            remove(temp_path).with_context(context)?;
        }
    }
    bail!("{} is in the way: remove it", temp_path.display())
}

/// Locks `file` without waiting. `path` is only used in the error message.
fn lock(path: &Path, file: &File) -> Result<()> {
    // Continue unprotected if the file system does not support locks.
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        bail!(
            "{} is being written by another program: wait until it has finished, or choose another name",
            path.display()
        );
    }
    Ok(())
}

/// Locks `file`, and returns whether `temp_path` still refers to it. Another process may have removed the file before
/// the lock was taken.
fn lock_and_verify(path: &Path, temp_path: &Path, file: &File) -> Result<bool> {
    lock(path, file)?;
    let opened = file.metadata()?;
    // Do not follow symlinks, so that a link's target never matches.
    Ok(fs::symlink_metadata(temp_path)
        .is_ok_and(|current| (current.dev(), current.ino()) == (opened.dev(), opened.ino())))
}

#[cfg(test)]
mod tests {
    use std::{
        io::Write,
        os::unix::fs::{PermissionsExt, symlink},
    };

    use super::*;

    /// Returns a temporary folder and the path of an image in it.
    fn bench() -> (tempfile::TempDir, PathBuf) {
        let bench = tempfile::tempdir().unwrap();
        let image = bench.path().join("class.img");
        (bench, image)
    }

    fn names(dir: &tempfile::TempDir) -> Vec<String> {
        let entries = fs::read_dir(dir.path()).unwrap();
        entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect()
    }

    #[test]
    fn leftovers_of_an_interrupted_run_are_removed() {
        let (bench, image) = bench();
        let leftover = bench.path().join(".class.img.part");
        fs::write(&leftover, "secrets").unwrap();
        fs::set_permissions(&leftover, fs::Permissions::from_mode(0o644)).unwrap();
        let mut old_handle = File::open(&leftover).unwrap();
        let temporary = file(&image).unwrap();
        assert_eq!(names(&bench), [".class.img.part"]);
        let metadata = temporary.as_file().metadata().unwrap();
        assert_eq!((metadata.len(), metadata.mode() & 0o777), (0, 0o600));
        // A process that still has the leftover open cannot read the new contents.
        temporary.as_file().write_all(b"new secrets").unwrap();
        assert_eq!(io::read_to_string(&mut old_handle).unwrap(), "secrets");
        drop(temporary);
        assert_eq!(names(&bench), [""; 0]);

        let leftover = bench.path().join(".class.img.making");
        fs::create_dir_all(leftover.join("work/root")).unwrap();
        let temporary = Folder::beside(&image).unwrap();
        assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 0);
        assert_eq!(fs::metadata(temporary.path()).unwrap().mode() & 0o777, 0o700);
        drop(temporary);
        assert_eq!(names(&bench), [""; 0]);
    }

    #[test]
    fn concurrent_runs_do_not_remove_each_others_files() {
        let (bench, image) = bench();
        let first = file(&image).unwrap();
        let error = file(&image).unwrap_err().to_string();
        assert!(
            error.contains("class.img is being written by another program"),
            "{error}"
        );
        assert!(first.path().exists());
        first.persist(&image).unwrap();
        drop(file(&image).unwrap());

        let first = Folder::beside(&image).unwrap();
        fs::write(first.path().join("class.img"), "half").unwrap();
        let error = Folder::beside(&image).unwrap_err().to_string();
        assert!(
            error.contains("class.img is being written by another program"),
            "{error}"
        );
        assert_eq!(fs::read(first.path().join("class.img")).unwrap(), b"half");
        drop(first);
        drop(Folder::beside(&image).unwrap());
        assert_eq!(names(&bench), ["class.img"]);
    }

    #[test]
    fn symlink_at_the_temporary_path_is_rejected() {
        let (bench, image) = bench();
        let target = bench.path().join("elsewhere");
        fs::write(&target, "somebody's").unwrap();
        symlink(&target, bench.path().join(".class.img.part")).unwrap();
        let error = file(&image).unwrap_err().to_string();
        assert!(error.contains(".class.img.part is in the way"), "{error}");
        assert_eq!(fs::read(&target).unwrap(), b"somebody's");
    }

    #[test]
    fn missing_parent_folder_is_reported() {
        let (bench, _) = bench();
        let image = bench.path().join("no/such/class.img");
        let error = format!("{:#}", file(&image).unwrap_err());
        assert!(
            error.contains("no/such/class.img") && error.contains("No such file"),
            "{error}"
        );
    }
}
