//! Provides functions with files, which are fetched from the leader, held in memory and updated in place.
//!
//! ```text
//! start of a replica ─► fetch ─┐
//! new orders ─────────► follow ┴─► leader ─► <home>/env.openfaas-fn/…   every replica of `env` here has it mounted
//! ```
//!
//! Nothing is written to the SD card. Like containers, the files outlive the agent, but they are lost on power-off.
//!
//! [`secrets`] and [`sources`] define the two kinds of files, and `masks` keeps secrets out of errors and logs.
//! `packages` installs the wheels that source code needs, which are stored on the card.
//! `data` holds the data files beside the source code, and a [`RunFileSaver`] saves the
//! files that a console run writes.

mod data;
mod keeper;
pub(crate) mod masks;
pub(crate) mod packages;
pub mod secrets;
pub mod sources;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName, Message, NodeId,
    encoding::versioned::{Versioned, decode, encode},
    functions::{secrets::SecretBytes, source::DataFiles},
    packages::WheelsByTarget,
};
use gateway::Gateway;
use http::Request;
use tokio::{
    sync::{Mutex, watch},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use transport::{Body, Client, Peer};

use crate::engine::{EngineError, create_readable_dir, docker::write_through};
pub(crate) use data::{FETCH_TIMEOUT, download};
pub use keeper::RunFileSaver;
use packages::Installer;

/// The time limit for the leader's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay before retrying after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Returns the directory for the files of replicas on `node`. The directory is on an in-memory file system if one is
/// available.
pub(crate) fn in_memory(node: NodeId) -> PathBuf {
    let in_memory = [Path::new("/run"), Path::new("/dev/shm")];
    let usable = |base: &&Path| rustix::fs::access(*base, rustix::fs::Access::WRITE_OK).is_ok();
    let base = in_memory.into_iter().find(usable);
    let base = base.map_or_else(std::env::temp_dir, Path::to_path_buf);
    base.join(format!("bramble-{node}"))
}

/// Returns the sandboxes' directory, which is a sibling of `home`. Sandboxes mirror the function files in `home`.
pub(crate) fn sandboxes_beside(home: &Path) -> PathBuf {
    home.with_file_name("sandboxes")
}

pub(crate) fn leader(gateway: &Gateway) -> Option<Peer> {
    let routes = gateway.routes();
    let id = routes.leader?;
    Some(Peer {
        id,
        address: *routes.nodes.get(&id)?,
    })
}

/// A kind of file that functions receive.
pub(crate) trait Kind: fmt::Debug + Send + Sync + 'static {
    /// The name used in messages, such as `secrets`.
    const NAME: &'static str;
    /// Path on the leader's node-to-node port.
    const PATH: &'static str;
    /// The maximum size of a response.
    const MAX_RESPONSE_BYTES: usize;
    /// The versions of one function's files.
    type Versions: Clone + fmt::Debug + PartialEq + Send + Sync + 'static;
    /// A request for all of one function's files.
    type Request: Versioned;
    /// The leader's response.
    type Response: Versioned + Send + 'static;

    /// Builds the request for `function`.
    fn request(function: FunctionName) -> Self::Request;

    /// Returns the versions in a response.
    fn versions(response: &Self::Response) -> Self::Versions;

    /// Returns the wheels that must be installed before a response is written.
    fn wheels(_: &Self::Response) -> Option<&WheelsByTarget> {
        None
    }

    /// Returns the data files that must be fetched before a response is written.
    fn data(_: &Self::Response) -> Option<&DataFiles> {
        None
    }

    /// Returns the values in a response that must not appear in errors and logs.
    fn secrets(_: &Self::Response) -> Option<Vec<SecretBytes>> {
        None
    }

    /// Deletes cached data that the directories in `home` no longer refer to.
    fn prune(_home: &Path) {}

    /// Returns the reason to show when no controller responds.
    fn unavailable() -> Message;

    /// Returns the reason to show when the files cannot be written to `path`.
    fn unwritable(path: &Path) -> Message;

    /// Returns the reason to show if a file is missing or outdated.
    fn missing(wanted: &Self::Versions, present: &Self::Versions) -> Option<Message>;

    /// Whether `present` has files that no replica should see any more.
    fn has_surplus(wanted: &Self::Versions, present: &Self::Versions) -> bool;

    /// Writes `response` to `directory`. The directory exists and must not be replaced, because replicas have it
    /// mounted.
    fn write(directory: &Path, response: &Self::Response) -> io::Result<()>;
}

