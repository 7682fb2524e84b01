//! Stores the files of queued requests on this controller's card, and exchanges them with other controllers.

use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    io::{self, Write as _},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use durable::replace;
use http::{Method, Request, StatusCode};
use parking_lot::Mutex;
use tokio::{task::spawn_blocking, time::timeout};
use tracing::warn;
use transport::Peer;

use super::{
    FILES_PREFIX, Queue,
    requests::{StoredRequest, from_file},
};
use crate::{
    http::NodeRequest,
    mirror::{Folder, Names},
};

/// The maximum file size, which allows for a full batch, one more request, and their headers.
const MAX_BYTES: usize = 16 << 20;

/// How long another controller may take to store or send a file.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of decoded files to cache. Calls from the same file usually run consecutively.
const MAX_CACHED_FILES: usize = 4;

/// The most recently read files, with their requests.
type Decoded = VecDeque<(String, Arc<Vec<StoredRequest>>)>;

/// The folder that stores queued requests, with a cache of decoded files.
#[derive(Clone, Debug)]
pub(super) struct Files {
    dir: PathBuf,
    decoded: Arc<Mutex<Decoded>>,
    /// Whether a file was written since the last check.
    written: Arc<AtomicBool>,
}

impl Files {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self {
            dir,
            decoded: Arc::default(),
            written: Arc::new(AtomicBool::new(true)),
        }
    }

    /// Stores a file, which is durable when this returns.
    pub(super) async fn write(&self, name: String, bytes: Bytes) -> io::Result<()> {
        let path = self.path(&name)?;
        let dir = self.dir.clone();
        let written = Arc::clone(&self.written);
        let write = move || {
            fs::create_dir_all(dir)?;
            let result = replace(&path, 0o600, |file| file.write_all(&bytes));
            written.store(true, Relaxed);
            result
        };
        spawn_blocking(write).await.map_err(io::Error::other)?
    }

    async fn read(&self, name: &str) -> io::Result<Bytes> {
        let path = self.path(name)?;
        let read = spawn_blocking(|| fs::read(path)).await;
        read.map_err(io::Error::other)?.map(Bytes::from)
    }

    /// Deletes files, ignoring any that do not exist.
    async fn remove(&self, names: Vec<String>) {
        let paths: Vec<_> = names.iter().filter_map(|name| self.path(name).ok()).collect();
        _ = spawn_blocking(move || paths.iter().for_each(|path| _ = fs::remove_file(path))).await;
    }

    /// Returns the names of all files.
    async fn list(&self) -> BTreeSet<String> {
        let dir = self.dir.clone();
        let list = move || -> io::Result<BTreeSet<String>> {
            let names = fs::read_dir(dir)?.filter_map(|file| file.ok()?.file_name().into_string().ok());
            Ok(names.filter(|name| is_name(name)).collect())
        };
        let listed = spawn_blocking(list).await;
        listed.ok().and_then(Result::ok).unwrap_or_default()
    }

    fn path(&self, name: &str) -> io::Result<PathBuf> {
        if is_name(name) {
            Ok(self.dir.join(name))
        } else {
            Err(io::ErrorKind::InvalidFilename.into())
        }
    }
}

