//! Writes source code into the folder that the replicas of one version have mounted, and removes replaced code.
//!
//! `current` is replaced last and atomically, so readers always find complete code.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use api::functions::source::{Runtime, SourceResponse, check_data_name, folders};

use super::pointer::{self, Mode, Pointer, version_of};
use crate::{
    engine::{create_readable_dir, publish_file},
    files::{data::Cache, packages},
    folders::{entries, remove_folder},
};

/// The number of folders that are kept besides those that `current` names. Folders in use have priority, then the
/// newest. They count towards the limit, because a user's program could take the file lock that marks one as in use.
const MAX_REPLACED: usize = 3;

/// How long the previous code is kept even if unused, because a job on another node may still send items to it.
const REPLACED_GRACE: Duration = Duration::from_secs(120);

/// The code that a folder should offer. Its wheels are installed, and its data files are cached.
#[derive(Debug)]
pub(super) enum Contents {
    Saved(SourceResponse),
    /// The saved code, and its fallback if there is one.
    OnTrial(SourceResponse, Option<SourceResponse>),
    /// The saved code and its fallback.
    Rejected(SourceResponse, SourceResponse),
    /// The version of saved code that cannot be provided yet, and its fallback.
    Delayed(u64, SourceResponse),
}

impl Contents {
    /// Writes the code to `directory`.
    pub(super) fn write(&self, directory: &Path, cache: &Cache) -> io::Result<()> {
        let folder = Folder { directory, cache };
        let (saved, mode) = match self {
            // A fallback has become the saved code again. Interpreters may have loaded other code under its number.
            Self::Saved(code) if folder.has_only_as_fallback(code) => {
                (code.version, Mode::Rejected(fallback_name(code)))
            }
            Self::Saved(code) => (folder.add_saved(code)?, Mode::Saved),
            Self::OnTrial(code, fallback) => {
                let fallback = fallback
                    .as_ref()
                    .map(|old| folder.add_fallback(old, code.version));
                (folder.add_saved(code)?, Mode::OnTrial(fallback.transpose()?))
            }
            Self::Rejected(code, fallback) => {
                let fallback = folder.add_fallback(fallback, code.version)?;
                (folder.add_saved(code)?, Mode::Rejected(fallback))
            }
            Self::Delayed(saved, fallback) => match folder.add_fallback(fallback, *saved)? {
                name if name == fallback_name(fallback) => (fallback.version, Mode::Rejected(name)),
                _ => (fallback.version, Mode::Saved),
            },
        };
        folder.point(&Pointer { saved, mode })
    }

    /// Writes the code for a watchdog of the previous release, which knows no fallback.
    pub(super) fn write_shared(&self, directory: &Path, cache: &Cache) -> io::Result<()> {
        let (Self::Saved(code) | Self::OnTrial(code, _) | Self::Rejected(_, code) | Self::Delayed(_, code)) =
            self;
        let folder = Folder { directory, cache };
        folder.point(&Pointer {
            saved: folder.add_saved(code)?,
            mode: Mode::Saved,
        })
    }
}

fn fallback_name(code: &SourceResponse) -> String {
    format!("{}-fallback", code.version)
}

struct Folder<'a> {
    directory: &'a Path,
    cache: &'a Cache,
}

