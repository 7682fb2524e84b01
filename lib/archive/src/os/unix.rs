//! File operations on Linux and macOS.

use std::{
    collections::BTreeSet,
    fs::{File, Metadata, Permissions, TryLockError},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown, lchown},
    path::Path,
};

use rustix::fs::{Mode, OFlags};

/// Whether this process may change the owners of files.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Whether something is mounted at `path`.
#[cfg(target_os = "linux")]
pub fn is_mount(path: &Path) -> bool {
    use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags};

    rustix::fs::statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty())
        .is_ok_and(|stat| stat.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Only Linux mounts single files.
#[cfg(not(target_os = "linux"))]
pub fn is_mount(_path: &Path) -> bool {
    false
}

/// Opens a file for reading, without following a link or waiting for a pipe.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

/// Opens a folder so that its attributes can be set.
pub(crate) fn open_folder(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Opens or creates a file for writing, and locks it. Returns `None` if another process has the lock.
pub(crate) fn create_locked(path: &Path) -> io::Result<Option<File>> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?);
    let is_taken = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    // The previous holder of the lock may have renamed the file.
    let inode = |metadata: io::Result<Metadata>| metadata.map(|metadata| metadata.ino()).ok();
    Ok((!is_taken && inode(file.metadata()) == inode(path.symlink_metadata())).then_some(file))
}

pub(crate) fn owner(metadata: &Metadata) -> Option<(u32, u32)> {
    Some((metadata.uid(), metadata.gid()))
}

pub(crate) fn set_access(file: &File, owner: Option<(u32, u32)>, mode: u32) -> io::Result<()> {
    // Change the owner before the mode, because `chown` clears the set-user-id bit.
    if let Some((user, group)) = owner {
        fchown(file, Some(user), Some(group))?;
    }
    let applied = file.set_permissions(Permissions::from_mode(mode));
    // Ignore errors from setting the mode unless an owner was requested. A user may be copying to a FAT disk, which
    // has neither owners nor modes.
    if owner.is_some() {
        applied?;
    }
    Ok(())
}

pub(crate) fn symlink(original: &Path, link: &Path, owner: Option<(u32, u32)>) -> io::Result<()> {
    let (user, group) = owner.unzip();
    std::os::unix::fs::symlink(original, link)?;
    lchown(link, user, group)
}

/// Syncs the file system that holds `file`, unless it is among the `devices` that were already synced.
#[cfg(target_os = "linux")]
pub(crate) fn sync(file: &File, devices: &mut BTreeSet<u64>) -> io::Result<()> {
    if devices.insert(file.metadata()?.dev()) {
        rustix::fs::syncfs(file)?;
    }
    Ok(())
}

/// Syncs one file. On macOS, `File::sync_all` would flush the disk's whole cache each time.
#[cfg(not(target_os = "linux"))]
pub(crate) fn sync(file: &File, _devices: &mut BTreeSet<u64>) -> io::Result<()> {
    Ok(rustix::fs::fsync(file)?)
}