/// Returns whether `name` is a queue file's name, which is a random hexadecimal number. An interrupted write leaves a
/// name with a leading dot.
fn is_name(name: &str) -> bool {
    let name = name.strip_prefix('.').unwrap_or(name);
    name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

impl Queue {
    /// Returns the request at `index` in a file, or `None` if no controller has the file any more.
    pub(super) async fn queued_request(&self, name: &str, index: usize) -> Option<StoredRequest> {
        let files = &self.files;
        let decoded = || files.decoded.lock();
        let found = decoded().iter().find(|(file, _)| file == name).cloned();
        let requests = match found {
            Some((_, requests)) => requests,
            None => {
                let requests = match self.local_requests(name).await {
                    Some(requests) => requests,
                    None => from_file(&self.fetch_file(name).await?).ok()?,
                };
                let requests = Arc::new(requests);
                let mut decoded = decoded();
                decoded.push_front((name.to_owned(), Arc::clone(&requests)));
                decoded.truncate(MAX_CACHED_FILES);
                requests
            }
        };
        requests.get(index).cloned()
    }

    /// Reads the requests in this controller's copy of a file. A damaged copy is removed, so that the `mirror` loop
    /// fetches it again.
    async fn local_requests(&self, name: &str) -> Option<Vec<StoredRequest>> {
        let files = &self.files;
        let requests = from_file(&files.read(name).await.ok()?).inspect_err(
            |error| warn!(%error, name, "cannot read a file of queued calls; fetching it from the other controllers"),
        );
        if matches!(&requests, Err(error) if !error.is_newer()) {
            files.remove(vec![name.to_owned()]).await;
        }
        requests.ok()
    }

    /// Gets a whole file from another controller.
    async fn fetch_file(&self, name: &str) -> Option<Bytes> {
        for peer in self.other_members() {
            let request = Request::get(format!("{FILES_PREFIX}{name}")).body(transport::Body::empty());
            let request = request.ok()?;
            if let Ok(Some(file)) = timeout(TRANSFER_TIMEOUT, self.bulk.fetch(peer, request, MAX_BYTES)).await
                && from_file(file.body()).is_ok()
            {
                return Some(file.into_body());
            }
        }
        None
    }

    /// Sends a file to another controller, and returns whether it was stored.
    pub(super) async fn send_file(&self, peer: Peer, name: &str, bytes: Bytes) -> bool {
        let request = Request::post(format!("{FILES_PREFIX}{name}")).body(transport::Body::from(bytes));
        let Ok(request) = request else { return false };
        let response = timeout(TRANSFER_TIMEOUT, self.bulk.request(peer, request)).await;
        matches!(response, Ok(Ok(response)) if response.status() == StatusCode::OK)
    }

    /// Returns the other Raft members, with their addresses.
    pub(super) fn other_members(&self) -> Vec<Peer> {
        let members = self.bramble.raft.members();
        let others = self.bramble.other_nodes(|_| true).into_iter();
        others.filter(|peer| members.has(&peer.id)).collect()
    }
}

impl Folder for Queue {
    const GRACE: Duration = Duration::from_secs(60);

    fn needed(state: &cluster::State) -> Names {
        state.queue().files().map(str::to_owned).collect()
    }

    /// While calls are queued, any of their files may turn out to be damaged and be removed.
    fn may_have_changed(&self) -> bool {
        self.files.written.swap(false, Relaxed) || self.bramble.state().queue().files().next().is_some()
    }

    async fn stored(&self) -> Names {
        self.files.list().await
    }

    async fn delete(&self, names: Vec<String>) {
        self.files.remove(names).await;
    }

    async fn obtain(&self, name: &str) -> bool {
        match self.fetch_file(name).await {
            Some(file) => self.files.write(name.to_owned(), file).await.is_ok(),
            None => false,
        }
    }
}

/// Handles another controller's request to store or download a queue file.
pub(super) async fn serve(queue: Queue, request: NodeRequest) -> Response {
    let name = request.rest.clone();
    if !queue.bramble.raft.members().has(&request.from) {
        return StatusCode::FORBIDDEN.into_response();
    }
    let files = &queue.files;
    if request.http.method() == Method::GET {
        return match files.read(&name).await {
            Ok(file) => file.into_response(),
            Err(_) => StatusCode::NOT_FOUND.into_response(),
        };
    }
    let Ok(body) = request.bytes(MAX_BYTES).await else {
        return StatusCode::PAYLOAD_TOO_LARGE.into_response();
    };
    match files.write(name, body).await {
        Ok(()) => StatusCode::OK.into_response(),
        Err(error) => {
            warn!(%error, "failed to store queued calls");
            StatusCode::INSUFFICIENT_STORAGE.into_response()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &str = "000102030405060708090a0b0c0d0e0f";

    #[tokio::test]
    async fn only_files_with_valid_names_can_be_stored() {
        let folder = tempfile::tempdir().unwrap();
        let files = Files::new(folder.path().join("queue"));
        assert!(files.list().await.is_empty());
        files
            .write(NAME.to_owned(), Bytes::from_static(b"calls"))
            .await
            .unwrap();
        assert_eq!(files.read(NAME).await.unwrap(), "calls");
        assert_eq!(files.list().await, [NAME.to_owned()].into());
        files.remove(vec![NAME.to_owned(), NAME.to_owned()]).await;
        assert!(files.list().await.is_empty());
        for name in ["../../etc/passwd", "", ".", "000102030405060708090a0b0c0d0e/f"] {
            assert!(
                files.write(name.to_owned(), Bytes::new()).await.is_err(),
                "{name}"
            );
        }
    }
}
