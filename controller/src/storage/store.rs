//! Stores wheels and data files on this controller's card, each under its SHA-256.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    pin::pin,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use api::{
    Message, message,
    packages::{MAX_WHEEL_BYTES, WHEEL_SCRIPT, is_sha256, wheel_name},
    text::hex,
};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use http::StatusCode;
use parking_lot::Mutex;
use rustix::fs::{Advice, fadvise};
use serde::Deserialize;
use sha2::{Digest as _, Sha256};
use tempfile::{NamedTempFile, TempDir, TempPath};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};
use tracing::warn;

use crate::http::ApiError;

/// The space that must stay free for the log and for images.
const RESERVE: u64 = 256 << 20;

/// How long a transfer may stall before it fails.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The time limit for checking a wheel.
const CHECK_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a damaged file is not read again. The fault may have been in memory or in the reading.
const RECHECK_AFTER: Duration = Duration::from_secs(300);

/// The inode and modification time of a file, which change when it is replaced.
type Stamp = (u64, i64, i64);

fn stamp(file: &fs::Metadata) -> Stamp {
    (file.ino(), file.mtime(), file.mtime_nsec())
}

/// The folder of wheels and data files. Temporary entries have names that start with a dot.
#[derive(Clone, Debug)]
pub(super) struct Store {
    dir: Arc<Path>,
    /// Whether a file was added, removed or found to be damaged since the last check.
    changed: Arc<AtomicBool>,
    /// The files passed to `renew` since the last check. Their grace period before deletion starts again.
    renewed: Arc<Mutex<BTreeSet<String>>>,
    /// The files that failed their last check, and its time. Each stays on the card until an intact copy replaces it or
    /// nothing needs it, because it may be all that is left of a user's data.
    damaged: Arc<Mutex<BTreeMap<String, (Stamp, Instant)>>>,
}

/// The result of checking a stored file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Intact,
    /// It has the wrong contents, or the card cannot read them.
    Damaged,
    /// Opening it failed, perhaps only this time.
    Unreadable,
    Absent,
}

/// A file that is being received.
#[derive(Debug)]
pub(crate) struct Incoming {
    pub(super) path: TempPath,
    pub(super) bytes: u64,
    file: tokio::fs::File,
    hasher: Sha256,
}

impl Incoming {
    /// Appends `chunk`.
    pub(crate) async fn add(&mut self, chunk: &[u8]) -> Result<(), ApiError> {
        self.hasher.update(chunk);
        self.bytes += chunk.len() as u64;
        self.file.write_all(chunk).await.map_err(unwritable)?;
        self.file.flush().await.map_err(unwritable)
    }

    /// Appends `data` to the file. Returns `false` if the file would be larger than `limit`.
    pub(super) async fn add_all<E>(
        &mut self,
        data: impl Stream<Item = Result<Bytes, E>>,
        limit: u64,
    ) -> Result<bool, ApiError> {
        let interrupted = || {
            let reason = message!("packages.interrupted", "the transfer was interrupted; try again");
            ApiError::with_status(StatusCode::BAD_GATEWAY, reason)
        };
        let mut data = pin!(data);
        loop {
            let chunk = match timeout(IDLE_TIMEOUT, data.next()).await {
                Ok(Some(Ok(chunk))) => chunk,
                Ok(None) => return Ok(true),
                _ => return Err(interrupted()),
            };
            if self.bytes + chunk.len() as u64 > limit {
                return Ok(false);
            }
            self.add(&chunk).await?;
        }
    }

    /// Returns the SHA-256 of everything received so far.
    pub(crate) fn sha256(&self) -> String {
        hex(&self.hasher.clone().finalize())
    }
}

impl Store {
    pub(super) fn new(dir: &Path) -> Self {
        Self {
            dir: std::path::absolute(dir).unwrap_or_else(|_| dir.into()).into(),
            changed: Arc::new(AtomicBool::new(true)),
            renewed: Arc::default(),
            damaged: Arc::default(),
        }
    }

    /// Returns the path of a wheel. If `sha256` is not a valid hash, returns a path that does not exist.
    pub(super) fn path(&self, sha256: &str) -> PathBuf {
        self.dir.join(if is_sha256(sha256) { sha256 } else { "invalid" })
    }

    /// Returns whether a file is here, and not known to be damaged.
    pub(super) fn has(&self, sha256: &str) -> bool {
        self.path(sha256).is_file() && self.damaged_since(sha256).is_none()
    }

    /// Returns when the present copy of a file was last found to be damaged.
    fn damaged_since(&self, sha256: &str) -> Option<Instant> {
        let (found, at) = *self.damaged.lock().get(sha256)?;
        (stamp(&self.path(sha256).metadata().ok()?) == found).then_some(at)
    }

