//! Caches the data files of this node's functions in memory. Files with the same hash are stored only once.
//!
//! ```text
//! <memory>/data/<SHA-256>                          never mounted
//! <memory>/sources/quiz.ada/7/questions.csv        a hard link to it, which only the replicas of `quiz` see
//! ```
//!
//! The link count shows whether a file is in use, so the cache needs no records and survives a restart of the agent.

use std::{
    fs::{self, Permissions},
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    FunctionName, Message,
    functions::source::{DATA_PREFIX, DataFile, DataFiles, MAX_DATA_BYTES},
    message,
    packages::is_sha256,
};
use bytes::Bytes;
use durable::replace;
use http::Request;
use tokio::{task::spawn_blocking, time::timeout};
use transport::{Body, Client, Peer};

use super::{sandboxes_beside, sources::is_in_use};
use crate::{engine::docker::write_through, folders::entries};

/// The memory that all data files on a node may use, in bytes. On a Pi with 1 GB, this is about half of `/run`.
const BUDGET: u64 = 96 << 20;

/// The space that must stay free for Docker and the system, which share the file system.
const RESERVE: u64 = 24 << 20;

/// The time limit for fetching one file.
pub(crate) const FETCH_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a function's previous version is kept even if unused, because a job on another node may still send items to
/// that version.
const REPLACED_GRACE: Duration = Duration::from_secs(120);

/// The contents of the data files on this node.
#[derive(Clone, Debug)]
pub(super) struct Cache {
    folder: PathBuf,
    sources: PathBuf,
}

impl Cache {
    /// Returns the data file cache that is stored next to `sources`, the directory of all functions' source code.
    pub(super) fn beside(sources: &Path) -> Self {
        Self {
            folder: sources.with_file_name("data"),
            sources: sources.to_owned(),
        }
    }

    /// Returns the path of `file`. An invalid hash gives a path that does not exist.
    pub(super) fn path(&self, file: &DataFile) -> PathBuf {
        self.folder.join(if is_sha256(&file.sha256) {
            file.sha256.as_str()
        } else {
            "invalid"
        })
    }

    /// Fetches any of the function's `files` that are not cached.
    pub(super) async fn fill(
        &self,
        bulk: &Client,
        leader: Option<Peer>,
        function: &FunctionName,
        files: &DataFiles,
    ) -> Result<(), Message> {
        if self.missing_bytes(files) > 0 {
            let (cache, wanted) = (self.clone(), files.clone());
            if !spawn_blocking(move || cache.make_space(&wanted, BUDGET))
                .await
                .unwrap_or(false)
            {
                return Err(message!(
                    "files.no-room",
                    "this Pi has too little memory left for data files; delete large files or unused functions"
                ));
            }
        }
        for (name, file) in files {
            if self.path(file).exists() {
                continue;
            }
            let contents = timeout(FETCH_TIMEOUT, download(bulk, leader, function, file))
                .await
                .ok()
                .flatten();
            let (cache, file) = (self.clone(), file.clone());
            let stored = spawn_blocking(move || cache.insert(&file, &contents?).ok()).await;
            stored.ok().flatten().ok_or_else(|| {
                message!(
                    "files.unavailable",
                    "its file {name} cannot be fetched from the controllers; if this continues, delete the file or upload it again",
                    name = name.as_str()
                )
            })?;
        }
        Ok(())
    }

