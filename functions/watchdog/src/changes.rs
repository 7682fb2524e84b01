//! Finds the files that a console run or a call has changed in its copy of the function's folder.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, FileType, Permissions};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

/// The files of which a copy was made.
pub(crate) trait Original {
    fn names(&self) -> io::Result<BTreeSet<PathBuf>>;

    /// Whether there is a file `name`, and it has the same contents as the file at `copy`.
    fn is_same(&self, name: &Path, copy: &Path) -> io::Result<bool>;

    /// Returns the file that `link` stands for, if it may be read.
    fn follow(&self, _link: &Path) -> Option<PathBuf> {
        None
    }
}

/// How a copy differs from its original.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// The name and the path of each file that was created or changed. A database and its journals are listed together,
    /// even if only one of them has changed. Small files come first, because the node stops reading at its size limit.
    pub(crate) written: Vec<(PathBuf, PathBuf)>,
    /// Their total size.
    pub(crate) bytes: u64,
    pub(crate) deleted: BTreeSet<PathBuf>,
    /// Links, pipes and the like, which cannot be stored.
    pub(crate) skipped: Vec<PathBuf>,
}

/// A file, together with its journals if it is a database.
#[derive(Default)]
struct Group {
    files: BTreeMap<PathBuf, PathBuf>,
    bytes: u64,
    is_changed: bool,
}

impl Changes {
    /// Compares the folder `copy` with `original`.
    ///
    /// # Errors
    /// If either cannot be read. The kind is `QuotaExceeded` if the copy has over `max_added` more entries.
    pub(crate) fn find(copy: &Path, original: &impl Original, max_added: usize) -> io::Result<Self> {
        let is_internal = |name: &Path| name == ".packages" || name.iter().any(|part| part == "__pycache__");
        let mut changes = Self {
            deleted: original.names()?,
            ..Self::default()
        };
        changes.deleted.retain(|name| !is_internal(name));
        let mut room = changes.deleted.len().saturating_add(max_added);
        let mut groups = BTreeMap::<PathBuf, Group>::new();
        walk(copy, |name, kind| {
            room = room.checked_sub(1).ok_or(io::ErrorKind::QuotaExceeded)?;
            // The Python runtime adds this link for code that uses OpenFaaS's paths.
            if kind.is_dir() || is_internal(name) || (kind.is_symlink() && name == "function") {
                return Ok(());
            }
            let (is_new, path) = (!changes.deleted.remove(name), copy.join(name));
            let path = if kind.is_file() {
                Some(path)
            } else {
                original.follow(&path)
            };
            let Some(path) = path else {
                changes.skipped.push(name.to_owned());
                return Ok(());
            };
            let (bytes, database) = (fs::symlink_metadata(&path)?.len(), database_of(name));
            // Merely reading a database can leave an index and an empty log behind.
            let is_trace = database != name
                && (name.as_os_str().as_bytes().ends_with(b"-shm") || (is_new && bytes == 0))
                && copy.join(database).is_file();
            let group = groups.entry(database.to_owned()).or_default();
            group.is_changed |= !is_trace && !original.is_same(name, &path)?;
            group.bytes = group.bytes.saturating_add(bytes);
            group.files.insert(name.to_owned(), path);
            Ok(())
        })?;
        for name in &changes.deleted {
            groups.entry(database_of(name).to_owned()).or_default().is_changed = true;
        }
        let mut changed: Vec<_> = groups.into_values().filter(|group| group.is_changed).collect();
        changed.sort_by_key(|group| group.bytes);
        for group in changed {
            changes.bytes = changes.bytes.saturating_add(group.bytes);
            changes.written.extend(group.files);
        }
        Ok(changes)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &PathBuf> {
        let written = self.written.iter().map(|(name, _)| name);
        written.chain(&self.deleted).chain(&self.skipped)
    }

    /// Passes the command and the argument of each control frame for the node to `send`.
    pub(crate) fn send(&self, mut send: impl FnMut(&str, &[u8]) -> io::Result<()>) -> io::Result<()> {
        for name in &self.skipped {
            send("skipped", name.as_os_str().as_bytes())?;
        }
        for (name, path) in &self.written {
            send("file", name.as_os_str().as_bytes())?;
            read_chunks(path, |chunk| send("data", chunk))?;
        }
        let mut deleted = self.deleted.iter();
        deleted.try_for_each(|name| send("deleted", name.as_os_str().as_bytes()))
    }
}

/// Removes the ending of an SQLite journal from a name, like `api::functions::source::database_of`.
fn database_of(name: &Path) -> &Path {
    let bytes = name.as_os_str().as_bytes();
    let mut endings = ["-journal", "-shm", "-wal"].into_iter();
    let database = endings.find_map(|ending| bytes.strip_suffix(ending.as_bytes()));
    database.map_or(name, |database| Path::new(OsStr::from_bytes(database)))
}

/// Restores the owner's permissions on everything in a copy, in case a program has removed them.
pub(crate) fn unlock(copy: &Path) {
    _ = walk(copy, |name, kind| {
        if kind.is_dir() || kind.is_file() {
            _ = fs::set_permissions(copy.join(name), Permissions::from_mode(0o700));
        }
        Ok(())
    });
}

/// Removes a folder, even if a program has made parts of it read-only.
pub(crate) fn remove(folder: &Path) {
    if fs::remove_dir_all(folder).is_err() {
        unlock(folder);
        _ = fs::remove_dir_all(folder);
    }
}

/// Visits everything below `root` by its relative path, folders before their contents. Links are not followed.
pub(crate) fn walk(root: &Path, mut visit: impl FnMut(&Path, FileType) -> io::Result<()>) -> io::Result<()> {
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

pub(crate) fn read_chunks(path: &Path, mut on_chunk: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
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