    /// Returns the files that are known to be damaged.
    pub(super) fn damaged(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.damaged.lock().keys().cloned());
        names.retain(|sha256| self.damaged_since(sha256).is_some());
        names
    }

    /// Returns whether a file was added, removed or found to be damaged since the last call, or since startup.
    pub(super) fn has_changed(&self) -> bool {
        self.changed.swap(false, Relaxed)
    }

    /// Postpones the deletion of an unreferenced file, because the state is about to refer to it.
    pub(super) fn renew(&self, sha256: &str) {
        self.renewed.lock().insert(sha256.to_owned());
    }

    /// Returns the files that were renewed since the last call.
    pub(super) fn take_renewed(&self) -> BTreeSet<String> {
        std::mem::take(&mut *self.renewed.lock())
    }

    /// Creates the folder, and checks that the card has room for another file.
    fn ensure_space(&self) -> Result<(), ApiError> {
        fs::create_dir_all(&self.dir).map_err(unwritable)?;
        let space = disk_space::Space::at(&self.dir).map_err(unwritable)?;
        if !space.fits(MAX_WHEEL_BYTES, RESERVE) {
            let reason = message!(
                "packages.card-full",
                "the leader's card has too little space for packages and data files; remove unused images or wheels"
            );
            return Err(ApiError::with_status(StatusCode::INSUFFICIENT_STORAGE, reason));
        }
        Ok(())
    }

    /// Creates a folder that is removed when the result is dropped.
    pub(super) fn temporary_folder(&self) -> Result<TempDir, ApiError> {
        self.ensure_space()?;
        TempDir::new_in(&self.dir).map_err(unwritable)
    }

    /// Starts to receive a file.
    pub(super) async fn begin(&self) -> Result<Incoming, ApiError> {
        self.ensure_space()?;
        let dir = Arc::clone(&self.dir);
        let created = spawn_blocking(|| NamedTempFile::new_in(dir)).await;
        let (file, path) = created
            .map_err(io::Error::from)
            .flatten()
            .map_err(unwritable)?
            .into_parts();
        Ok(Incoming {
            path,
            bytes: 0,
            file: file.into(),
            hasher: Sha256::new(),
        })
    }

    /// Stores a complete file, which is durable when this returns.
    pub(super) async fn persist(&self, incoming: Incoming) -> Result<(), ApiError> {
        self.renew(&incoming.sha256());
        let keep = async {
            incoming.file.sync_all().await?;
            tokio::fs::rename(&incoming.path, self.path(&incoming.sha256())).await?;
            self.damaged.lock().remove(&incoming.sha256());
            self.changed.store(true, Relaxed);
            tokio::fs::File::open(&*self.dir).await?.sync_all().await
        };
        keep.await.map_err(unwritable)
    }

    /// Opens a file after verifying it.
    pub(super) async fn open(&self, sha256: &str) -> Option<tokio::fs::File> {
        let is_damaged = self
            .damaged_since(sha256)
            .is_some_and(|at| at.elapsed() < RECHECK_AFTER);
        if is_damaged || self.examine(sha256, None).await != Condition::Intact {
            return None;
        }
        tokio::fs::File::open(self.path(sha256)).await.ok()
    }

    /// Compares a file with its hash, and records any damage. With a `pause` after each chunk, it reads the card itself
    /// instead of the kernel's cache, and leaves nothing in that cache.
    pub(super) async fn examine(&self, sha256: &str, pause: Option<Duration>) -> Condition {
        let mut file = match tokio::fs::File::open(self.path(sha256)).await {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Condition::Absent,
            Err(_) => return Condition::Unreadable,
        };
        let Ok(metadata) = file.metadata().await else {
            return Condition::Unreadable;
        };
        let drop_cached = |file: &tokio::fs::File| _ = fadvise(file, 0, None, Advice::DontNeed);
        if pause.is_some() {
            drop_cached(&file);
        }
        let (mut hasher, mut chunk) = (Sha256::new(), vec![0; 64 << 10]);
        while let Ok(length @ 1..) = file.read(&mut chunk).await {
            hasher.update(&chunk[..length]);
            if let Some(pause) = pause {
                sleep(pause).await;
            }
        }
        let is_intact = hex(&hasher.finalize()) == sha256;
        if pause.is_some() || !is_intact {
            drop_cached(&file);
        }
        if is_intact {
            self.damaged.lock().remove(sha256);
            return Condition::Intact;
        }
        let found = (stamp(&metadata), Instant::now());
        if self.damaged.lock().insert(sha256.to_owned(), found).is_none() {
            warn!(sha256, "a stored file is damaged; looking for an intact copy");
        }
        self.changed.store(true, Relaxed);
        Condition::Damaged
    }

    /// Returns the names of all files and folders, including temporary ones.
    pub(super) fn list(&self) -> BTreeSet<String> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect()
    }

    /// Removes entries that [`Self::list`] returned.
    pub(super) async fn remove(&self, names: Vec<String>) {
        for path in names.iter().map(|name| self.dir.join(name)) {
            if tokio::fs::remove_file(&path).await.is_err() {
                _ = tokio::fs::remove_dir_all(&path).await;
            }
        }
        self.damaged.lock().retain(|sha256, _| !names.contains(sha256));
        self.changed.store(true, Relaxed);
    }
}

