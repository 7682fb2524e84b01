//! Accesses the FAT boot partition of an image or a card without mounting it.
//!
//! - [`make()`]: creates a partition from a folder.
//! - `shape`, `folder`: decode the on-disk structures, even if they are damaged.
//! - [`Fat`]: reads files, and writes settings to the root folder.

mod folder;
mod make;
mod shape;
#[cfg(test)]
mod tests;
mod window;

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Read, Seek, SeekFrom, Write},
    ops::Range,
};

use fatfs::{Date, DateTime, Dir, FileSystem, FsOptions, Time, TimeProvider};

use self::{
    folder::Entry,
    shape::{Geometry, Table, damaged},
};
pub use self::{make::make, window::Window};
use crate::{base::EPOCH_DATE, layout::Partition};

/// The maximum folder nesting depth.
const MAX_DEPTH: usize = 16;
/// The maximum size of a folder, which is 65,536 entries.
const MAX_FOLDER_BYTES: u64 = 2 << 20;
/// The size limit for reading a file.
const MAX_FILE_BYTES: u32 = 64 << 20;

/// An open FAT partition.
#[derive(Debug)]
pub struct Fat<'a> {
    file: &'a File,
    part: Partition,
}

/// A snapshot of the partition's geometry and allocation table.
struct Tables<'a> {
    window: Window<'a>,
    shape: Geometry,
    table: Table,
}

impl<'a> Fat<'a> {
    /// Opens the file system in `part`.
    ///
    /// # Errors
    /// If `part` has no valid FAT32 file system.
    pub fn open(file: &'a File, part: Partition) -> io::Result<Self> {
        let fat = Self { file, part };
        fat.tables()?.root()?;
        Ok(fat)
    }

    /// Writes a file into the root folder, replacing any existing file. The content goes to `NAME.new` first, so that a
    /// failed write leaves the existing file unchanged.
    ///
    /// # Errors
    /// When there is no room for both files, or the file system is damaged.
    pub fn write(&self, name: &str, content: &[u8]) -> io::Result<()> {
        // The temporary name is longer than the final one, so the rename has room even in a full folder.
        let new = format!("{name}.new");
        let old = self.find_for_write(name)?;
        // Also check any temporary file left by a power failure.
        self.find_for_write(&new)?;
        self.change(|root| {
            let write = || {
                let mut file = root.create_file(&new)?;
                file.truncate()?;
                file.write_all(content)?;
                file.flush()
            };
            if let Err(error) = write() {
                // Ignore a failed cleanup, because the write error matters more.
                _ = root.remove(&new);
                return Err(error);
            }
            // Flush the new file to the card before touching the old one.
            self.file.sync_data()?;
            match &old {
                // Keep the old name's capitalisation.
                Some(old) => {
                    root.remove(&old.name)?;
                    root.rename(&new, root, &old.name)
                }
                None => root.rename(&new, root, name),
            }
        })
    }

    /// Completes a [`Self::write`] that was interrupted between removing the old file and renaming `NAME.new`.
    ///
    /// # Errors
    /// If the file system is damaged.
    pub fn finish_interrupted_write(&self, name: &str) -> io::Result<()> {
        match (
            self.find_for_write(name)?,
            self.find_for_write(&format!("{name}.new"))?,
        ) {
            // An empty file means that the write was interrupted before any data was stored.
            (None, Some(new)) if new.size > 0 => self.change(|root| root.rename(&new.name, root, name)),
            _ => Ok(()),
        }
    }

