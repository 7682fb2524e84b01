//! Replaces files atomically. Each is written under a temporary name, synced, and then renamed.
//!
//! Syncing an SD card is slow, so files are committed in batches.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, BufWriter, Read, Write as _},
    path::{Path, PathBuf},
    time::SystemTime,
};

use api::{message, text::hex};
use sha2::{Digest as _, Sha256};

use super::{FileError, at, interrupted, is_mount, os, packer::BUFFER_SIZE};

/// The number of files and bytes at which a batch is committed. Each file stays open until then, and macOS
/// allows only 256 open files by default.
const BATCH: (usize, u64) = (if cfg!(target_os = "macos") { 100 } else { 500 }, 1 << 30);

/// The size limit for a file that is a mount point. Such a file cannot be replaced by a rename, so its new content is
/// buffered in memory.
const MAX_MOUNTED_MIB: u64 = 16;

/// The start of a temporary file's name.
pub(crate) const TEMPORARY_PREFIX: &str = ".bramble-part-";

/// The owner, mode and time to give a file.
#[derive(Clone, Copy, Debug)]
pub struct Attributes {
    pub owner: Option<(u32, u32)>,
    pub mode: u32,
    pub modified: Option<SystemTime>,
}

impl Attributes {
    /// Returns the owner of the file at `path`, or else of its folder.
    pub fn inherited_owner(path: &Path) -> Option<(u32, u32)> {
        let metadata = path.ancestors().find_map(|path| path.symlink_metadata().ok())?;
        os::owner(&metadata)
    }

    pub(crate) fn apply(self, file: &File) -> io::Result<()> {
        os::set_access(file, self.owner, self.mode)?;
        self.modified.map_or(Ok(()), |time| file.set_modified(time))
    }
}

/// Returns the temporary path for `target`. The path is deterministic, so a retry reuses any file left by a power cut.
pub(crate) fn temporary_path(target: &Path) -> PathBuf {
    let name = target.file_name().unwrap_or_default().as_encoded_bytes();
    target.with_file_name(format!("{TEMPORARY_PREFIX}{}", hex(&Sha256::digest(name)[..8])))
}

#[derive(Debug)]
struct Staged {
    /// The temporary file. It is locked so that a concurrent copy operation cannot write to it.
    file: File,
    target: PathBuf,
}

/// A batch of uncommitted files, which are deleted on drop.
#[derive(Debug, Default)]
pub struct Staging {
    files: Vec<Staged>,
    bytes: u64,
}

impl Staging {
    /// Stages a file, and returns whether it is time to commit. `target` must not be a folder.
    pub fn add(
        &mut self,
        target: &Path,
        content: &mut dyn Read,
        attributes: Attributes,
    ) -> Result<bool, FileError> {
        if is_mount(target) {
            return overwrite(target, content).map(|()| false);
        }
        self.commit_if_staged(target)?;
        let file = open_temporary(target)?;
        self.files.push(Staged {
            file,
            target: target.to_owned(),
        });
        let file = &self.files[self.files.len() - 1].file;
        let mut sink = BufWriter::with_capacity(BUFFER_SIZE, file);
        let copied = io::copy(content, &mut sink).and_then(|bytes| sink.flush().map(|()| bytes));
        self.bytes += copied.map_err(interrupted)?;
        attributes.apply(file).map_err(at(target))?;
        Ok(self.files.len() >= BATCH.0 || self.bytes >= BATCH.1)
    }

    /// Deletes the file that was staged last, if it is for `target`.
    pub(crate) fn withdraw(&mut self, target: &Path) {
        if self.files.pop_if(|staged| staged.target == target).is_some() {
            _ = fs::remove_file(temporary_path(target));
        }
    }

    /// Commits the batch if it includes `target`.
    pub(crate) fn commit_if_staged(&mut self, target: &Path) -> Result<(), FileError> {
        if self
            .files
            .iter()
            .any(|staged| staged.target.as_os_str() == target.as_os_str())
        {
            self.commit()
        } else {
            Ok(())
        }
    }

    /// Syncs the staged files and renames them into place. The caller must sync again to make the renames durable.
    pub fn commit(&mut self) -> Result<(), FileError> {
        let mut devices = BTreeSet::new();
        for Staged { file, target } in &self.files {
            os::sync(file, &mut devices).map_err(at(target))?;
        }
        while let Some(Staged { target, .. }) = self.files.last() {
            fs::rename(temporary_path(target), target).map_err(at(target))?;
            self.files.pop();
        }
        self.bytes = 0;
        Ok(())
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        for staged in &self.files {
            _ = fs::remove_file(temporary_path(&staged.target));
        }
    }
}

fn open_temporary(target: &Path) -> Result<File, FileError> {
    let Some(file) = os::create_locked(&temporary_path(target)).map_err(at(target))? else {
        return Err(FileError::Failed(message!(
            "files.being-written",
            "another copy is writing {path}; try again when it has finished",
            path = target.display()
        )));
    };
    file.set_len(0).map_err(at(target))?;
    Ok(file)
}

/// Overwrites a mounted file, once all of its new content has arrived.
fn overwrite(target: &Path, content: &mut dyn Read) -> Result<(), FileError> {
    let (limit, mut bytes) = (MAX_MOUNTED_MIB << 20, Vec::new());
    Read::take(content, limit + 1)
        .read_to_end(&mut bytes)
        .map_err(interrupted)?;
    if bytes.len() as u64 > limit {
        return Err(FileError::Failed(message!(
            "files.mounted-too-large",
            "{path} is mounted as a single file, so it cannot be replaced by one larger than {max} MiB",
            path = target.display(),
            max = MAX_MOUNTED_MIB
        )));
    }
    let write = || {
        let mut file = File::options().write(true).open(target)?;
        file.write_all(&bytes)?;
        file.set_len(bytes.len() as u64)?;
        file.sync_all()
    };
    write().map_err(at(target))
}
