//! The in-memory folder through which a running sandbox receives its function.
//!
//! ```text
//! <home>/<key>/source/, secrets/      mounted; hard links to the function's files
//!              source.origin, …       symbolic links to the directories that they mirror
//!              control/start          mounted; the pipe on which the watchdog waits
//!              control/stop           mounted; the pipe that ends the function
//!              control/vacant         mounted; the pipe that the watchdog holds open while it waits
//!              control/tag            mounted; the prefix for log lines, from the second function on
//!              control/environment    mounted; the function's variables
//!              labels                 the replica's labels, which Docker cannot add to an existing container
//!              used                   exists once the sandbox has had a function
//!              clean                  exists while the sandbox is on offer; names the namespace that has used it
//! ```

use std::{
    collections::HashMap,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, symlink},
    path::{Path, PathBuf},
};

use rustix::fs::{CWD, Mode, OFlags};

use crate::engine::{create_readable_dir, docker::labels::TAG, publish_file};

pub(super) const SOURCE: &str = "source";
pub(super) const SECRETS: &str = "secrets";
pub(super) const CONTROL: &str = "control";
pub(super) const START: &str = "control/start";
pub(super) const STOP: &str = "control/stop";
pub(super) const VACANT: &str = "control/vacant";
const CLEAN: &str = "clean";
const ENVIRONMENT: &str = "control/environment";

/// The data that a sandbox needs to run as a replica.
pub(super) struct Assignment {
    pub(super) labels: HashMap<String, String>,
    /// The function's directories to mirror into the sandbox: one for [`SOURCE`], and one for [`SECRETS`] if the
    /// function has secrets.
    pub(super) origins: Vec<(&'static str, PathBuf)>,
    /// Environment variables as `NAME=value`. If a name is repeated, the last value is used.
    pub(super) environment: Vec<String>,
}

/// Creates the folder of an unused sandbox.
pub(super) fn create(folder: &Path) -> io::Result<()> {
    create_private(folder)?;
    for part in [SOURCE, SECRETS, CONTROL] {
        create_readable_dir(&folder.join(part))?;
    }
    for pipe in [START, STOP, VACANT].map(|pipe| folder.join(pipe)) {
        rustix::fs::mkfifoat(CWD, &pipe, Mode::empty())?;
        fs::set_permissions(pipe, Permissions::from_mode(0o644))?;
    }
    Ok(())
}

/// Opens one of the sandbox's pipes for writing. The watchdog waits until the pipe is closed, which also happens if the
/// agent crashes.
///
/// # Errors
/// Fails if no process is reading the pipe.
pub(super) fn open_pipe(folder: &Path, pipe: &str) -> io::Result<File> {
    let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(folder.join(pipe), flags, Mode::empty())?.into())
}

/// Records for the next agent that the sandbox is clean, and which namespace has used it.
pub(super) fn mark_vacant(folder: &Path, namespace: Option<&str>) -> io::Result<()> {
    fs::write(folder.join(CLEAN), serde_json::to_vec(&namespace)?)
}

pub(super) fn unmark_vacant(folder: &Path) {
    _ = fs::remove_file(folder.join(CLEAN));
}

/// Returns the namespace that was passed to [`mark_vacant`]. Fails unless the sandbox is still marked.
pub(super) fn read_vacant(folder: &Path) -> io::Result<Option<String>> {
    Ok(serde_json::from_slice(&fs::read(folder.join(CLEAN))?)?)
}

/// Makes a waiting watchdog exit, by closing its pipe without an assignment.
pub(super) fn dismiss(folder: &Path) {
    unmark_vacant(folder);
    _ = open_pipe(folder, START);
}

/// Writes `assignment` to the sandbox `key`. The environment file is written last. The watchdog exits if that file is
/// missing, so it never runs an incomplete assignment.
pub(super) fn assign(home: &Path, key: &str, assignment: &Assignment) -> io::Result<()> {
    let (_lock, folder) = (lock(home)?, home.join(key));
    File::create(folder.join("used"))?;
    fs::write(folder.join("labels"), serde_json::to_vec(&assignment.labels)?)?;
    for (part, origin) in &assignment.origins {
        symlink(origin, folder.join(part).with_extension("origin"))?;
        mirror(origin, &folder.join(part), &folder)?;
    }
    if let Some(tag) = assignment.labels.get(TAG) {
        publish_file(&folder.join("control/tag"), format!("{tag} ").as_bytes())?;
    }
    publish_file(
        &folder.join(ENVIRONMENT),
        assignment.environment.join("\0").as_bytes(),
    )
}