    fn insert(&self, file: &DataFile, contents: &[u8]) -> io::Result<()> {
        if DataFile::of(contents) != *file {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.create()?;
        replace(&self.path(file), 0o444, |output| {
            output.write_all(contents)?;
            output.set_permissions(Permissions::from_mode(0o444))
        })
    }

    fn create(&self) -> io::Result<()> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.folder)
    }

    fn missing_bytes(&self, files: &DataFiles) -> u64 {
        files
            .values()
            .filter(|file| !self.path(file).exists())
            .map(|file| file.bytes)
            .sum()
    }

    /// Removes the cached files that no source code version links to, unless they are `wanted`. Returns the total size
    /// of the remaining files.
    pub(super) fn sweep(&self, wanted: &DataFiles) -> u64 {
        let mut used = 0;
        for path in entries(&self.folder) {
            let Ok(found) = fs::metadata(&path) else { continue };
            let is_needed = found.nlink() > 1 || wanted.values().any(|file| self.path(file) == path);
            if is_needed || fs::remove_file(&path).is_err() {
                used += found.len();
            }
        }
        used
    }

    /// Returns whether the `wanted` files fit in `budget`. If necessary, first removes replaced versions that are
    /// unused and past their grace period.
    fn make_space(&self, wanted: &DataFiles, budget: u64) -> bool {
        let needed = self.missing_bytes(wanted);
        let fits = || {
            self.sweep(wanted) + needed <= budget
                && self.create().is_ok()
                && disk_space::Space::at(&self.folder).is_ok_and(|space| space.fits(needed, RESERVE))
        };
        if fits() {
            return true;
        }
        for function in entries(&self.sources) {
            // A failure only means that less memory is freed.
            _ = write_through(&sandboxes_beside(&self.sources), &function, || {
                remove_replaced(&function)
            });
        }
        fits()
    }
}

fn remove_replaced(function: &Path) -> io::Result<()> {
    let pointer = function.join("current");
    let is_recent = fs::metadata(&pointer)?
        .modified()?
        .elapsed()
        .is_ok_and(|age| age < REPLACED_GRACE);
    let current = function.join(fs::read_to_string(pointer)?);
    let mut replaced = entries(function);
    replaced.retain(|path| path.is_dir() && *path != current);
    replaced.sort_by_key(|path| path.file_name()?.to_str()?.parse::<u64>().ok());
    if is_recent {
        replaced.pop();
    }
    replaced
        .iter()
        .filter(|path| !is_in_use(path))
        .try_for_each(fs::remove_dir_all)
}

pub(crate) async fn download(
    bulk: &Client,
    leader: Option<Peer>,
    function: &FunctionName,
    file: &DataFile,
) -> Option<Bytes> {
    let request = Request::get(format!("{DATA_PREFIX}{function}/{}", file.sha256));
    let request = request.body(Body::empty()).ok()?;
    Some(bulk.fetch(leader?, request, MAX_DATA_BYTES).await?.into_body())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use api::functions::source::{Runtime, Source, SourceResponse};

    use super::*;
    use crate::files::{Kind as _, sources::SourceFiles};

    #[test]
    fn data_files_in_use_or_recently_replaced_are_not_evicted() {
        let memory = tempfile::tempdir().unwrap();
        let cache = Cache::beside(&memory.path().join("sources"));
        let quiz = cache.sources.join("quiz.ada");
        fs::create_dir_all(&quiz).unwrap();
        let files = |contents: &[u8]| DataFiles::from([("my data/größe".to_owned(), DataFile::of(contents))]);
        for (version, contents) in [(0, b"old"), (1, b"one"), (2, b"two")] {
            cache.insert(&DataFile::of(contents), contents).unwrap();
            let source = Source {
                runtime: Runtime::Python,
                files: [("handler.py".to_owned(), String::new())].into(),
            };
            let response = SourceResponse {
                version,
                source,
                packages: None,
                data: files(contents),
                fallback: None,
                is_rejected: false,
            };
            SourceFiles::write(&quiz, &response).unwrap();
        }
        assert!(cache.insert(&DataFile::of(b"new"), b"bad").is_err());
        assert!(!cache.make_space(&files(b"new"), 6));
        assert!(!quiz.join("0").exists());
        assert_eq!(fs::read(quiz.join("1/my data/größe")).unwrap(), b"one");

        let pointer = fs::File::open(quiz.join("current")).unwrap();
        pointer
            .set_modified(SystemTime::now() - 2 * REPLACED_GRACE)
            .unwrap();
        let handler = fs::File::open(quiz.join("1/handler.py")).unwrap();
        handler.lock_shared().unwrap();
        assert!(!cache.make_space(&files(b"new"), 6));
        handler.unlock().unwrap();
        assert!(cache.make_space(&files(b"new"), 6));
        assert!(!cache.make_space(&files(b"new"), 5));
        assert_eq!(fs::read(quiz.join("2/my data/größe")).unwrap(), b"two");

        fs::remove_dir_all(quiz).unwrap();
        assert_eq!(cache.sweep(&DataFiles::new()), 0);
    }
}
