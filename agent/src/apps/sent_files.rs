//! Writes the files that were sent with a Compose file, and copies them into volumes.
//!
//! A volume's marker starts with the fingerprint of its files. It then lists their hashes, and the files that were skipped.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use api::apps::{File, Files, Volume};

use super::storage::fingerprint;
use crate::engine::open_folder;

/// The owner of files that were sent for a volume without an owner: the first user of a typical computer.
const SENDER: (u32, u32) = (1000, 1000);

/// The start of a marker's line about a skipped file.
const SKIPPED: &str = "skipped ";

/// Whether the volume with this marker has its current files.
pub(super) fn is_current(volume: &Volume, marker: &str) -> bool {
    marker.starts_with(&fingerprint(&(&volume.files, &volume.file)))
}

/// Returns the paths that a marker lists as skipped. The path is empty if the volume is a single file.
pub(super) fn skipped(marker: &str) -> impl Iterator<Item = &str> {
    marker.lines().filter_map(|line| line.strip_prefix(SKIPPED))
}

/// Writes the volume's files to `scratch`, and returns the commands that create the volume and copy them into it. If the
/// volume `exists`, a file is replaced only if it still has the content that was sent, so no data of a service is lost.
pub(super) fn seed(name: &str, volume: &Volume, exists: bool, scratch: &Path) -> io::Result<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    if !is_safe(name) || !name.chars().all(is_plain) {
        return Err(io::ErrorKind::InvalidFilename.into());
    }
    let has_files = volume.file.is_some() || !volume.files.is_empty();
    let (user, group) = volume.owner.unwrap_or(if has_files { SENDER } else { (0, 0) });
    let (source, target) = (scratch.join(format!("seed-{name}")), format!("volumes/{name}"));
    fs::write(scratch.join(format!("skipped-{name}")), "")?;
    // Runs `replace` on an unmodified file, and notes a modified one if its new version differs from both others.
    let update = |replace: &str| {
        format!(
            r#"digest() {{ [ -f "$1" ] && sha256sum <"$1" | cut -c 1-64 || echo none; }}
            old=$(digest "{target}$path") new=$(digest "/io/seed-{name}$path")
            if grep -qxF $old created/{name}; then {replace}
            elif [ -e "{target}$path" ] && [ $old != $new ] && ! grep -qxF $new created/{name}; then
                printf "{SKIPPED}%s\n" "$path" >>/io/skipped-{name}
            fi"#
        )
    };
    if let Some(file) = &volume.file {
        write_file(&source, file)?;
        let copy = format!("cp -T /io/seed-{name} {target}; chown {user}:{group} {target}");
        return Ok(format!("path=; {}\n", if exists { update(&copy) } else { copy }));
    }
    write_files(&source, &volume.files)?;
    let (prepare, keep) = match exists {
        true => (
            format!(
                r"find /io/seed-{name} -type f -printf '/%P\0' | xargs -0 sh -ec 'for path; do {}; done' sh",
                update(&format!(r#"rm "{target}$path""#))
            ),
            "--skip-old-files",
        ),
        false => (
            format!("[ -e {target} ] || install -d -o {user} -g {group} {target}"),
            "--no-overwrite-dir",
        ),
    };
    Ok(format!(
        "{prepare}
        tar -C /io/seed-{name} --owner=:{user} --group=:{group} -cf - . | tar -C {target} --numeric-owner {keep} -xpf -\n"
    ))
}

/// Returns the command that writes the volume's marker after [`seed`].
pub(super) fn mark(name: &str, volume: &Volume) -> String {
    let files = fingerprint(&(&volume.files, &volume.file));
    let hashes = format!("find /io/seed-{name} -type f -exec sha256sum {{}} + | cut -c 1-64");
    format!("{{ echo {files}; {hashes}; cat /io/skipped-{name}; }} >created/{name}\n")
}

/// Whether `path` stays inside its folder. A model from a backup has not been checked by this bramble.
fn is_safe(path: &str) -> bool {
    path.split('/').all(|part| !matches!(part, "" | "." | ".."))
}

/// Writes a file that every user of a container can read. On the node, its private parent folder protects it.
pub(super) fn write_file(path: &Path, file: &File) -> io::Result<()> {
    fs::write(path, &file.content)?;
    fs::set_permissions(
        path,
        Permissions::from_mode(if file.executable { 0o755 } else { 0o644 }),
    )
}

pub(super) fn write_files(folder: &Path, files: &Files) -> io::Result<()> {
    open_folder(folder)?;
    for (path, file) in files {
        if !is_safe(path) {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        Path::new(path)
            .ancestors()
            .skip(1)
            .try_for_each(|parent| open_folder(&folder.join(parent)))?;
        write_file(&folder.join(path), file)?;
    }
    Ok(())
}
