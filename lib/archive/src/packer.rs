//! The reader behind downloads, backups and moves. It can skip and name what it cannot read.
//!
//! A file's header is already written when a later block turns out to be unreadable. The file is then filled up with
//! zeros. Every unreadable file is followed by a link of the same name to [`UNREADABLE`], which replaces it when any tar
//! program extracts the archive.

use std::{
    ffi::OsStr,
    fs::{self, Metadata},
    io::{self, BufRead as _, BufReader, Read, Write},
    mem::ManuallyDrop,
    path::{Path, PathBuf},
};

use api::apps::losses::Losses;
use tar::{Archive, Builder, EntryType, Header};

use super::{FileError, at, interrupted};

/// The size of the buffers for a file's content.
pub(crate) const BUFFER_SIZE: usize = 256 << 10;

/// The target of a link that stands for an unreadable file. It is also that link's name if a folder could not be listed.
pub const UNREADABLE: &str = ".bramble-unreadable";

/// One entry of an archive, without its name.
pub(crate) struct Entry {
    pub(crate) header: Header,
    /// The records of a PAX header.
    pub(crate) extensions: Vec<(String, Vec<u8>)>,
    pub(crate) link: Option<PathBuf>,
    pub(crate) content: Box<dyn Read>,
}

impl Entry {
    pub(crate) fn new(mut header: Header, metadata: &Metadata) -> Self {
        header.set_metadata(metadata);
        Self {
            header,
            extensions: Vec::new(),
            link: None,
            content: Box::new(io::empty()),
        }
    }

    /// Returns an entry that belongs to root.
    pub(crate) fn made_up(kind: EntryType, content: Vec<u8>) -> Self {
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        header.set_size(content.len() as u64);
        Self {
            header,
            extensions: Vec::new(),
            link: None,
            content: Box::new(io::Cursor::new(content)),
        }
    }
}

/// Reads the start of `size` bytes, so that most unreadable files fail before anything is written.
pub(crate) fn read_ahead<R: Read>(source: R, size: u64) -> io::Result<BufReader<ExactReader<R>>> {
    let capacity = usize::try_from(size).map_or(BUFFER_SIZE, |size| size.min(BUFFER_SIZE));
    let mut content = BufReader::with_capacity(capacity, ExactReader(source.take(size)));
    content.fill_buf()?;
    Ok(content)
}

/// Writes an archive.
pub(crate) struct Packer<'a> {
    /// It is never dropped, because that would write the archive's end marker even after an error.
    archive: ManuallyDrop<Builder<&'a mut dyn Write>>,
    skip_unreadable: bool,
}

impl<'a> Packer<'a> {
    pub(crate) fn new(sink: &'a mut dyn Write, skip_unreadable: bool) -> Self {
        Self {
            archive: ManuallyDrop::new(Builder::new(sink)),
            skip_unreadable,
        }
    }

    /// Adds the file `path` as `name`, and returns whether it could be read.
    pub(crate) fn add(
        &mut self,
        path: &Path,
        name: &Path,
        entry: io::Result<Entry>,
    ) -> Result<bool, FileError> {
        let unwritten = |error| interrupted(io::Error::other(format!("{}: {error}", path.display())));
        let is_read = match entry {
            Ok(entry) => self.append(name, entry).map_err(unwritten)?,
            Err(error) if !self.skip_unreadable => return Err(at(path)(error)),
            Err(_) => false,
        };
        if !is_read {
            let mut mark = Entry::made_up(EntryType::Symlink, Vec::new());
            mark.link = Some(UNREADABLE.into());
            self.append(name, mark).map_err(unwritten)?;
        }
        Ok(is_read)
    }

    fn append(&mut self, name: &Path, mut entry: Entry) -> io::Result<bool> {
        let extensions = entry.extensions.iter();
        self.archive
            .append_pax_extensions(extensions.map(|(key, value)| (key.as_str(), value.as_slice())))?;
        if let Some(link) = entry.link {
            return append_link(&mut self.archive, entry.header, name, &link).map(|()| true);
        }
        let size = entry.header.entry_size()?;
        let mut content = Filled {
            source: entry.content,
            may_fill: self.skip_unreadable,
            is_intact: true,
        };
        self.archive
            .append_data(&mut entry.header, name, (&mut content).take(size))?;
        Ok(content.is_intact)
    }

