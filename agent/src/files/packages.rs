//! Installs the wheels that local functions need, by fetching them from a controller and unpacking them on the card.
//!
//! ```text
//! <state>/packages/<SHA-256>-3.13/…              one wheel; every replica finds it below /home/app/packages
//! <sources>/hello.openfaas-fn@5/7/.packages      the folders that this version of the code imports from
//! ```
//!
//! A new version of the code is written only when all its wheels are installed, so the previous version runs until
//! then.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{Arc, LazyLock},
    time::Duration,
};

use api::{
    Message, message,
    packages::{MAX_WHEEL_BYTES, PythonFacts, WHEEL_SCRIPT, WHEELS_PREFIX, WheelsByTarget, is_sha256},
    text::hex,
};
use gateway::Gateway;
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::{
    io::AsyncWriteExt as _,
    sync::Notify,
    task::spawn_blocking,
    time::{Instant, timeout},
};
use tracing::warn;
use transport::{Body, Client, Peer, read_body};

use crate::{engine::create_packages_dir, folders::entries, images::builtin::kit_versions};

/// The file, in each source code version, that lists the wheel folders that the code imports from.
pub(super) const LIST_FILE: &str = ".packages";

/// The time limit for a controller to send the next part of a download.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The time limit for unpacking and compiling one wheel.
const UNPACK_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// The longest name of a wheel.
const MAX_NAME_BYTES: usize = 200;

/// The pause after a failed download.
const RETRY_DOWNLOAD: Duration = Duration::from_secs(10);

/// The delay before retrying a failed installation, unless the download failed or the card had too little space. The
/// delay is long because each attempt writes to the card.
const RETRY_UNPACK: Duration = Duration::from_secs(10 * 60);

/// How long an unused wheel is kept after a function last requested it.
const UNUSED_GRACE: Duration = Duration::from_secs(10 * 60);

/// The free space that an installation needs: the largest wheel, its contents and a reserve.
const MIN_FREE_BYTES: u64 = 768 << 20;

/// Returns the directory of unpacked wheels below the node's directory.
pub(crate) fn home(state_dir: &Path) -> PathBuf {
    let home = state_dir.join("packages");
    std::path::absolute(&home).unwrap_or(home)
}

/// Returns the command that runs `script` in the Python that replicas use.
fn python(script: &str) -> Command {
    let debian = Some("/usr/bin/python3").filter(|path| Path::new(path).exists());
    let mut command = Command::new(debian.unwrap_or("python3"));
    command
        .args(["-I", "-S", "-B", "-X", "utf8", "-c", script])
        .stdin(Stdio::null());
    command
}

/// Returns information about this node's Python, if it has one. The first call blocks while Python starts.
pub(crate) fn facts() -> Option<&'static PythonFacts> {
    static FACTS: LazyLock<Option<PythonFacts>> = LazyLock::new(|| {
        let output = python(include_str!("python_facts.py")).output().ok()?;
        Some(PythonFacts {
            kit: kit_versions(),
            ..serde_json::from_slice(&output.stdout).ok()?
        })
    });
    FACTS.as_ref()
}

/// Returns the folder of each wheel that this node needs, by its SHA-256.
pub(super) fn folders(wheels: &WheelsByTarget) -> Result<BTreeMap<&str, String>, Message> {
    let found = facts().and_then(|python| Some((python, python.wheels(wheels)?)));
    let (python, wheels) = found.ok_or_else(|| {
        message!(
            "replicas.packages-not-locked",
            "its packages are not available for this Pi's Python yet; the function's events show the reason"
        )
    })?;
    let wheels = wheels.iter().filter(|sha256| is_sha256(sha256));
    // The folder's name includes the Python version, because the compiled byte code in it depends on that version.
    Ok(wheels
        .map(|sha256| (sha256.as_str(), format!("{sha256}-{}", python.version)))
        .collect())
}

/// Returns the reason to show while wheels are being installed.
pub(super) fn installing() -> Message {
    message!("replicas.installing-packages", "installing its packages")
}

/// The state of a wheel that is not installed.
#[derive(Debug)]
enum Job {
    Running,
    Failed { reason: Message, retry_at: Instant },
}

/// Installs wheels in the background, one at a time. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct Installer(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    home: PathBuf,
    sources: PathBuf,
    bulk: Client,
    gateway: Gateway,
    started: Instant,
    state: Mutex<InstallerState>,
    install_lock: tokio::sync::Mutex<()>,
    finished: Notify,
}

