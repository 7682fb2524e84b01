//! Writes a file or a folder as a tar archive.

use std::{
    fs::{self, File, Metadata},
    io::{self, BufRead as _, BufReader, Read, Write},
    mem::ManuallyDrop,
    path::{Path, PathBuf},
};

use api::message;
use tar::{Builder, Header};

use super::{BUFFER_SIZE, Boundary, FileError, at, interrupted, is_program, names_content, names_folder, os};

/// A file, link or folder to copy.
#[derive(Debug)]
pub struct Source {
    path: PathBuf,
    /// The name in the archive. `.` means a folder's content without the folder itself.
    name: PathBuf,
}

impl Source {
    /// Finds `path`. If it ends in `/.`, only the folder's content is copied.
    ///
    /// # Errors
    /// If `path` does not exist, cannot be copied, or is outside `boundary`.
    pub fn find(path: &Path, follow_link: bool, boundary: &Boundary) -> Result<Self, FileError> {
        let resolved = boundary.resolve(path, follow_link || names_folder(path))?;
        let metadata = resolved.symlink_metadata().map_err(at(path))?;
        if !(metadata.is_file() || metadata.is_dir() || metadata.is_symlink()) {
            return Err(not_a_file(path));
        }
        let name = path.file_name().filter(|_| !names_content(path));
        Ok(Self {
            path: resolved,
            name: name.map_or_else(|| ".".into(), PathBuf::from),
        })
    }

    /// Opens a regular file. Uses non-blocking mode, because opening would hang if the file had been replaced by a
    /// pipe.
    pub fn open(path: &Path) -> Result<(File, Metadata), FileError> {
        let file = os::open(path).map_err(at(path))?;
        let metadata = file.metadata().map_err(at(path))?;
        if metadata.is_file() {
            Ok((file, metadata))
        } else {
            Err(not_a_file(path))
        }
    }

    /// Returns the approximate size of the archive.
    ///
    /// # Errors
    /// A folder cannot be read.
    pub fn measure(&self) -> Result<u64, FileError> {
        let mut total = 1024;
        walk(&self.path, &self.name, &mut |_, _, metadata| {
            total += 512
                + if metadata.is_file() {
                    metadata.len().next_multiple_of(512)
                } else {
                    0
                };
            Ok(())
        })?;
        Ok(total)
    }

    /// Writes the archive, without sockets, pipes and devices.
    ///
    /// # Errors
    /// A file cannot be read, or `sink` fails. The archive then lacks its end marker, so that no reader accepts it.
    pub fn pack(&self, sink: &mut dyn Write) -> Result<(), FileError> {
        // Never drop the builder, because that would write the archive's end marker even after an error.
        let mut archive = ManuallyDrop::new(Builder::new(sink));
        walk(&self.path, &self.name, &mut |path, name, metadata| {
            let mut header = Header::new_gnu();
            header.set_metadata(metadata);
            let appended = if metadata.is_dir() {
                if cfg!(windows) {
                    // Windows marks customised folders, such as Pictures, as read-only.
                    header.set_mode(0o755);
                }
                archive.append_data(&mut header, name, io::empty())
            } else if metadata.is_symlink() {
                archive.append_link(&mut header, name, fs::read_link(path).map_err(at(path))?)
            } else if metadata.is_file() {
                let (file, metadata) = Self::open(path)?;
                header.set_metadata(&metadata);
                let capacity =
                    usize::try_from(metadata.len()).map_or(BUFFER_SIZE, |size| size.min(BUFFER_SIZE));
                let mut content = BufReader::with_capacity(capacity, file);
                if cfg!(windows) && is_program(path, content.fill_buf().map_err(at(path))?) {
                    header.set_mode(0o755);
                }
                archive.append_data(&mut header, name, ExactReader(content.take(metadata.len())))
            } else {
                Ok(())
            };
            appended.map_err(|error| interrupted(io::Error::other(format!("{}: {error}", path.display()))))
        })?;
        archive
            .finish()
            .and_then(|()| archive.get_mut().flush())
            .map_err(interrupted)
    }
}

fn not_a_file(path: &Path) -> FileError {
    FileError::Failed(message!(
        "files.not-a-file",
        "{path} is not a regular file",
        path = path.display()
    ))
}

type Visit<'a> = dyn FnMut(&Path, &Path, &Metadata) -> Result<(), FileError> + 'a;

/// Visits `path` and everything below it, without following links. Entries that vanish meanwhile are left out.
fn walk(path: &Path, name: &Path, visit: &mut Visit<'_>) -> Result<(), FileError> {
    let metadata = path.symlink_metadata().map_err(at(path))?;
    visit(path, name, &metadata)?;
    if !metadata.is_dir() {
        return Ok(());
    }
    for entry in fs::read_dir(path).map_err(at(path))? {
        let entry = entry.map_err(at(path))?;
        match walk(&entry.path(), &name.join(entry.file_name()), visit) {
            Ok(()) | Err(FileError::Missing(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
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
