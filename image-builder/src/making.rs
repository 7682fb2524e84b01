//! Creates files and folders under a hidden name beside their final path, so that the remains of an interrupted start
//! are found and removed by the next one, and readable by their owner alone, since images hold secrets.
//!
//! - [`file()`]: a file that becomes another at the end.
//! - [`Folder`]: a folder whose files get their names at the end.
//! - [`hold`]: a lock on a file that is changed in place.
//!
//! Every unfinished file or folder is locked by its program, so that no two remove each other's work. The kernel
//! releases the lock when the program ends, however that happens.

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

/// Most attempts, when others begin and end the same work at the same moment.
const TRIES: usize = 8;

/// Pause between attempts to lock: the system itself holds a card for a moment when it was inserted or written.
const MOMENT: Duration = Duration::from_millis(100);

/// An empty file beside `path`, `.NAME.part`. It is removed when it is dropped before it was renamed.
///
/// # Errors
/// When another program makes `path` at this moment, or its folder cannot be written.
pub(crate) fn file(path: &Path) -> Result<NamedTempFile> {
    let at = hidden(path, "part");
    let make = |at: &Path| {
        let mut options = File::options();
        options
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(at)
    };
    let file = begin(path, &at, make, |at| fs::remove_file(at))?;
    Ok(NamedTempFile::from_parts(file, TempPath::try_from_path(at)?))
}

/// A folder for a future file and others beside it, `.NAME.making`. It is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Folder {
    path: PathBuf,
    /// Dropped after the folder is removed.
    _lock: File,
}

impl Folder {
    /// An empty folder beside `path`.
    ///
    /// # Errors
    /// When another program makes `path` at this moment, or its folder cannot be written.
    pub(crate) fn beside(path: &Path) -> Result<Self> {
        let at = hidden(path, "making");
        let make = |at: &Path| {
            DirBuilder::new().mode(0o700).create(at)?;
            File::open(at)
        };
        let lock = begin(path, &at, make, |at| fs::remove_dir_all(at))?;
        Ok(Self {
            path: at,
            _lock: lock,
        })
    }

    /// Its path.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // If it cannot be removed now, the next build removes it.
        _ = fs::remove_dir_all(&self.path);
    }
}

/// Locks the file at `path` itself, until this is dropped.
///
/// # Errors
/// When another program has locked it, or it cannot be opened.
pub(crate) fn hold(path: &Path) -> Result<File> {
    let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
    for _ in 1..TRIES {
        if lock(path, &file).is_ok() {
            return Ok(file);
        }
        thread::sleep(MOMENT);
    }
    lock(path, &file)?;
    Ok(file)
}

fn hidden(path: &Path, end: &str) -> PathBuf {
    names::folder(path).join(format!(".{}.{end}", names::file_name(path)))
}

/// Creates the file or folder `at` while `path` is made, and locks it. An unlocked remnant is removed first.
fn begin(
    path: &Path,
    at: &Path,
    make: impl Fn(&Path) -> io::Result<File>,
    remove: impl Fn(&Path) -> io::Result<()>,
) -> Result<File> {
    let words = || format!("cannot write to the folder of {}", path.display());
    for _ in 0..TRIES {
        match make(at) {
            Ok(made) => {
                if is_held(path, at, &made)? {
                    return Ok(made);
                }
                continue;
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound && names::folder(path).is_dir() => continue,
            Err(error) => return Err(error).with_context(words),
        }
        let left = match File::open(at) {
            Ok(left) => left,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(error).with_context(words),
        };
        if is_held(path, at, &left)? {
            remove(at).with_context(words)?;
        }
    }
    bail!("{} is in the way: remove it", at.display())
}

/// Locks `file` while `path` is made.
fn lock(path: &Path, file: &File) -> Result<()> {
    // Where the file system has no locks, there is no protection.
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        bail!(
            "{} is being written by another program: wait until it has finished, or choose another name",
            path.display()
        );
    }
    Ok(())
}