/// The file versions that each function on this node needs.
pub(crate) type Needed<K> = BTreeMap<FunctionName, <K as Kind>::Versions>;

/// The files of one kind on this node. Clones share the same state.
#[derive(Debug)]
pub(crate) struct FunctionFiles<K: Kind>(Arc<Inner<K>>);

#[derive(Debug)]
struct Inner<K: Kind> {
    home: PathBuf,
    client: Client,
    gateway: Gateway,
    installer: Installer,
    /// Held while files are fetched or removed.
    writing: Mutex<()>,
    /// The file versions that this agent has written. The map starts empty, so files written before a restart are
    /// fetched again.
    written: watch::Sender<Needed<K>>,
    /// The functions whose latest version cannot be written until wheels or data files arrive, each with the reason to
    /// show.
    delayed: watch::Sender<BTreeMap<FunctionName, Message>>,
}

impl<K: Kind> Clone for FunctionFiles<K> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<K: Kind> FunctionFiles<K> {
    pub(crate) fn new(home: PathBuf, client: Client, gateway: Gateway, installer: Installer) -> Self {
        Self(Arc::new(Inner {
            home,
            client,
            gateway,
            installer,
            writing: Mutex::default(),
            written: watch::Sender::default(),
            delayed: watch::Sender::default(),
        }))
    }

    /// Keeps the files at the wanted versions until `stop` is cancelled, and removes files that no local replica needs.
    /// Nothing is removed until the wanted versions are known, because an earlier agent's replicas have the directories
    /// mounted.
    ///
    /// `leaving` returns the functions whose replicas are still shutting down, or `None` if that is unknown. `fetched` is
    /// called after an attempt to update the files of a running function.
    pub(crate) async fn follow(
        self,
        mut wanted: watch::Receiver<Option<Needed<K>>>,
        leaving: impl Fn() -> Option<BTreeSet<FunctionName>>,
        fetched: impl Fn(),
        stop: CancellationToken,
    ) {
        let mut present = None::<Needed<K>>;
        loop {
            let mut all = self.remove_unwanted(&mut wanted, &leaving).await;
            let current = wanted.borrow().clone().unwrap_or_default();
            let mut has_changed = false;
            for (function, versions) in &current {
                // A new function does not count as a change here, because its replica is reported to the leader when it
                // starts.
                has_changed |= present
                    .as_ref()
                    .is_none_or(|all| all.get(function).is_some_and(|old| old != versions));
                // A replica that is shutting down may still need the surplus files.
                let has_surplus = |present: &K::Versions| K::has_surplus(versions, present);
                let has_too_much = self.0.written.borrow().get(function).is_some_and(has_surplus);
                let must_wait = has_too_much && leaving().is_none_or(|leaving| leaving.contains(function));
                let is_outdated = |present: &K::Versions| !must_wait && has_surplus(present);
                all &= self.fetch_if(function, versions, is_outdated).await.is_ok() && !must_wait;
            }
            if has_changed {
                fetched();
            }
            present = all.then_some(current);
            // Prune the cache only if every fetch succeeded, because a retry needs the files that have already arrived.
            if all {
                let (_guard, home) = (self.0.writing.lock().await, self.0.home.clone());
                _ = tokio::task::spawn_blocking(move || K::prune(&home)).await;
            }
            tokio::select! {
                () = stop.cancelled() => return,
                changed = wanted.changed() => if changed.is_err() { return },
                () = self.wait_before_retry(), if !all => {}
            }
        }
    }