    /// Removes a file from the root folder, ignoring case.
    ///
    /// # Errors
    /// If the file does not exist, or the file system is damaged.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        let entry = self.find_for_write(name)?.ok_or(io::ErrorKind::NotFound)?;
        self.change(|root| root.remove(&entry.name))
    }

    /// Finds a file in the root folder and checks that it is safe to modify, because fatfs does not validate what it
    /// reads.
    fn find_for_write(&self, name: &str) -> io::Result<Option<Entry>> {
        let mut tables = self.tables()?;
        if !tables.shape.is_table_active {
            return Err(damaged(
                "its first allocation table is not in use: flash the card again",
            ));
        }
        let root = tables.folder_bytes(tables.shape.root)?;
        if !folder::is_valid(&root) {
            return Err(damaged("its root folder is invalid: flash the card again"));
        }
        tables.check_unshared(tables.shape.root, "its root folder")?;
        let found = tables.find(name)?;
        if let Some(entry) = &found {
            tables.content(entry)?;
            if entry.first_cluster != 0 {
                tables.check_unshared(entry.first_cluster, &entry.name)?;
            }
        }
        Ok(found)
    }

    /// Runs `change` on the root folder, then updates the free cluster count.
    fn change(&self, change: impl FnOnce(&Dir<'_, Window<'a>>) -> io::Result<()>) -> io::Result<()> {
        let options = FsOptions::new().time_provider(&FixedTime);
        let system = FileSystem::new(Window::new(self.file, self.part), options)?;
        let result = change(&system.root_dir());
        system.unmount()?;
        self.update_free_count()?;
        result
    }

    /// Recomputes the free cluster count, because fatfs only adjusts the previous value, which may be missing.
    fn update_free_count(&self) -> io::Result<()> {
        let mut tables = self.tables()?;
        let mut sector = [0; 512];
        tables.window.seek(SeekFrom::Start(tables.shape.fs_info_offset))?;
        tables.window.read_exact(&mut sector)?;
        // Only write to a sector that has the FSInfo signatures.
        if sector[..4] == *b"RRaA" && sector[484..488] == *b"rrAa" {
            sector[488..492].copy_from_slice(&tables.table.free().to_le_bytes());
            tables.window.seek(SeekFrom::Start(tables.shape.fs_info_offset))?;
            tables.window.write_all(&sector)?;
        }
        Ok(())
    }

    /// Reads the file at `path`, ignoring case.
    ///
    /// # Errors
    /// If the file is missing or damaged.
    pub fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        let mut tables = self.tables()?;
        let entry = if path.contains('/') {
            let mut files = tables.walk()?.into_iter().filter(|(_, entry)| !entry.is_folder);
            files.find_map(|(other, entry)| other.eq_ignore_ascii_case(path).then_some(entry))
        } else {
            tables.find(path)?
        };
        tables.content(&entry.ok_or(io::ErrorKind::NotFound)?)
    }

    /// Returns all files with their sizes, sorted by path.
    ///
    /// # Errors
    /// If the file system is damaged.
    pub fn files(&self) -> io::Result<Vec<(String, u64)>> {
        let entries = self.tables()?.walk()?.into_iter();
        let files = entries.filter(|(_, entry)| !entry.is_folder);
        let mut found: Vec<_> = files.map(|(path, entry)| (path, u64::from(entry.size))).collect();
        found.sort();
        Ok(found)
    }

    /// Returns the free space in bytes.
    ///
    /// # Errors
    /// If the file system cannot be read.
    pub fn free(&self) -> io::Result<u64> {
        let tables = self.tables()?;
        Ok(u64::from(tables.table.free()) * tables.shape.cluster_bytes)
    }

    /// Returns the partition's free byte ranges, whose contents do not matter.
    ///
    /// # Errors
    /// If the file system cannot be read.
    pub fn free_ranges(&self) -> io::Result<Vec<Range<u64>>> {
        Ok(self.tables()?.table.free_ranges())
    }

    /// Flushes all writes to the card.
    ///
    /// # Errors
    /// If the flush fails.
    pub fn close(self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn tables(&self) -> io::Result<Tables<'a>> {
        let mut window = Window::new(self.file, self.part);
        let mut sector = [0; 512];
        window.read_exact(&mut sector)?;
        let shape = Geometry::read(&sector, self.part.length)?;
        let mut bytes = vec![0; shape.table_bytes()];
        window.seek(SeekFrom::Start(shape.table_offset))?;
        window.read_exact(&mut bytes)?;
        let table = Table::read(shape, &bytes);
        Ok(Tables { window, shape, table })
    }
}

