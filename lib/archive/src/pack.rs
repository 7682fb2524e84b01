//! Writes a file or a folder as a tar archive.

use std::{
    fs::{self, File, Metadata},
    io::{self, BufRead as _, Write},
    path::{Path, PathBuf},
};

use api::message;
use tar::Header;

use super::{
    Boundary, FileError, at, is_program, names_folder, os,
    packer::{Entry, Packer, read_ahead, walk},
    paths::names_content,
};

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
    pub fn measure(&self) -> u64 {
        let mut total = 1024;
        _ = walk(&self.path, &self.name, &mut |_, _, metadata| {
            let file = metadata.ok().filter(|metadata| metadata.is_file());
            total += 512 + file.map_or(0, |file| file.len().next_multiple_of(512));
            Ok(true)
        });
        total
    }

    /// Writes the archive, without sockets, pipes, devices and entries that vanish meanwhile.
    ///
    /// # Errors
    /// `sink` fails, or a file cannot be read and `skip_unreadable` is not set. The archive then lacks its end marker, so
    /// that no reader accepts it.
    pub fn pack(&self, sink: &mut dyn Write, skip_unreadable: bool) -> Result<(), FileError> {
        let mut packer = Packer::new(sink, skip_unreadable);
        walk(&self.path, &self.name, &mut |path, name, metadata| match metadata
            .and_then(|metadata| describe(path, metadata))
            .transpose()
        {
            Some(Err(error)) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Some(entry) => packer.add(path, name, entry),
            None => Ok(false),
        })?;
        packer.finish()
    }
}

fn describe(path: &Path, metadata: &Metadata) -> io::Result<Option<Entry>> {
    let mut entry = Entry::new(Header::new_gnu(), metadata);
    if metadata.is_dir() {
        if cfg!(windows) {
            // Windows marks customised folders, such as Pictures, as read-only.
            entry.header.set_mode(0o755);
        }
    } else if metadata.is_symlink() {
        entry.link = Some(fs::read_link(path)?);
    } else if metadata.is_file() {
        let file = os::open(path)?;
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Ok(None);
        }
        entry.header.set_metadata(&metadata);
        let mut content = read_ahead(file, metadata.len())?;
        if cfg!(windows) && is_program(path, content.fill_buf()?) {
            entry.header.set_mode(0o755);
        }
        entry.content = Box::new(content);
    } else {
        return Ok(None);
    }
    Ok(Some(entry))
}

fn not_a_file(path: &Path) -> FileError {
    FileError::Failed(message!(
        "files.not-a-file",
        "{path} is not a regular file",
        path = path.display()
    ))
}