/// The installer's mutable state. Both maps are keyed by the wheel's folder name.
#[derive(Debug, Default)]
struct InstallerState {
    jobs: BTreeMap<String, Job>,
    wanted_at: BTreeMap<String, Instant>,
}

impl Installer {
    /// Creates an installer for the directory `home`. `sources` is the directory of the source code.
    pub(crate) fn new(home: PathBuf, sources: PathBuf, bulk: Client, gateway: Gateway) -> Self {
        Self(Arc::new(Inner {
            home,
            sources,
            bulk,
            gateway,
            started: Instant::now(),
            state: Mutex::default(),
            install_lock: tokio::sync::Mutex::default(),
            finished: Notify::new(),
        }))
    }

    /// Returns the client for long transfers.
    pub(super) fn bulk(&self) -> &Client {
        &self.0.bulk
    }

    /// Waits until an installation finishes.
    pub(super) async fn finished(&self) {
        self.0.finished.notified().await;
    }

    /// Starts installing any missing `wheels`, without waiting for them.
    ///
    /// # Errors
    /// Returns [`installing`] while wheels are being installed, or the reason for a failure.
    pub(super) fn ensure(&self, wheels: &WheelsByTarget) -> Result<(), Message> {
        let (mut state, now) = (self.0.state.lock(), Instant::now());
        let mut result = Ok(());
        for (sha256, folder) in folders(wheels)? {
            state.wanted_at.insert(folder.clone(), now);
            if self.0.home.join(&folder).is_dir() {
                continue;
            }
            match state.jobs.get(&folder) {
                Some(Job::Failed { reason, retry_at }) if now < *retry_at => return Err(reason.clone()),
                Some(Job::Running) => {}
                _ => {
                    state.jobs.insert(folder.clone(), Job::Running);
                    tokio::spawn(self.clone().run(sha256.to_owned(), folder));
                }
            }
            result = Err(installing());
        }
        result
    }

    async fn run(self, sha256: String, folder: String) {
        let _guard = self.0.install_lock.lock().await;
        let work = self.0.home.join(".unfinished");
        let installed = self.install(&sha256, &folder, &work).await;
        _ = tokio::fs::remove_dir_all(work).await;
        let failure = match installed {
            Ok(Ok(())) => None,
            Ok(Err(reason)) => Some((reason, RETRY_DOWNLOAD)),
            Err(error) => {
                warn!(%error, sha256, "failed to install a wheel");
                let is_full = error.kind() == io::ErrorKind::QuotaExceeded;
                let reason = if is_full {
                    message!(
                        "replicas.no-room-for-packages",
                        "this Pi's card has too little space for its packages; remove unused images"
                    )
                } else {
                    message!(
                        "replicas.install-failed",
                        "failed to install its packages: {error}",
                        error
                    )
                };
                Some((reason, if is_full { IDLE_TIMEOUT } else { RETRY_UNPACK }))
            }
        };
        let mut state = self.0.state.lock();
        state.jobs.remove(&folder);
        // Expire old entries here. `make_space` removes only the entries of wheels that have a folder, so it misses
        // wheels that were never installed.
        state.wanted_at.retain(|_, at| at.elapsed() < UNUSED_GRACE);
        state
            .jobs
            .retain(|_, job| !matches!(job, Job::Failed { retry_at, .. } if *retry_at <= Instant::now()));
        state.jobs.extend(failure.map(|(reason, pause)| {
            let retry_at = Instant::now() + pause;
            (folder, Job::Failed { reason, retry_at })
        }));
        self.0.finished.notify_waiters();
    }

