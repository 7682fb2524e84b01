//! The disk operations that this crate needs, and their implementation with files in one directory.
//!
//! All operations are synchronous, and a sync on an SD card can stall for seconds. Call them from a separate thread
//! unless [`Disk::may_block`] returns `false`.

use std::{
    fmt,
    fs::{File, OpenOptions, TryLockError},
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::Duration,
};

use rustix::fs::{Advice, fadvise};

/// A flat directory of files. Changes survive a power cut only once they are synced. Use [`DiskFile::sync`] for file
/// contents, and [`Disk::sync_dir`] after creating, renaming or removing files.
pub trait Disk: fmt::Debug + Send + Sync + 'static {
    /// Returns the names of all files.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Reads a whole file.
    fn read(&self, name: &str) -> io::Result<Vec<u8>>;
    /// Reads `length` bytes at `offset`. Fails if the file is too short.
    fn read_at(&self, name: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let content = self.read(name)?;
        let rest = usize::try_from(offset).ok().and_then(|at| content.get(at..));
        let part = rest.and_then(|rest| rest.get(..length));
        Ok(part.ok_or(io::ErrorKind::UnexpectedEof)?.to_vec())
    }
    /// Returns the size of a file, in bytes.
    fn size_of(&self, name: &str) -> io::Result<u64> {
        Ok(self.read(name)?.len() as u64)
    }
    /// Creates an empty file, which must not exist yet.
    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Opens an existing file for writing.
    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>>;
    /// Renames a file, replacing any file that has the new name.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes all directory changes so far durable.
    fn sync_dir(&self) -> io::Result<()>;
    /// Returns whether there is space for a new file of `bytes` bytes, plus a few small files. If not, callers only
    /// overwrite or remove existing files.
    fn has_space(&self, _bytes: u64) -> bool {
        true
    }
    /// Returns whether calls may block, and so need a separate thread. It is `false` in simulations, where another thread would
    /// make timing and order nondeterministic.
    fn may_block(&self) -> bool {
        true
    }
    /// Returns the simulated duration of the next batch of writes, on tokio's clock. Only a simulated slow disk returns
    /// `Some`.
    fn simulated_delay(&self) -> Option<Duration> {
        None
    }
}

/// One file of a [`Disk`], open for writing.
pub trait DiskFile: Send {
    /// Writes `bytes` at `offset`; the file grows as needed.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes everything written so far durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// A directory of a real file system.
#[derive(Clone, Debug)]
pub struct RealDisk {
    dir: PathBuf,
}

impl RealDisk {
    /// Opens the directory `dir`, and creates it if necessary.
    ///
    /// # Errors
    /// If the directory cannot be created.
    pub fn new(dir: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(dir)?;
        Ok(Self { dir: dir.to_owned() })
    }

    /// Locks this directory against other processes for as long as the returned file lives.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if another process holds the lock.
    pub fn lock(&self) -> io::Result<File> {
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.dir.join("lock"))?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

/// The free space required for new log segments and other small files.
const MIN_FREE_BYTES: u64 = 8 << 20;

impl Disk for RealDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let names = std::fs::read_dir(&self.dir)?.map(|entry| Ok(entry?.file_name().into_string().ok()));
        names.filter_map(Result::transpose).collect()
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.dir.join(name))?;
        // Drop the file's cached pages first. After a failed sync, the kernel's cache may hold data that never reached
        // the disk.
        fadvise(&file, 0, None, Advice::DontNeed)?;
        let mut content = Vec::new();
        file.read_to_end(&mut content)?;
        Ok(content)
    }

    fn read_at(&self, name: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut part = vec![0; length];
        File::open(self.dir.join(name))?.read_exact_at(&mut part, offset)?;
        Ok(part)
    }

    fn size_of(&self, name: &str) -> io::Result<u64> {
        Ok(std::fs::metadata(self.dir.join(name))?.len())
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(
            OpenOptions::new()
                .write(true)
                .create_new(true)
                .open(self.dir.join(name))?,
        ))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(
            OpenOptions::new().write(true).open(self.dir.join(name))?,
        ))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.dir.join(from), self.dir.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.dir.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        File::open(&self.dir)?.sync_all()
    }

    /// A disk that does not report its free space is assumed to have room.
    fn has_space(&self, bytes: u64) -> bool {
        disk_space::Space::at(&self.dir).map_or(true, |space| space.fits(bytes, MIN_FREE_BYTES))
    }
}

impl DiskFile for File {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&mut self) -> io::Result<()> {
        // `fdatasync` also persists a new file size, but avoids a journal write if the size is unchanged.
        self.sync_data()
    }
}