impl Tables<'_> {
    fn root(&mut self) -> io::Result<Vec<Entry>> {
        self.folder(self.shape.root)
    }

    /// Returns all files and folders with their paths.
    fn walk(&mut self) -> io::Result<Vec<(String, Entry)>> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::from([self.shape.root]);
        let mut pending = vec![(self.shape.root, String::new(), 0)];
        while let Some((first, prefix, depth)) = pending.pop() {
            for entry in self.folder(first)? {
                let path = format!("{prefix}{}", entry.name);
                if entry.is_folder {
                    if depth == MAX_DEPTH || !seen.insert(entry.first_cluster) {
                        return Err(damaged(&format!("the folder {path} contains itself")));
                    }
                    pending.push((entry.first_cluster, format!("{path}/"), depth + 1));
                }
                found.push((path, entry));
            }
        }
        Ok(found)
    }

    /// Checks that no other file uses the cluster chain that starts at `first`, because changing or freeing the chain
    /// would destroy that file.
    fn check_unshared(&mut self, first: u32, name: &str) -> io::Result<()> {
        let chain = BTreeSet::from_iter(self.table.chain(first)?);
        let firsts = self.walk()?.into_iter().map(|(_, entry)| entry.first_cluster);
        let links = firsts.chain([self.shape.root]).chain(self.table.links());
        if links.filter(|cluster| chain.contains(cluster)).count() > chain.len() {
            Err(damaged(&format!(
                "{name} shares clusters with another file: flash the card again"
            )))
        } else {
            Ok(())
        }
    }

    fn folder(&mut self, first: u32) -> io::Result<Vec<Entry>> {
        Ok(folder::entries(&self.folder_bytes(first)?))
    }

    fn folder_bytes(&mut self, first: u32) -> io::Result<Vec<u8>> {
        let chain = self.table.chain(first)?;
        if chain.len() as u64 * self.shape.cluster_bytes > MAX_FOLDER_BYTES {
            return Err(damaged("a folder is too large"));
        }
        self.clusters(&chain)
    }

    fn find(&mut self, name: &str) -> io::Result<Option<Entry>> {
        let mut entries = self.root()?.into_iter();
        Ok(entries.find(|entry| !entry.is_folder && entry.name.eq_ignore_ascii_case(name)))
    }

    fn content(&mut self, entry: &Entry) -> io::Result<Vec<u8>> {
        if entry.size > MAX_FILE_BYTES {
            return Err(damaged(&format!("{} is too large", entry.name)));
        }
        let chain = match entry.first_cluster {
            0 => Vec::new(),
            first => self.table.chain(first)?,
        };
        let size = entry.size as usize;
        let needed = u64::from(entry.size).div_ceil(self.shape.cluster_bytes);
        if chain.len() as u64 != needed {
            return Err(damaged(&format!("{} is truncated", entry.name)));
        }
        let mut content = self.clusters(&chain)?;
        content.truncate(size);
        Ok(content)
    }

    fn clusters(&mut self, chain: &[u32]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for cluster in chain {
            self.window
                .seek(SeekFrom::Start(self.shape.cluster_offset(*cluster)))?;
            let expected = self.shape.cluster_bytes;
            if (&mut self.window).take(expected).read_to_end(&mut bytes)? as u64 != expected {
                return Err(damaged("it is truncated"));
            }
        }
        Ok(bytes)
    }
}

/// Gives every file on an image the same timestamp.
#[derive(Debug)]
struct FixedTime;

impl TimeProvider for FixedTime {
    fn get_current_date(&self) -> Date {
        let [year, month, day] = EPOCH_DATE;
        Date { year, month, day }
    }

    fn get_current_date_time(&self) -> DateTime {
        let time = Time {
            hour: 0,
            min: 0,
            sec: 0,
            millis: 0,
        };
        DateTime {
            date: self.get_current_date(),
            time,
        }
    }
}