pub(super) fn unwritable(error: io::Error) -> ApiError {
    let reason = message!(
        "packages.store-failed",
        "failed to store a file on the leader's card: {error}",
        error
    );
    ApiError::with_status(StatusCode::INSUFFICIENT_STORAGE, reason)
}

pub(super) fn too_large(file: &str) -> Message {
    message!(
        "packages.wheel-too-large",
        "{file} is larger than {limit} MiB; build an image for a package of this size",
        file,
        limit = MAX_WHEEL_BYTES >> 20
    )
}

pub(super) fn no_pip() -> ApiError {
    ApiError::unavailable(message!(
        "packages.no-pip",
        "packages need Python with pip 22.2 or later on the leader; flash its card with a current image, or install python3-pip"
    ))
}

/// Returns the command that runs `script` with Debian's `/usr/bin/python3`, falling back to `python3` from `PATH`.
pub(super) fn python(script: &str) -> Command {
    let debian = Some("/usr/bin/python3").filter(|path| Path::new(path).exists());
    let mut command = Command::new(debian.unwrap_or("python3"));
    command.args(["-I", "-B", "-X", "utf8", "-c", script]);
    // Clear the environment, because it may contain a proxy's password and settings for pip.
    command
        .env_clear()
        .envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// The output of `wheel.py check`.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum CheckResult {
    Unpacked(u64),
    Refused(String),
}

/// Checks that the wheel at `path` matches the file name `file` and is safe to unpack. Returns the unpacked size.
pub(super) async fn check(path: &Path, file: &str) -> Result<u64, ApiError> {
    let (name, version) = wheel_name(file).map_err(ApiError::bad_request)?;
    let mut command = python(WHEEL_SCRIPT);
    command.arg("check").arg(path).args([name.as_str(), version]);
    run_check(command, file).await
}

/// Runs the `command` that checks the wheel `file`, and interprets its output.
async fn run_check(mut command: Command, file: &str) -> Result<u64, ApiError> {
    let Ok(output) = timeout(CHECK_TIMEOUT, command.output()).await else {
        return Err(ApiError::bad_request(message!(
            "packages.wheel-check-timeout",
            "checking {file} took longer than {seconds} seconds; try again when the leader is less busy",
            file,
            seconds = CHECK_TIMEOUT.as_secs()
        )));
    };
    let reason = match serde_json::from_slice(&output.map_err(|_| no_pip())?.stdout).ok() {
        Some(CheckResult::Unpacked(bytes)) => return Ok(bytes),
        Some(CheckResult::Refused(reason)) => reason,
        None => String::new(),
    };
    Err(ApiError::bad_request(match reason.as_str() {
        "path" => message!(
            "packages.wheel-unsafe",
            "{file} was refused because it contains a link or an unsafe path",
            file
        ),
        "size" => message!(
            "packages.wheel-expands",
            "{file} was refused because it unpacks to more than 400 MiB or 20,000 files",
            file
        ),
        "name" => message!(
            "packages.wheel-misnamed",
            "{file} contains a different package or version; use the file's original name",
            file
        ),
        _ => message!(
            "packages.wheel-damaged",
            "{file} is damaged or is not a wheel; download it again",
            file
        ),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_wheel_check_is_reported_as_a_timeout() {
        let mut command = Command::new("sleep");
        command.arg("3600").kill_on_drop(true);
        let (_, reason) = run_check(command, "slow.whl").await.unwrap_err().into_parts();
        assert!(
            reason.starts_with("checking slow.whl took longer than 120 seconds"),
            "{reason}"
        );
    }

    #[tokio::test]
    async fn damaged_file_stays_on_the_card_but_counts_as_missing() {
        let folder = tempfile::tempdir().unwrap();
        let (store, sha256) = (Store::new(folder.path()), hex(&Sha256::digest("diary")));
        fs::write(store.path(&sha256), "dairy").unwrap();
        assert!(store.open(&sha256).await.is_none());
        assert_eq!(fs::read(store.path(&sha256)).unwrap(), b"dairy");
        assert!(!store.has(&sha256) && store.damaged().contains(&sha256));

        fs::write(folder.path().join("copy"), "diary").unwrap();
        fs::rename(folder.path().join("copy"), store.path(&sha256)).unwrap();
        assert!(store.has(&sha256) && store.damaged().is_empty());
        assert!(store.open(&sha256).await.is_some());
    }
}
