//! Replaces a file atomically.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

/// Atomically replaces `path` with a file that has `mode`. It writes a hidden file and then renames it, so a power cut
/// leaves either the old or the new contents. The directory must exist. Only nodes use this, and it fails on Windows.
///
/// # Errors
/// If `write` or the file system fails. An error before the rename leaves the old file unchanged.
pub fn replace(path: &Path, mode: u32, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(io::ErrorKind::InvalidFilename.into());
    };
    let mut temporary = std::ffi::OsString::from(".");
    temporary.push(name);
    let temporary = folder.join(temporary);
    // Remove any leftover from an interrupted write, because its permissions are unknown.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let mut file = create(&temporary, mode)?;
    write(&mut file)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(folder)?.sync_all()
}

#[cfg(unix)]
fn create(path: &Path, mode: u32) -> io::Result<File> {
    use std::os::unix::fs::OpenOptionsExt as _;

    File::options().write(true).create_new(true).mode(mode).open(path)
}

#[cfg(not(unix))]
fn create(_path: &Path, _mode: u32) -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use std::{io::Write as _, os::unix::fs::PermissionsExt as _};

    use super::*;

    #[test]
    fn file_replacement_is_atomic() {
        let folder = std::env::temp_dir().join(format!("bramble-replace-{}", std::process::id()));
        fs::create_dir(&folder).unwrap();
        let path = folder.join("key");
        let put = |text: &str| replace(&path, 0o600, |file| file.write_all(text.as_bytes()));

        put("old").unwrap();
        replace(&path, 0o600, |file| {
            file.write_all(b"half")?;
            Err(io::ErrorKind::StorageFull.into())
        })
        .unwrap_err();
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        put("new").unwrap();

        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
        fs::remove_dir_all(folder).unwrap();
    }
}