    /// Returns a receiver of the functions whose latest files are delayed, each with the reason.
    pub(crate) fn delayed(&self) -> watch::Receiver<BTreeMap<FunctionName, Message>> {
        self.0.delayed.subscribe()
    }

    /// Returns a receiver of the versions that this agent has written.
    pub(crate) fn written(&self) -> watch::Receiver<Needed<K>> {
        self.0.written.subscribe()
    }

    /// Waits until a wheel installation finishes or the retry delay has passed.
    async fn wait_before_retry(&self) {
        _ = timeout(RETRY_DELAY, self.0.installer.finished()).await;
    }

    /// Ensures that the files of `function` are present in the `wanted` versions or later ones.
    ///
    /// # Errors
    /// Fails if they are currently unavailable.
    pub(crate) async fn fetch(
        &self,
        function: &FunctionName,
        wanted: &K::Versions,
    ) -> Result<(), EngineError> {
        self.fetch_if(function, wanted, |_| false).await
    }

    /// Like [`Self::fetch`], but also replaces files that are present if `is_outdated` says so.
    async fn fetch_if(
        &self,
        function: &FunctionName,
        wanted: &K::Versions,
        is_outdated: impl Fn(&K::Versions) -> bool,
    ) -> Result<(), EngineError> {
        let is_present = || {
            let written = self.0.written.borrow();
            written
                .get(function)
                .is_some_and(|present| K::missing(wanted, present).is_none() && !is_outdated(present))
        };
        // A function that has its files must not wait for another's download.
        if is_present() {
            return Ok(());
        }
        let _guard = self.0.writing.lock().await;
        if is_present() {
            return Ok(());
        }
        let response = timeout(RESPONSE_TIMEOUT, self.download(function)).await;
        let response = response
            .ok()
            .flatten()
            .ok_or_else(|| EngineError::Refused(K::unavailable()))?;
        let mut installed = K::wheels(&response).map_or(Ok(()), |wheels| self.0.installer.ensure(wheels));
        let files = K::data(&response).filter(|_| installed.is_ok());
        if let Some(files) = files {
            let (bulk, leader) = (self.0.installer.bulk(), leader(&self.0.gateway));
            installed = data::Cache::beside(&self.0.home)
                .fill(bulk, leader, function, files)
                .await;
        }
        self.0.delayed.send_modify(|delayed| match &installed {
            Ok(()) => _ = delayed.remove(function),
            Err(reason) => _ = delayed.insert(function.clone(), reason.clone()),
        });
        installed.map_err(EngineError::Refused)?;
        let versions = K::versions(&response);
        let directory = self.0.home.join(function.to_string());
        let sandboxes = sandboxes_beside(&self.0.home);
        let (inner, name) = (Arc::clone(&self.0), function.clone());
        let written = tokio::task::spawn_blocking(move || {
            create_function_dir(&directory)?;
            if let Some(values) = K::secrets(&response) {
                masks::add(&inner.home, inner.gateway.masks(), &name, values)?;
            }
            write_through(&sandboxes, &directory, || K::write(&directory, &response))
        });
        let written = written.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        written.map_err(|source| EngineError::Failed {
            what: K::unwritable(&self.0.home),
            source: source.into(),
        })?;
        let missing = K::missing(wanted, &versions);
        self.0
            .written
            .send_modify(|written| _ = written.insert(function.clone(), versions));
        match missing {
            Some(reason) => Err(EngineError::Refused(reason)),
            None => Ok(()),
        }
    }

    /// Requests the files of `function` from the leader.
    async fn download(&self, function: &FunctionName) -> Option<K::Response> {
        let peer = leader(&self.0.gateway)?;
        let payload = encode(&K::request(function.clone()));
        let request = Request::post(K::PATH).body(Body::from(payload)).ok()?;
        let response = self.0.client.fetch(peer, request, K::MAX_RESPONSE_BYTES).await?;
        decode(response.body()).ok()
    }

