//! Extracts a tar archive. Nothing is written outside the destination, and a file is replaced only by a complete one.

use std::{
    fs::{self, Metadata},
    io::{self, Read},
    path::{Component, Path, PathBuf},
    time::{Duration, SystemTime},
};

use api::{apps::losses::Losses, message};
use tar::{Archive, Entry, EntryType, Header};

use super::{
    Attributes, Boundary, ExactReader, FileError, Staging, at, interrupted, is_a_folder, os,
    packer::{is_mark, note_loss},
    staging::temporary_path,
};

/// A commit is triggered when this many new folders are waiting for their mode and time. The commit sets them for the
/// folders that are fully extracted.
const MAX_OPEN_FOLDERS: usize = 5000;

/// The owner of extracted files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owners {
    /// The user who runs this program.
    Caller,
    /// The owner of the file that is replaced, or else of the folder that a new file is in.
    Inherited,
    /// The owners recorded in the archive. This is the only option that keeps set-user-id and similar mode bits.
    Archived,
}

/// Where and how to extract an archive.
#[derive(Debug)]
pub struct Destination<'a> {
    /// The path as the user wrote it.
    pub path: &'a Path,
    /// Whether the archive holds one file or folder, which is placed by the rules of `docker cp`. Otherwise, `path` must be
    /// a folder.
    pub as_copy: bool,
    /// The owner of the files.
    pub owners: Owners,
    /// The boundary that links in `path` must not escape. Links below `path` are never followed.
    pub boundary: &'a Boundary,
}

/// Maps the paths of an archive to the file system.
#[derive(Debug)]
struct Placement {
    /// The prefix to strip from every path in the archive.
    prefix: PathBuf,
    /// The file system path that replaces `prefix`.
    base: PathBuf,
}

impl Destination<'_> {
    /// Extracts `archive`, and reads it to its end. Returns the files that it marks as unreadable, which are left out.
    ///
    /// # Errors
    /// The archive is invalid or incomplete, or a file cannot be written. Some files may have been extracted.
    pub fn unpack(&self, archive: &mut dyn Read) -> Result<Losses, FileError> {
        // Treat an early end of the stream as an error. Otherwise the tar reader would accept an archive that is cut
        // off between two entries.
        let mut entries = Archive::new(ExactReader(Read::take(&mut *archive, u64::MAX)));
        let mut extraction = Extraction {
            owners: self.owners,
            staging: Staging::default(),
            folders: Vec::new(),
        };
        let (mut placement, mut losses, mut due) = (None, Losses::default(), None::<PathBuf>);
        for entry in entries.entries().map_err(interrupted)? {
            let mut entry = entry.map_err(interrupted)?;
            let kind = entry.header().entry_type();
            if kind.is_pax_global_extensions() {
                continue;
            }
            let name = normalise(&entry.path().map_err(interrupted)?)?;
            let placement = match &mut placement {
                Some(placement) => placement,
                unknown => unknown.insert(self.place(&name, kind.is_dir())?),
            };
            if is_mark(&entry) {
                let target = extraction.prepare_target(&name, placement)?;
                extraction.staging.withdraw(&target);
                note_loss(&mut losses, &name);
                continue;
            }
            // Only now is it certain that the previous file is intact.
            if let Some(previous) = due.take() {
                extraction.commit(&previous)?;
            }
            due = extraction.extract(&mut entry, &name, placement)?;
        }
        io::copy(archive, &mut io::sink()).map_err(interrupted)?;
        extraction.commit(Path::new("")).map(|()| losses)
    }

    /// Decides where to extract the archive, by applying the rules of `docker cp` to its first entry.
    fn place(&self, first: &Path, is_folder: bool) -> Result<Placement, FileError> {
        let (base, existing) = self.boundary.resolve_new(self.path)?;
        let wants_folder = !self.as_copy || (!is_folder && super::names_folder(self.path));
        let prefix = match existing {
            Some(existing) if existing.is_dir() => PathBuf::new(),
            Some(_) if is_folder || wants_folder => return Err(not_a_folder(self.path)),
            None if wants_folder => return Err(at(self.path)(io::ErrorKind::NotFound.into())),
            _ => first.to_owned(),
        };
        Ok(Placement { prefix, base })
    }
}

/// Removes `.` and a leading slash from a path in an archive.
fn normalise(path: &Path) -> Result<PathBuf, FileError> {
    if path.components().any(|part| part == Component::ParentDir) {
        Err(outside(path))
    } else if cfg!(windows) && !is_valid_on_windows(&path.to_string_lossy()) {
        Err(at(path)(io::Error::other(
            "Windows does not allow this name; use - as the destination to get a tar archive",
        )))
    } else {
        Ok(path
            .components()
            .filter(|part| matches!(part, Component::Normal(_)))
            .collect())
    }
}

/// Whether Windows can store a path from an archive. A colon would select another drive or a hidden stream of a file.
pub(crate) fn is_valid_on_windows(path: &str) -> bool {
    !path.contains(['\\', ':', '*', '?', '"', '<', '>', '|'])
        && path
            .split('/')
            .all(|name| name == "." || !name.ends_with(['.', ' ']))
}

fn outside(path: &Path) -> FileError {
    FileError::Failed(message!(
        "files.entry-outside",
        "the archive's entry {path} would be outside the destination",
        path = path.display()
    ))
}