/// Locks `file`, and returns whether it is still the one at `at`: others may have removed it before it was locked.
fn is_held(path: &Path, at: &Path, file: &File) -> Result<bool> {
    lock(path, file)?;
    let opened = file.metadata()?;
    // The target of a link is not the file here.
    Ok(
        fs::symlink_metadata(at)
            .is_ok_and(|there| (there.dev(), there.ino()) == (opened.dev(), opened.ino())),
    )
}

#[cfg(test)]
mod tests {
    use std::{
        io::Write,
        os::unix::fs::{PermissionsExt, symlink},
    };

    use super::*;

    /// A folder, and the name of an image in it.
    fn bench() -> (tempfile::TempDir, PathBuf) {
        let bench = tempfile::tempdir().unwrap();
        let image = bench.path().join("class.img");
        (bench, image)
    }

    fn names(bench: &tempfile::TempDir) -> Vec<String> {
        let entries = fs::read_dir(bench.path()).unwrap();
        entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect()
    }

    #[test]
    fn what_an_interrupted_start_left_is_removed_by_the_next_one() {
        let (bench, image) = bench();
        let left = bench.path().join(".class.img.part");
        fs::write(&left, "secrets").unwrap();
        fs::set_permissions(&left, fs::Permissions::from_mode(0o644)).unwrap();
        let mut others = File::open(&left).unwrap();
        let made = file(&image).unwrap();
        assert_eq!(names(&bench), [".class.img.part"]);
        let facts = made.as_file().metadata().unwrap();
        assert_eq!((facts.len(), facts.mode() & 0o777), (0, 0o600));
        // A program that had opened the remnant cannot read the new content.
        made.as_file().write_all(b"new secrets").unwrap();
        assert_eq!(io::read_to_string(&mut others).unwrap(), "secrets");
        drop(made);
        assert_eq!(names(&bench), [""; 0]);

        let left = bench.path().join(".class.img.making");
        fs::create_dir_all(left.join("work/root")).unwrap();
        let made = Folder::beside(&image).unwrap();
        assert_eq!(fs::read_dir(made.path()).unwrap().count(), 0);
        assert_eq!(fs::metadata(made.path()).unwrap().mode() & 0o777, 0o700);
        drop(made);
        assert_eq!(names(&bench), [""; 0]);
    }

    #[test]
    fn two_at_the_same_time_do_not_remove_each_others_work() {
        let (bench, image) = bench();
        let first = file(&image).unwrap();
        let said = file(&image).unwrap_err().to_string();
        assert!(
            said.contains("class.img is being written by another program"),
            "{said}"
        );
        assert!(first.path().exists());
        first.persist(&image).unwrap();
        drop(file(&image).unwrap());

        let first = Folder::beside(&image).unwrap();
        fs::write(first.path().join("class.img"), "half").unwrap();
        let said = Folder::beside(&image).unwrap_err().to_string();
        assert!(
            said.contains("class.img is being written by another program"),
            "{said}"
        );
        assert_eq!(fs::read(first.path().join("class.img")).unwrap(), b"half");
        drop(first);
        drop(Folder::beside(&image).unwrap());
        assert_eq!(names(&bench), ["class.img"]);
    }

    #[test]
    fn a_link_in_the_way_leads_nothing_elsewhere() {
        let (bench, image) = bench();
        let elsewhere = bench.path().join("elsewhere");
        fs::write(&elsewhere, "somebody's").unwrap();
        symlink(&elsewhere, bench.path().join(".class.img.part")).unwrap();
        let said = file(&image).unwrap_err().to_string();
        assert!(said.contains(".class.img.part is in the way"), "{said}");
        assert_eq!(fs::read(&elsewhere).unwrap(), b"somebody's");
    }

    #[test]
    fn a_folder_that_is_not_there_is_said_to_be_the_reason() {
        let (bench, _) = bench();
        let image = bench.path().join("no/such/class.img");
        let said = format!("{:#}", file(&image).unwrap_err());
        assert!(
            said.contains("no/such/class.img") && said.contains("No such file"),
            "{said}"
        );
    }
}