    /// Installs one wheel, using `work` as a temporary folder. The inner error says why no controller provides it.
    async fn install(&self, sha256: &str, folder: &str, work: &Path) -> io::Result<Result<(), Message>> {
        let (installer, path) = (self.clone(), work.to_owned());
        spawn_blocking(move || installer.make_space(&path)).await??;
        let (wheel, unpacked) = (work.join("wheel"), work.join("files"));
        if let Err(reason) = self.download(sha256, &wheel).await? {
            return Ok(Err(reason));
        }
        let mut command = tokio::process::Command::from(python(WHEEL_SCRIPT));
        command.arg("unpack").args([&wheel, &unpacked]).kill_on_drop(true);
        let output = timeout(UNPACK_TIMEOUT, command.output()).await??;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            let last = errors.lines().last().map(|line| format!("{line:.200}"));
            return Err(io::Error::other(
                last.unwrap_or_else(|| output.status.to_string()),
            ));
        }
        let destination = self.0.home.join(folder);
        spawn_blocking(move || {
            // Flush before renaming, so that a wheel folder with its final name is complete even after a power cut.
            rustix::fs::syncfs(File::open(&unpacked)?)?;
            fs::rename(unpacked, destination).map(Ok)
        })
        .await?
    }

    /// Removes the wheels that are no longer needed, checks the free space and creates an empty folder `work`.
    fn make_space(&self, work: &Path) -> io::Result<()> {
        let home = &self.0.home;
        create_packages_dir(home)?;
        _ = fs::remove_dir_all(work);
        let used = folders_in_use(&self.0.sources);
        for entry in fs::read_dir(home)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let mut state = self.0.state.lock();
            let wanted_at = state.wanted_at.get(&name).unwrap_or(&self.0.started);
            if !used.contains(&name) && wanted_at.elapsed() >= UNUSED_GRACE {
                // Rename the folder under the lock before deleting it, so that a partly deleted wheel never looks
                // installed.
                fs::rename(home.join(&name), work)?;
                state.wanted_at.remove(&name);
                drop(state);
                File::open(home)?.sync_all()?;
                fs::remove_dir_all(work)?;
            }
        }
        if !disk_space::Space::at(home)?.fits(0, MIN_FREE_BYTES) {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        fs::create_dir(work)
    }

    /// Writes a wheel to `path`. The inner error says why no controller sent a file with the right hash.
    async fn download(&self, sha256: &str, path: &Path) -> io::Result<Result<(), Message>> {
        let peers: Vec<Peer> = {
            let routes = self.0.gateway.routes();
            let others = routes.controllers.iter().filter(|id| Some(**id) != routes.leader);
            let peer = |id| {
                Some(Peer {
                    id,
                    address: *routes.nodes.get(&id)?,
                })
            };
            routes
                .leader
                .iter()
                .chain(others)
                .copied()
                .filter_map(peer)
                .collect()
        };
        let mut reason = message!(
            "replicas.wheel-unavailable",
            "its packages cannot be fetched from any controller; retrying"
        );
        for peer in peers {
            let request = Request::get(format!("{WHEELS_PREFIX}{sha256}")).body(Body::empty());
            let response = timeout(
                IDLE_TIMEOUT,
                self.0.bulk.request(peer, request.map_err(io::Error::other)?),
            )
            .await;
            let body = match response {
                Ok(Ok(response)) if response.status() == StatusCode::OK => response.into_body(),
                Ok(Ok(response)) if response.status() == StatusCode::GONE => {
                    let name = timeout(IDLE_TIMEOUT, read_body(response.into_body(), MAX_NAME_BYTES)).await;
                    if let Ok(Ok(name)) = name {
                        reason = message!(
                            "replicas.wheel-damaged",
                            "no running controller has an intact copy of its wheel {file}; if this continues, upload it again or restore it",
                            file = String::from_utf8_lossy(&name).into_owned()
                        );
                    }
                    continue;
                }
                _ => continue,
            };
            let mut body = Limited::new(body, usize::try_from(MAX_WHEEL_BYTES).unwrap_or(usize::MAX));
            let (mut file, mut hasher) = (tokio::fs::File::create(path).await?, Sha256::new());
            while let Ok(Some(Ok(frame))) = timeout(IDLE_TIMEOUT, body.frame()).await {
                let chunk = frame.into_data().unwrap_or_default();
                hasher.update(&chunk);
                file.write_all(&chunk).await?;
            }
            file.flush().await?;
            if hex(&hasher.finalize()) == sha256 {
                return Ok(Ok(()));
            }
        }
        Ok(Err(reason))
    }
}

/// Returns the folders that any version of any function in `sources` imports from.
fn folders_in_use(sources: &Path) -> BTreeSet<String> {
    let versions = entries(sources)
        .into_iter()
        .flat_map(|function| entries(&function));
    let lists: Vec<String> = versions
        .filter_map(|version| fs::read_to_string(version.join(LIST_FILE)).ok())
        .collect();
    lists
        .iter()
        .flat_map(|list| list.lines())
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_wheels_for_the_local_python_are_selected() {
        let python = facts().unwrap();
        assert!(python.version.starts_with("3.") && python.glibc > 0, "{python:?}");
        let own = "ab".repeat(32);
        let mut wheels = WheelsByTarget::from([("2.7-mips-0".to_owned(), ["cd".repeat(32)].into())]);
        assert!(
            folders(&wheels)
                .unwrap_err()
                .contains("not available for this Pi's Python")
        );
        wheels.insert(python.target(), [own.clone(), "../../etc".to_owned()].into());
        let expected = [(own.as_str(), format!("{own}-{}", python.version))];
        assert_eq!(folders(&wheels).unwrap(), expected.into());
    }
}
