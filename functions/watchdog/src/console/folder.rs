//! Gives a console run a copy of the function's files, and sends the changes back to the node.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::changes::{Changes, Original, read_chunks, remove, unlock, walk};
use crate::link::Link;

/// Returns the temporary folder of a console run, given the pid of the run's supervisor.
pub(super) fn home(supervisor: u32) -> PathBuf {
    env::temp_dir().join(format!(".bramble/runs/{supervisor}"))
}

fn hash(path: &Path) -> io::Result<u64> {
    let mut hasher = DefaultHasher::new();
    read_chunks(path, |chunk| {
        hasher.write(chunk);
        Ok(())
    })?;
    Ok(hasher.finish())
}

pub(super) struct WorkingFolder {
    pub(super) path: PathBuf,
    pub(super) version: u64,
    /// The size and hash of each file when the run started. These are recorded because the original source folder may
    /// be deleted before the run ends.
    original: BTreeMap<PathBuf, (u64, u64)>,
}

impl WorkingFolder {
    /// Copies the saved version of the function's files from `source` into the run's folder, `home`.
    pub(super) fn create(source: &Path, home: &Path) -> io::Result<Self> {
        let current = || -> io::Result<u64> {
            let text = fs::read_to_string(source.join("current"))?;
            let saved = text.lines().next().unwrap_or_default();
            saved.trim().parse().map_err(io::Error::other)
        };
        loop {
            let version = current()?;
            let copy = Self::copy(source, version, home);
            // If a new version became current meanwhile, the old files may have been deleted during the copy, so start
            // again.
            if current()? == version {
                return copy;
            }
            remove(home);
        }
    }

    fn copy(source: &Path, version: u64, home: &Path) -> io::Result<Self> {
        let (from, path) = (source.join(version.to_string()), home.join(version.to_string()));
        let mut original = BTreeMap::new();
        fs::create_dir_all(&path)?;
        walk(&from, |name, kind| {
            let to = path.join(name);
            if kind.is_dir() {
                return fs::create_dir(to);
            }
            let size = fs::copy(from.join(name), &to)?;
            let mode = fs::metadata(&to)?.permissions().mode();
            fs::set_permissions(&to, Permissions::from_mode(mode | 0o600))?;
            original.insert(name.to_owned(), (size, hash(&to)?));
            Ok(())
        })?;
        Ok(Self {
            path,
            version,
            original,
        })
    }

    /// Applies the changes that the node sends before a check. Returns the first frame that is not such a change.
    pub(super) fn receive_changes(&self, link: &Link) -> io::Result<Vec<u8>> {
        let path = |name: &[u8]| self.path.join(OsStr::from_bytes(name));
        let mut file = None;
        loop {
            let (_, frame) = link.receive()?;
            if let Some(path) = frame.strip_prefix(b"deleted ").map(path) {
                _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
                // A program that created a folder must be able to create it again. Only empty folders can be removed.
                for folder in path.ancestors().take_while(|folder| *folder != self.path) {
                    _ = fs::remove_dir(folder);
                }
            } else if let Some(path) = frame.strip_prefix(b"file ").map(path) {
                fs::create_dir_all(path.parent().unwrap_or(&self.path))?;
                file = Some(File::create(path)?);
            } else if let (Some(chunk), Some(file)) = (frame.strip_prefix(b"data "), &mut file) {
                file.write_all(chunk)?;
            } else {
                return Ok(frame);
            }
        }
    }

    /// Sends the files that were created, changed or deleted.
    pub(super) fn send_changes(&self, link: &Link) -> io::Result<()> {
        unlock(&self.path);
        Changes::find(&self.path, self, usize::MAX)?.send(|command, argument| link.control(command, argument))
    }
}

impl Original for WorkingFolder {
    fn names(&self) -> io::Result<BTreeSet<PathBuf>> {
        Ok(self.original.keys().cloned().collect())
    }

    fn is_same(&self, name: &Path, copy: &Path) -> io::Result<bool> {
        let Some(&(size, sum)) = self.original.get(name) else {
            return Ok(false);
        };
        Ok(size == fs::symlink_metadata(copy)?.len() && sum == hash(copy)?)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn databases_are_sent_with_their_journals_and_small_files_come_first() {
        let root = tempfile::tempdir().unwrap();
        let stored = root.path().join("1");
        fs::create_dir(&stored).unwrap();
        for name in ["a.db", "b.db", "b.db-journal", "log", "same"] {
            fs::write(stored.join(name), name).unwrap();
        }
        let folder = WorkingFolder::copy(root.path(), 1, &root.path().join("run")).unwrap();
        fs::write(folder.path.join("a.db-wal"), "1").unwrap();
        fs::remove_file(folder.path.join("b.db-journal")).unwrap();
        fs::rename(folder.path.join("log"), folder.path.join(".log.old")).unwrap();

        let (supervisor, node) = UnixStream::pair().unwrap();
        folder.send_changes(&Link::new(supervisor)).unwrap();
        let node = Link::new(node);
        let frames: Vec<_> = std::iter::from_fn(|| String::from_utf8(node.receive().ok()?.1).ok()).collect();
        assert_eq!(
            frames.join(", "),
            "file .log.old, data log, file b.db, data b.db, file a.db, data a.db, file a.db-wal, data 1, \
             deleted b.db-journal, deleted log"
        );
    }
}
