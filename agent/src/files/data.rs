//! Caches the data files of this node's functions in memory. Files with the same hash are stored only once.
//!
//! ```text
//! <memory>/data/<SHA-256>                   never mounted
//! <sources>/quiz.ada@5/7/questions.csv      a hard link to it, which only the replicas of `quiz` see
//! ```
//!
//! The link count shows whether a file is in use, so the cache survives a restart of the agent.

use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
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
use parking_lot::Mutex;
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};
use transport::{Body, Client, Peer};

use super::{sandboxes_beside, sources::remove_replaced, store::Target};
use crate::{engine::docker::write_through, folders::entries, migrate};

/// The memory that all data files on a node may use, in bytes. On a Pi with 1 GB, this is about half of `/run`.
const BUDGET: u64 = 96 << 20;

/// The space that must stay free for Docker and the system, which share the file system.
const RESERVE: u64 = 24 << 20;

/// The time limit for fetching one file.
pub(crate) const FETCH_TIMEOUT: Duration = Duration::from_secs(20);

/// The number of files that may be on their way into memory at once.
const MAX_DOWNLOADS: usize = 3;

/// Lets controllers read the data files in this node's memory, so that they can repair the copies on their cards.
#[derive(Clone, Debug)]
pub struct CachedData(Cache);

impl CachedData {
    /// `sources` is the directory of all functions' source code.
    pub(crate) fn beside(sources: &Path) -> Self {
        Self(Cache::beside(sources))
    }

    /// Returns the file with this hash, if it is here. The receiver must verify it.
    pub async fn read(&self, sha256: &str) -> Option<Bytes> {
        let path = is_sha256(sha256).then(|| self.0.folder.join(sha256))?;
        tokio::fs::read(path).await.ok().map(Bytes::from)
    }
}

/// The files that orders need. They are kept, and count towards the budget, even before code links to them.
type Claims = Vec<(Target, DataFiles)>;

/// The contents of the data files on this node. Clones share the same state.
#[derive(Clone, Debug)]
pub(super) struct Cache {
    folder: PathBuf,
    sources: PathBuf,
    /// Held while files are added or removed.
    claims: Arc<Mutex<Claims>>,
    downloads: Arc<Semaphore>,
}

impl Cache {
    /// Returns the data file cache that is stored next to `sources`, the directory of all functions' source code.
    pub(super) fn beside(sources: &Path) -> Self {
        Self {
            folder: sources.with_file_name("data"),
            sources: sources.to_owned(),
            claims: Arc::default(),
            downloads: Arc::new(Semaphore::new(MAX_DOWNLOADS)),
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

    /// Fetches any of these `files` that are not cached, and keeps them until `target` is superseded.
    pub(super) async fn fill(
        &self,
        bulk: &Client,
        leader: Option<Peer>,
        target: &Target,
        files: &DataFiles,
    ) -> Result<(), Message> {
        if files.is_empty() {
            return Ok(());
        }
        let (cache, owner, wanted) = (self.clone(), target.clone(), files.clone());
        let fits = spawn_blocking(move || cache.claim(&owner, &wanted, BUDGET)).await;
        if !fits.unwrap_or(false) {
            return Err(message!(
                "files.no-room",
                "this Pi has too little memory left for data files; delete large files or unused functions"
            ));
        }
        let function = &target.owner.function;
        for (name, file) in files {
            if self.path(file).exists() {
                continue;
            }
            let _turn = self.downloads.acquire().await;
            // Another function may have the same file.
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

    pub(super) fn insert(&self, file: &DataFile, contents: &[u8]) -> io::Result<()> {
        if DataFile::of(contents) != *file {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let _claims = self.claims.lock();
        // Replacing a file would detach it from its links.
        if self.path(file).exists() {
            return Ok(());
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

    /// Removes the cached files that no code links to and no order needs.
    pub(super) fn prune(&self) {
        let mut claims = self.claims.lock();
        claims.retain(|(target, _)| !target.superseded.is_cancelled());
        self.sweep(&claims);
    }

    /// Like [`Self::prune`]. Returns the size of the remaining files, and of the claimed ones that have yet to arrive.
    fn sweep(&self, claims: &Claims) -> (u64, u64) {
        let claimed = claims.iter().flat_map(|(_, files)| files.values());
        let mut missing: BTreeMap<_, _> = claimed.map(|file| (self.path(file), file.bytes)).collect();
        let mut used = 0;
        for path in entries(&self.folder) {
            let Ok(found) = fs::metadata(&path) else { continue };
            if missing.remove(&path).is_some() || found.nlink() > 1 || fs::remove_file(&path).is_err() {
                used += found.len();
            }
        }
        (used, missing.into_values().sum())
    }

    /// Claims `files` for `target` if they fit in `budget`. If necessary, first removes replaced code that is unused.
    pub(super) fn claim(&self, target: &Target, files: &DataFiles, budget: u64) -> bool {
        let mut claims = self.claims.lock();
        claims.retain(|(other, claimed)| {
            let is_repeated = other.owner == target.owner && claimed == files;
            !other.superseded.is_cancelled() && !is_repeated
        });
        claims.push((target.clone(), files.clone()));
        let fits = || {
            let (used, needed) = self.sweep(&claims);
            used + needed <= budget
                && self.create().is_ok()
                && disk_space::Space::at(&self.folder).is_ok_and(|space| space.fits(needed, RESERVE))
        };
        if files.values().all(|file| self.path(file).exists()) || fits() {
            return true;
        }
        let shared = migrate::shared_folders(&self.sources).into_values();
        for folder in entries(&self.sources).into_iter().chain(shared) {
            // A failure only means that less memory is freed.
            _ = write_through(&sandboxes_beside(&self.sources), &folder, || {
                remove_replaced(&folder)
            });
        }
        let has_room = fits();
        if !has_room {
            claims.pop();
        }
        has_room
    }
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
