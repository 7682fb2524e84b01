//! The operations of `unix.rs` for Windows, which has no numeric owners, modes or mounted files.

use std::{
    collections::BTreeSet,
    fs::{File, Metadata},
    io,
    os::windows::fs::OpenOptionsExt as _,
    path::Path,
};

const ERROR_SHARING_VIOLATION: i32 = 32;
const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
const FILE_SHARE_READ: u32 = 0x1;
const FILE_SHARE_DELETE: u32 = 0x4;
const FILE_WRITE_ATTRIBUTES: u32 = 0x100;

pub fn is_root() -> bool {
    false
}

pub fn is_mount(_path: &Path) -> bool {
    false
}

pub(crate) fn open(path: &Path) -> io::Result<File> {
    File::open(path)
}

pub(crate) fn open_folder(path: &Path) -> io::Result<File> {
    File::options()
        .access_mode(FILE_WRITE_ATTRIBUTES)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
        .open(path)
}

pub(crate) fn create_locked(path: &Path) -> io::Result<Option<File>> {
    // This share mode excludes other writers, but allows the open file to be renamed.
    let opened = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .share_mode(FILE_SHARE_READ | FILE_SHARE_DELETE)
        .open(path);
    match opened {
        Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION) => Ok(None),
        opened => opened.map(Some),
    }
}

pub(crate) fn owner(_metadata: &Metadata) -> Option<(u32, u32)> {
    None
}

pub(crate) fn set_access(_file: &File, _owner: Option<(u32, u32)>, _mode: u32) -> io::Result<()> {
    Ok(())
}

/// Always fails. Windows requires a privilege for links, and must know whether the target is a folder.
pub(crate) fn symlink(_original: &Path, _link: &Path, _owner: Option<(u32, u32)>) -> io::Result<()> {
    Err(io::Error::other(
        "links cannot be copied to Windows; use - as the destination to get a tar archive",
    ))
}

pub(crate) fn sync(file: &File, _devices: &mut BTreeSet<u64>) -> io::Result<()> {
    file.sync_all()
}