impl Folder<'_> {
    fn has_only_as_fallback(&self, code: &SourceResponse) -> bool {
        let name = code.version.to_string();
        self.holds(&fallback_name(code), code)
            && self.directory.join(&name).exists()
            && !self.holds(&name, code)
    }

    /// Returns the version of the code.
    fn add_saved(&self, code: &SourceResponse) -> io::Result<u64> {
        self.add(&code.version.to_string(), code).map(|()| code.version)
    }

    /// Returns the name of the folder. One that has the code already is used again, so that its interpreters keep running.
    fn add_fallback(&self, code: &SourceResponse, saved: u64) -> io::Result<String> {
        let (plain, marked) = (code.version.to_string(), fallback_name(code));
        let is_usable = || !self.directory.join(&plain).exists() || self.holds(&plain, code);
        let name = if code.version != saved && !self.holds(&marked, code) && is_usable() {
            plain
        } else {
            marked
        };
        self.add(&name, code).map(|()| name)
    }

    /// Whether the folder `name` has exactly the files of `code`. Its number is not enough, because a run's writes give a
    /// fallback the number of the saved code, and an earlier bramble may have used the same numbers.
    fn holds(&self, name: &str, code: &SourceResponse) -> bool {
        let folder = self.directory.join(name);
        let Ok(list) = wheel_list(code) else { return false };
        let has_text = |(name, text): (&String, &String)| {
            fs::read(folder.join(name)).is_ok_and(|found| found == text.as_bytes())
        };
        let inode = |path: PathBuf| fs::metadata(path).map(|found| found.ino()).ok();
        let mut data = code.data.iter();
        let count = code.source.files.len() + code.data.len() + usize::from(!list.is_empty());
        code.source.files.iter().all(has_text)
            && data.all(|(name, file)| inode(folder.join(name)) == inode(self.cache.path(file)))
            && fs::read_to_string(folder.join(packages::LIST_FILE)).unwrap_or_default() == list
            && count_files(&folder) == count
    }

    fn add(&self, name: &str, code: &SourceResponse) -> io::Result<()> {
        if self.holds(name, code) {
            return Ok(());
        }
        let (staging, folder) = (self.directory.join(".unfinished"), self.directory.join(name));
        // Remove any staging folder left by an interrupted write.
        remove_folder(&staging)?;
        create_readable_dir(&staging)?;
        for (name, text) in &code.source.files {
            write_readable(&prepare_path(&staging, name)?, text)?;
        }
        for (name, file) in &code.data {
            fs::hard_link(self.cache.path(file), prepare_path(&staging, name)?)?;
        }
        let list = wheel_list(code)?;
        if !list.is_empty() {
            write_readable(&staging.join(packages::LIST_FILE), &list)?;
        }
        remove_folder(&folder)?;
        fs::rename(staging, folder)
    }

    fn point(&self, pointer: &Pointer) -> io::Result<()> {
        if Pointer::read(self.directory).as_ref() != Some(pointer) {
            publish_file(
                &self.directory.join(pointer::FILE),
                pointer.to_string().as_bytes(),
            )?;
        }
        let mut replaced = replaced(self.directory, pointer);
        replaced.sort_by_cached_key(|folder| is_in_use(folder));
        replaced
            .iter()
            .rev()
            .skip(MAX_REPLACED)
            .try_for_each(fs::remove_dir_all)
    }
}

/// Returns the contents of [`packages::LIST_FILE`].
fn wheel_list(code: &SourceResponse) -> io::Result<String> {
    let wheels = code.packages.as_ref().map(packages::folders).transpose();
    let wheels = wheels.map_err(io::Error::other)?.unwrap_or_default();
    Ok(wheels.into_values().map(|folder| folder + "\n").collect())
}

fn count_files(path: &Path) -> usize {
    if path.is_dir() {
        entries(path).iter().map(|entry| count_files(entry)).sum()
    } else {
        usize::from(path.exists())
    }
}

/// Creates the folders for the file `name`, and returns its path.
fn prepare_path(directory: &Path, name: &str) -> io::Result<PathBuf> {
    check_data_name(name).map_err(io::Error::other)?;
    for folder in folders(name) {
        create_readable_dir(&directory.join(folder))?;
    }
    Ok(directory.join(name))
}

fn write_readable(file: &Path, text: &str) -> io::Result<()> {
    fs::write(file, text)?;
    fs::set_permissions(file, Permissions::from_mode(0o444))
}

/// Whether a replica is running the code in `folder`. A replica's watchdog signals this by locking the handler file.
fn is_in_use(folder: &Path) -> bool {
    Runtime::ALL
        .iter()
        .filter_map(|runtime| fs::File::open(folder.join(runtime.handler())).ok())
        .any(|handler| handler.try_lock().is_err())
}

/// Returns the folders in `directory` that `pointer` does not name, oldest first.
fn replaced(directory: &Path, pointer: &Pointer) -> Vec<PathBuf> {
    let name = |path: &PathBuf| {
        path.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    };
    let mut replaced = entries(directory);
    replaced.retain(|path| path.is_dir() && !pointer.names(&name(path)));
    replaced.sort_by_cached_key(|path| version_of(&name(path)));
    replaced
}

/// Frees memory by removing the replaced code in `directory` that is unused and past its grace period.
pub(in crate::files) fn remove_replaced(directory: &Path) -> io::Result<()> {
    let pointer = Pointer::read(directory).ok_or(io::ErrorKind::NotFound)?;
    let age = fs::metadata(directory.join(pointer::FILE))?.modified()?.elapsed();
    let mut replaced = replaced(directory, &pointer);
    if age.is_ok_and(|age| age < REPLACED_GRACE) {
        replaced.pop();
    }
    replaced.retain(|folder| !is_in_use(folder));
    replaced.iter().try_for_each(fs::remove_dir_all)
}