/// Signals the watchdog to stop the function, and undoes [`assign`]. If the agent crashes partway, it removes the
/// sandbox after restarting.
pub(super) fn unassign(home: &Path, key: &str) -> io::Result<()> {
    let (_lock, folder) = (lock(home)?, home.join(key));
    fs::remove_file(folder.join("labels"))?;
    drop(open_pipe(&folder, STOP)?);
    fs::remove_file(folder.join(ENVIRONMENT))?;
    _ = fs::remove_file(folder.join("control/tag"));
    for part in [SOURCE, SECRETS].map(|part| folder.join(part)) {
        if part.with_extension("origin").is_symlink() {
            fs::remove_file(part.with_extension("origin"))?;
        }
        for entry in fs::read_dir(part)? {
            remove(&entry?.path())?;
        }
    }
    Ok(())
}

fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path))
}

/// Returns the labels of all assigned sandboxes, by key.
pub(super) fn assigned(home: &Path) -> impl Iterator<Item = (String, HashMap<String, String>)> {
    keys(home).into_iter().filter_map(|key| {
        let labels = fs::read(home.join(&key).join("labels")).ok()?;
        Some((key, serde_json::from_slice(&labels).ok()?))
    })
}

/// Removes the folders of sandboxes that no longer exist.
pub(super) fn remove_all(home: &Path, keys: &[String]) -> io::Result<()> {
    for key in keys {
        let _lock = lock(home)?;
        fs::remove_dir_all(home.join(key))?;
    }
    Ok(())
}

/// Calls `write` to change a function's `directory`, then updates the sandboxes in `home` that mirror it.
pub(crate) fn write_through(
    home: &Path,
    directory: &Path,
    write: impl FnOnce() -> io::Result<()>,
) -> io::Result<()> {
    let _lock = lock(home)?;
    write()?;
    for folder in keys(home).iter().map(|key| home.join(key)) {
        for part in [SOURCE, SECRETS].map(|part| folder.join(part)) {
            if fs::read_link(part.with_extension("origin")).is_ok_and(|origin| origin == directory) {
                mirror(directory, &part, &folder)?;
            }
        }
    }
    Ok(())
}

pub(super) fn keys(home: &Path) -> Vec<String> {
    let entries = fs::read_dir(home).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect()
}

fn create_private(folder: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

/// Locks `home` until the returned file is dropped, so that an assignment never reads a partial update.
fn lock(home: &Path) -> io::Result<File> {
    create_private(home)?;
    let home = File::open(home)?;
    home.lock()?;
    Ok(home)
}

/// Mirrors `from` to `to` with hard links. Each link is created in `scratch` and then renamed, so files are replaced
/// atomically.
fn mirror(from: &Path, to: &Path, scratch: &Path) -> io::Result<()> {
    let mut entries = fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()?;
    // Mirror folders before files, so that a source code version is complete before the file `current` points to it.
    entries.sort_by_key(|entry| !entry.file_type().is_ok_and(|kind| kind.is_dir()));
    for entry in entries {
        let (original, copy) = (entry.metadata()?, to.join(entry.file_name()));
        if original.is_dir() {
            create_readable_dir(&copy)?;
            mirror(&entry.path(), &copy, scratch)?;
        } else if !fs::metadata(&copy).is_ok_and(|copy| copy.ino() == original.ino()) {
            let link = scratch.join("link");
            _ = fs::remove_file(&link);
            fs::hard_link(entry.path(), &link)?;
            fs::rename(link, copy)?;
        }
    }
    for entry in fs::read_dir(to)? {
        let entry = entry?;
        if !from.join(entry.file_name()).exists() {
            remove(&entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_changes_are_mirrored_only_to_assigned_sandboxes() {
        let root = tempfile::tempdir().unwrap();
        let [home, dice] = ["sandboxes", "dice"].map(|name| root.path().join(name));
        let save = |version: &str| {
            _ = fs::remove_dir_all(&dice);
            fs::create_dir_all(dice.join(version))?;
            fs::write(dice.join(version).join("handler.py"), version)?;
            fs::write(dice.join("current"), version)
        };
        save("1").unwrap();
        create(&home.join("used")).unwrap();
        create(&home.join("unused")).unwrap();
        let assignment = Assignment {
            labels: HashMap::new(),
            origins: vec![(SOURCE, dice.clone())],
            environment: Vec::new(),
        };
        assign(&home, "used", &assignment).unwrap();
        let read = |file| fs::read_to_string(home.join("used/source").join(file)).unwrap_or_default();
        let files = ["current", "1/handler.py", "2/handler.py"];
        assert_eq!(files.map(read), ["1", "1", ""]);
        write_through(&home, &dice, || save("2")).unwrap();
        assert_eq!(files.map(read), ["2", "", "2"]);
        assert!(keys(&home.join("unused/source")).is_empty() && keys(&home.join("used/secrets")).is_empty());
        assert!(
            open_pipe(&home.join("unused"), START).is_err(),
            "no watchdog is waiting"
        );
    }
}
