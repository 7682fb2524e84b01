//! Replaces files atomically. Each is written under a temporary name, synced, and then renamed.
//!
//! Syncing an SD card is slow, so files are committed in batches.

use std::{
    collections::BTreeSet,
    fs::{self, File, Metadata, Permissions},
    io::{self, BufWriter, Read, Write as _},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown},
    path::{Path, PathBuf},
    time::SystemTime,
};

use api::{message, text::hex};
use rustix::fs::{AtFlags, CWD, Mode, OFlags, StatxAttributes, StatxFlags};
use sha2::{Digest as _, Sha256};

use super::{BUFFER_SIZE, FileError, at, interrupted};

/// The number of files and bytes at which a batch is committed. Each file stays open until then.
const BATCH: (usize, u64) = (500, 1 << 30);

/// The size limit for a file that is a mount point. Such a file cannot be replaced by a rename, so its new content is
/// buffered in memory.
const MAX_MOUNTED_MIB: u64 = 16;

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
        Some((metadata.uid(), metadata.gid()))
    }

    pub(crate) fn apply(self, file: &File) -> io::Result<()> {
        // Change the owner before the mode, because `chown` clears the set-user-id bit.
        if let Some((user, group)) = self.owner {
            fchown(file, Some(user), Some(group))?;
        }
        let applied = file.set_permissions(Permissions::from_mode(self.mode));
        // Ignore errors from setting the mode unless an owner was requested. A user may be copying to a FAT disk, which
        // has neither owners nor modes.
        if self.owner.is_some() {
            applied?;
        }
        self.modified.map_or(Ok(()), |time| file.set_modified(time))
    }
}

/// Whether something is mounted at `path`.
pub fn is_mount(path: &Path) -> bool {
    rustix::fs::statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty())
        .is_ok_and(|stat| stat.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Returns the temporary path for `target`. The path is deterministic, so a retry reuses any file left by a power cut.
pub(crate) fn temporary_path(target: &Path) -> PathBuf {
    let name = target.file_name().unwrap_or_default().as_encoded_bytes();
    target.with_file_name(format!(".bramble-part-{}", hex(&Sha256::digest(name)[..8])))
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
            if devices.insert(file.metadata().map_err(at(target))?.dev()) {
                rustix::fs::syncfs(file).map_err(|error| at(target)(error.into()))?;
            }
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
    let path = temporary_path(target);
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = rustix::fs::open(&path, flags, Mode::RUSR | Mode::WUSR);
    let file = File::from(file.map_err(|error| at(target)(error.into()))?);
    let is_taken = matches!(file.try_lock(), Err(fs::TryLockError::WouldBlock));
    // The previous holder of the lock may have renamed the file.
    let inode = |metadata: io::Result<Metadata>| metadata.map(|metadata| metadata.ino()).ok();
    if is_taken || inode(file.metadata()) != inode(path.symlink_metadata()) {
        return Err(FileError::Failed(message!(
            "files.being-written",
            "another copy is writing {path}; try again when it has finished",
            path = target.display()
        )));
    }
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