    pub(crate) fn finish(mut self) -> Result<(), FileError> {
        let finished = self.archive.finish();
        finished
            .and_then(|()| self.archive.get_mut().flush())
            .map_err(interrupted)
    }
}

/// Appends a link with its exact target. `Builder::append_link` would tidy a short one, such as `a//b/.`.
fn append_link(
    archive: &mut Builder<impl Write>,
    mut header: Header,
    name: &Path,
    link: &Path,
) -> io::Result<()> {
    if cfg!(unix)
        && header
            .set_link_name_literal(link.as_os_str().as_encoded_bytes())
            .is_ok()
    {
        archive.append_data(&mut header, name, io::empty())
    } else {
        archive.append_link(&mut header, name, link)
    }
}

/// A reader that continues with zeros after an error.
struct Filled {
    source: Box<dyn Read>,
    may_fill: bool,
    is_intact: bool,
}

impl Read for Filled {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.source.read(buffer) {
            Err(error) if self.may_fill && error.kind() != io::ErrorKind::Interrupted => {
                (self.source, self.is_intact) = (Box::new(io::repeat(0)), false);
                self.source.read(buffer)
            }
            result => result,
        }
    }
}

/// Receives a path, its name in the archive and its metadata. Returns whether to visit a folder's entries.
pub(crate) type Visit<'a> = dyn FnMut(&Path, &Path, io::Result<&Metadata>) -> Result<bool, FileError> + 'a;

/// Visits `path` and everything below it, without following links.
pub(crate) fn walk(path: &Path, name: &Path, visit: &mut Visit<'_>) -> Result<(), FileError> {
    let metadata = match path.symlink_metadata() {
        Ok(metadata) => metadata,
        Err(error) => return visit(path, name, Err(error)).map(drop),
    };
    if !visit(path, name, Ok(&metadata))? || !metadata.is_dir() {
        return Ok(());
    }
    let unlisted = match fs::read_dir(path) {
        Ok(mut entries) => loop {
            match entries.next() {
                Some(Ok(entry)) => walk(&entry.path(), &name.join(entry.file_name()), visit)?,
                Some(Err(error)) => break error,
                None => return Ok(()),
            }
        },
        Err(error) => error,
    };
    visit(path, &name.join(UNREADABLE), Err(unlisted)).map(drop)
}

/// Adds the entry `name` to `losses`.
pub(crate) fn note_loss(losses: &mut Losses, name: &Path) {
    if name.file_name() == Some(OsStr::new(UNREADABLE)) {
        losses.add(&name.with_file_name("*").to_string_lossy());
    } else {
        losses.add(&name.to_string_lossy());
    }
}

/// Whether `entry` stands for an unreadable file.
pub(crate) fn is_mark(entry: &tar::Entry<'_, impl Read>) -> bool {
    entry.header().entry_type().is_symlink()
        && entry.link_name_bytes().as_deref() == Some(UNREADABLE.as_bytes())
}

/// Reads an archive to its end, and returns the files that it marks as unreadable.
///
/// # Errors
/// The archive is invalid or incomplete.
pub fn find_losses(archive: &mut dyn Read) -> io::Result<Losses> {
    let mut losses = Losses::default();
    for entry in Archive::new(&mut *archive).entries()? {
        let entry = entry?;
        if is_mark(&entry) {
            note_loss(&mut losses, &entry.path()?);
        }
    }
    io::copy(archive, &mut io::sink())?;
    Ok(losses)
}

/// A reader that fails with `UnexpectedEof` if its source ends before the limit.
#[derive(Debug)]
pub struct ExactReader<R>(pub io::Take<R>);

impl<R: Read> Read for ExactReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.read(buffer)? {
            0 if self.0.limit() > 0 && !buffer.is_empty() => Err(io::ErrorKind::UnexpectedEof.into()),
            count => Ok(count),
        }
    }
}
