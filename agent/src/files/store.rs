//! Downloads, writes and removes the folders of one kind of file.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use api::{
    FunctionName,
    encoding::versioned::{Versioned, decode, encode},
};
use gateway::Gateway;
use http::Request;
use parking_lot::Mutex;
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};
use tokio_util::sync::CancellationToken;
use transport::{Body, Client};

use super::{leader, sandboxes_beside};
use crate::{
    engine::{create_readable_dir, docker::write_through},
    folders::{FunctionVersion, entries, remove_folder},
    migrate,
};

/// The time limit for the leader's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of responses that may be on their way into memory at once.
const MAX_REQUESTS: usize = 4;

/// The folder of one version of a function, for as long as the order for its files stays the same.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(super) owner: FunctionVersion,
    /// The folder that must get the same files for containers of the previous release, if any.
    pub(super) shared: Option<PathBuf>,
    /// Cancelled when the order changes or is withdrawn.
    pub(super) superseded: CancellationToken,
}

/// The directory of one kind of file. Clones share the same state.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(super) home: PathBuf,
    pub(super) gateway: Gateway,
    client: Client,
    requests: Arc<Semaphore>,
    /// Held while folders are written or removed.
    writing: Arc<Mutex<()>>,
}

impl Store {
    pub(crate) fn new(home: PathBuf, client: Client, gateway: Gateway) -> Self {
        Self {
            home,
            gateway,
            client,
            requests: Arc::new(Semaphore::new(MAX_REQUESTS)),
            writing: Arc::default(),
        }
    }

    /// Sends `request` to `path` on the leader's node-to-node port.
    pub(super) async fn download<R: Versioned>(
        &self,
        path: &str,
        request: &(impl Versioned + Sync),
        max_bytes: usize,
    ) -> Option<R> {
        let _turn = self.requests.acquire().await;
        let peer = leader(&self.gateway)?;
        let request = Request::post(path).body(Body::from(encode(request))).ok()?;
        let response = timeout(RESPONSE_TIMEOUT, self.client.fetch(peer, request, max_bytes)).await;
        decode(response.ok()??.body()).ok()
    }

    /// Calls `write` with each folder of `target`, and updates the sandboxes that mirror it. The second argument says
    /// whether the folder is the shared one. A folder must not be replaced, because replicas have it mounted.
    pub(super) async fn write(
        &self,
        target: &Target,
        write: impl Fn(&Path, bool) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let (store, target) = (self.clone(), target.clone());
        let written = spawn_blocking(move || {
            let _guard = store.writing.lock();
            if target.superseded.is_cancelled() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let (folder, sandboxes) = (target.owner.folder(&store.home), sandboxes_beside(&store.home));
            create_mounted_dir(&folder)?;
            write_through(&sandboxes, &folder, || write(&folder, false))?;
            match &target.shared {
                Some(shared) => write_through(&sandboxes, shared, || write(shared, true)),
                None => Ok(()),
            }
        });
        written.await?
    }

    /// Removes the folders of all other versions than the `kept` ones. This blocks.
    pub(super) fn keep_only(&self, kept: &BTreeSet<FunctionVersion>) -> io::Result<()> {
        let _guard = self.writing.lock();
        remove_all_but(&self.home, kept)
    }
}

/// Creates a folder for replicas. Only the node's user can enter the parent directory, but a replica can read the
/// mounted folder whichever user it runs as.
fn create_mounted_dir(folder: &Path) -> io::Result<()> {
    if let Some(home) = folder.parent() {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(home)?;
    }
    create_readable_dir(folder)
}

fn remove_all_but(home: &Path, kept: &BTreeSet<FunctionVersion>) -> io::Result<()> {
    for folder in entries(home) {
        if FunctionVersion::of_folder(&folder).is_none_or(|owner| !kept.contains(&owner)) {
            remove_folder(&folder)?;
        }
    }
    let functions: BTreeSet<&FunctionName> = kept.iter().map(|kept| &kept.function).collect();
    for (function, folder) in migrate::shared_folders(home) {
        if !functions.contains(&function) {
            remove_folder(&folder)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn function_directories_are_readable_inside_a_private_parent() {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().join("secrets");
        create_mounted_dir(&home.join("env.openfaas-fn@1")).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&home), 0o700);
        // The directory is readable even if the node's umask denies other users all access.
        assert_eq!(mode(&home.join("env.openfaas-fn@1")), 0o755);
    }

    #[test]
    fn folders_are_removed_with_their_version_and_shared_ones_with_their_function() {
        let memory = tempfile::tempdir().unwrap();
        let folders = [
            "secrets-by-version/env.ada@1",
            "secrets-by-version/env.ada@2",
            "secrets/env.ada",
            "secrets/gone.ada",
        ]
        .map(|name| memory.path().join(name));
        for folder in &folders {
            create_mounted_dir(folder).unwrap();
        }
        let kept = BTreeSet::from_iter(FunctionVersion::of_folder(&folders[1]));
        remove_all_but(&memory.path().join("secrets-by-version"), &kept).unwrap();
        assert_eq!(folders.map(|folder| folder.exists()), [false, true, true, false]);
        remove_all_but(&memory.path().join("nowhere"), &kept).unwrap();
    }
}