    /// Removes the files of functions that are not `wanted`, unless a replica is still shutting down and may be serving
    /// calls. Returns whether only wanted files remain.
    async fn remove_unwanted(
        &self,
        wanted: &mut watch::Receiver<Option<Needed<K>>>,
        leaving: &impl Fn() -> Option<BTreeSet<FunctionName>>,
    ) -> bool {
        // The lock is held throughout, so that nothing is fetched into a directory while it is being removed.
        let _guard = self.0.writing.lock().await;
        let wanted: BTreeSet<String> = {
            // The borrow holds back new orders, whose replicas could otherwise rely on files that are about to go.
            let latest = wanted.borrow_and_update();
            let Some(wanted) = latest.as_ref() else {
                return true;
            };
            self.0
                .written
                .send_modify(|written| written.retain(|function, _| wanted.contains_key(function)));
            self.0
                .delayed
                .send_modify(|delayed| delayed.retain(|function, _| wanted.contains_key(function)));
            wanted.keys().map(ToString::to_string).collect()
        };
        let Some(leaving) = leaving() else {
            return false;
        };
        let leaving: BTreeSet<String> = leaving.iter().map(ToString::to_string).collect();
        let home = self.0.home.clone();
        let removed = tokio::task::spawn_blocking(move || remove_all_but(&home, &wanted, &leaving)).await;
        match removed {
            Ok(Ok(is_complete)) => is_complete,
            Ok(Err(error)) => {
                warn!(%error, home = %self.0.home.display(), "failed to remove {}", K::NAME);
                false
            }
            Err(_) => false,
        }
    }
}

/// Creates a function's directory. Only the node's user can enter the parent directory, but a replica can read the
/// mounted directory whichever user it runs as.
fn create_function_dir(directory: &Path) -> io::Result<()> {
    if let Some(home) = directory.parent() {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(home)?;
    }
    create_readable_dir(directory)
}

/// Removes all directories in `home` except the `wanted` and `leaving` ones. Returns whether only wanted ones remain.
fn remove_all_but(home: &Path, wanted: &BTreeSet<String>, leaving: &BTreeSet<String>) -> io::Result<bool> {
    let entries = match fs::read_dir(home) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        entries => entries?,
    };
    let mut is_complete = true;
    for entry in entries {
        let entry = entry?;
        let is_in = |names: &BTreeSet<String>| {
            entry
                .file_name()
                .to_str()
                .is_some_and(|name| names.contains(name))
        };
        if is_in(wanted) {
            continue;
        }
        if is_in(leaving) {
            is_complete = false;
        } else {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(is_complete)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn names(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn function_directories_are_readable_inside_a_private_parent() {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().join("secrets");
        create_function_dir(&home.join("env.openfaas-fn")).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&home), 0o700);
        // The directory is readable even if the node's umask denies other users all access.
        assert_eq!(mode(&home.join("env.openfaas-fn")), 0o755);
    }

    #[test]
    fn unwanted_files_are_removed_after_the_last_replica_stops() {
        let home = tempfile::tempdir().unwrap();
        for function in ["env.openfaas-fn", "leaves.openfaas-fn", "sh.openfaas-fn"] {
            create_function_dir(&home.path().join(function)).unwrap();
        }
        let exists = |function: &str| home.path().join(function).exists();
        let wanted = names(&["sh.openfaas-fn"]);
        let leaving = names(&["leaves.openfaas-fn"]);
        assert!(!remove_all_but(home.path(), &wanted, &leaving).unwrap());
        assert!(!exists("env.openfaas-fn") && exists("leaves.openfaas-fn"));
        assert!(remove_all_but(home.path(), &wanted, &names(&[])).unwrap());
        assert!(!exists("leaves.openfaas-fn") && exists("sh.openfaas-fn"));
        assert!(remove_all_but(&home.path().join("nowhere"), &wanted, &leaving).unwrap());
    }
}
