//! Gives a console run a copy of the function's files, and sends the changes back to the node.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsStr;
use std::fs::{self, File, FileType, Permissions};
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use crate::link::Link;

/// Returns the temporary folder of a console run, given the pid of the run's supervisor.
pub(super) fn home(supervisor: u32) -> PathBuf {
    env::temp_dir().join(format!(".bramble/runs/{supervisor}"))
}

/// Removes a folder, even if a program has made parts of it read-only.
pub(super) fn remove(folder: &Path) {
    if fs::remove_dir_all(folder).is_err() {
        _ = walk(folder, |path, kind| {
            if kind.is_dir() {
                fs::set_permissions(folder.join(path), Permissions::from_mode(0o700))?;
            }
            Ok(())
        });
        _ = fs::remove_dir_all(folder);
    }
}

/// Visits everything below `root` by its relative path, folders before their contents. Links are not followed.
fn walk(root: &Path, mut visit: impl FnMut(&Path, FileType) -> io::Result<()>) -> io::Result<()> {
    if !fs::symlink_metadata(root)?.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root.join(&folder))? {
            let entry = entry?;
            let (path, kind) = (folder.join(entry.file_name()), entry.file_type()?);
            visit(&path, kind)?;
            if kind.is_dir() {
                folders.push(path);
            }
        }
    }
    Ok(())
}

fn read_chunks(path: &Path, mut on_chunk: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let (mut file, mut buffer) = (
        File::from(rustix::fs::open(path, flags, Mode::empty())?),
        vec![0; 64 << 10],
    );
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(()),
            count => on_chunk(&buffer[..count])?,
        }
    }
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

    /// Sends the files that were created, changed or deleted. A database and its journals are sent together, even if
    /// only one of them has changed. Small files come first, because the node stops reading at its size limit.
    pub(super) fn send_changes(mut self, link: &Link) -> io::Result<()> {
        let is_internal = |name: &Path| name == ".packages" || name.iter().any(|part| part == "__pycache__");
        let mut groups = BTreeMap::<Vec<u8>, Group>::new();
        walk(&self.path, |name, kind| {
            let path = self.path.join(name);
            if kind.is_dir() || kind.is_file() {
                // The program may have made it unreadable.
                _ = fs::set_permissions(&path, Permissions::from_mode(0o700));
            }
            // The Python runtime adds this link for code that uses OpenFaaS's paths.
            if kind.is_dir() || is_internal(name) || (kind.is_symlink() && name == "function") {
                return Ok(());
            }
            let original = self.original.remove(name);
            if !kind.is_file() {
                return link.control("skipped", name.as_os_str().as_bytes());
            }
            let size = fs::symlink_metadata(&path)?.len();
            let group = groups.entry(database_of(name)).or_default();
            group.is_changed |= match original {
                Some((old_size, sum)) => old_size != size || sum != hash(&path)?,
                None => true,
            };
            group.size = group.size.saturating_add(size);
            group.names.insert(name.to_owned());
            Ok(())
        })?;
        self.original.retain(|name, _| !is_internal(name));
        for deleted in self.original.keys() {
            groups.entry(database_of(deleted)).or_default().is_changed = true;
        }
        let mut changed: Vec<_> = groups.values().filter(|group| group.is_changed).collect();
        changed.sort_by_key(|group| group.size);
        for name in changed.iter().flat_map(|group| &group.names) {
            link.control("file", name.as_os_str().as_bytes())?;
            read_chunks(&self.path.join(name), |chunk| link.control("data", chunk))?;
        }
        let mut deleted = self.original.keys();
        deleted.try_for_each(|name| link.control("deleted", name.as_os_str().as_bytes()))
    }
}

/// A file, together with its journals if it is a database.
#[derive(Default)]
struct Group {
    names: BTreeSet<PathBuf>,
    size: u64,
    is_changed: bool,
}

/// Removes the ending of an SQLite journal from a name, like `api::functions::source::database_of`.
fn database_of(name: &Path) -> Vec<u8> {
    let name = name.as_os_str().as_bytes();
    let mut endings = ["-journal", "-shm", "-wal"].into_iter();
    let database = endings.find_map(|ending| name.strip_suffix(ending.as_bytes()));
    database.unwrap_or(name).to_vec()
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