fn not_a_folder(path: &Path) -> FileError {
    FileError::Failed(message!(
        "files.not-a-folder",
        "{path} exists, but is not a folder; delete it, or choose another destination",
        path = path.display()
    ))
}

#[derive(Debug)]
struct Extraction {
    owners: Owners,
    staging: Staging,
    /// New folders whose mode and modification time will be set once all their content has been extracted.
    folders: Vec<(PathBuf, Attributes)>,
}

impl Extraction {
    /// Extracts one entry, and returns its path if a commit is due.
    fn extract<R: Read>(
        &mut self,
        entry: &mut Entry<'_, R>,
        name: &Path,
        placement: &Placement,
    ) -> Result<Option<PathBuf>, FileError> {
        let target = self.prepare_target(name, placement)?;
        let (kind, existing) = (entry.header().entry_type(), target.symlink_metadata().ok());
        let attributes = self.attributes(entry.header(), &target).map_err(interrupted)?;
        match (kind.is_dir(), existing.as_ref().map(Metadata::is_dir)) {
            // An existing folder keeps its owner and mode, because a database may require them.
            (true, Some(true)) => return Ok(None),
            (true, Some(false)) => return Err(not_a_folder(&target)),
            (false, Some(true)) => return Err(is_a_folder(&target)),
            _ => {}
        }
        let is_due = match kind {
            EntryType::Directory => {
                self.create_folder(&target, attributes)?;
                self.folders.len() >= MAX_OPEN_FOLDERS
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse if !is_pax_sparse(entry) => {
                self.staging.add(&target, entry, attributes)?
            }
            EntryType::Symlink | EntryType::Link => {
                let original = entry.link_name().map_err(interrupted)?.unwrap_or_default();
                let link = temporary_path(&target);
                self.staging.commit_if_staged(&target)?;
                _ = fs::remove_file(&link);
                if kind.is_symlink() {
                    os::symlink(&original, &link, attributes.owner).map_err(at(&target))?;
                } else {
                    let original = self.prepare_target(&normalise(&original)?, placement)?;
                    self.staging.commit_if_staged(&original)?;
                    fs::hard_link(&original, &link).map_err(at(&original))?;
                }
                let renamed = fs::rename(&link, &target);
                _ = fs::remove_file(&link);
                renamed.map_err(at(&target))?;
                false
            }
            _ => {
                return Err(FileError::Failed(message!(
                    "files.entry-unsupported",
                    "the archive's entry {path} is a device, a pipe or a sparse file in an unsupported format; leave it out",
                    path = name.display()
                )));
            }
        };
        Ok(is_due.then_some(target))
    }

    /// Returns the target path for an entry. Its parents are created if necessary, and must not be links.
    fn prepare_target(&mut self, name: &Path, placement: &Placement) -> Result<PathBuf, FileError> {
        let relative = name.strip_prefix(&placement.prefix).map_err(|_| outside(name))?;
        let mut path = placement.base.clone();
        for part in relative {
            match path.symlink_metadata() {
                Ok(metadata) if metadata.is_dir() => {}
                Ok(_) => return Err(not_a_folder(&path)),
                Err(_) => {
                    let attributes = Attributes {
                        owner: self.inherited_owner(&path),
                        mode: 0o755,
                        modified: None,
                    };
                    self.create_folder(&path, attributes)?;
                }
            }
            path.push(part);
        }
        Ok(path)
    }

    fn create_folder(&mut self, path: &Path, attributes: Attributes) -> Result<(), FileError> {
        let writable = Attributes {
            mode: attributes.mode | 0o700,
            ..attributes
        };
        let created = fs::create_dir(path).and_then(|()| writable.apply(&os::open_folder(path)?));
        created.map_err(at(path))?;
        self.folders.push((path.to_owned(), attributes));
        Ok(())
    }

    fn inherited_owner(&self, path: &Path) -> Option<(u32, u32)> {
        (self.owners != Owners::Caller).then(|| Attributes::inherited_owner(path))?
    }

    fn attributes(&self, header: &Header, target: &Path) -> io::Result<Attributes> {
        let id = |id: u64| u32::try_from(id).map_err(io::Error::other);
        let (owner, mask) = match self.owners {
            Owners::Archived => (Some((id(header.uid()?)?, id(header.gid()?)?)), 0o7777),
            _ => (self.inherited_owner(target), 0o777),
        };
        Ok(Attributes {
            owner,
            mode: header.mode()? & mask,
            modified: SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(header.mtime()?)),
        })
    }

    /// Commits the staged files, and sets the mode and time of each new folder that does not contain `current`.
    fn commit(&mut self, current: &Path) -> Result<(), FileError> {
        self.staging.commit()?;
        let (open, finished): (Vec<_>, Vec<_>) = std::mem::take(&mut self.folders)
            .into_iter()
            .partition(|(path, _)| current.starts_with(path));
        self.folders = open;
        for (path, attributes) in finished.into_iter().rev() {
            let applied = os::open_folder(&path).and_then(|folder| attributes.apply(&folder));
            applied.map_err(at(&path))?;
        }
        Ok(())
    }
}

/// Whether `entry` is a PAX sparse file. The tar reader would return its sparse map as part of the content.
fn is_pax_sparse<R: Read>(entry: &mut Entry<'_, R>) -> bool {
    let extensions = entry.pax_extensions().ok().flatten().into_iter().flatten();
    extensions
        .flatten()
        .any(|extension| extension.key_bytes().starts_with(b"GNU.sparse."))
}
