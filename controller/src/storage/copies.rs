//! Gives every controller a copy of each wheel and data file, and serves wheels to nodes.

use std::{collections::BTreeSet, io, time::Duration};

use api::{
    functions::source::CACHED_DATA_PREFIX,
    packages::{MAX_WHEEL_BYTES, WHEELS_PREFIX},
};
use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use cluster::nodes::NodePhase;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, future::join_all, stream::FuturesUnordered};
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use tokio::{io::AsyncRead, time::timeout};
use tokio_util::io::{ReaderStream, StreamReader};
use transport::Peer;

use super::{Incoming, Storage, store::IDLE_TIMEOUT};
use crate::{
    http::{ApiError, NodeRequest},
    mirror::{Folder, Names},
};

/// How long an unreferenced file is kept, so that retrying a failed save does not download the file again.
pub(super) const GRACE: Duration = Duration::from_secs(30 * 60);

/// How long a change waits for the other controllers to copy its wheels.
const COPY_TIMEOUT: Duration = Duration::from_secs(60);

impl Storage {
    /// Starts to receive a file from a backup.
    pub(crate) async fn begin_file(&self) -> Result<Incoming, ApiError> {
        self.store.begin().await
    }

    /// Stores a file on all controllers.
    pub(crate) async fn store_file(&self, incoming: Incoming) -> Result<(), ApiError> {
        let sha256 = incoming.sha256();
        self.store.persist(incoming).await?;
        self.replicate(&[sha256].into()).await;
        Ok(())
    }

    /// Returns whether this controller has a copy of a file that is not known to be damaged.
    pub(crate) fn has_file(&self, sha256: &str) -> bool {
        self.store.has(sha256)
    }

    /// Opens a file, after fetching it from another Pi if necessary.
    pub(crate) async fn open_file(&self, sha256: &str) -> Option<tokio::fs::File> {
        if let Some(file) = self.store.open(sha256).await {
            return Some(file);
        }
        self.fetch(sha256).await;
        self.store.open(sha256).await
    }

    /// Reads an intact copy of a file from any Pi. That of a controller works even if this card is full or read-only.
    pub(crate) async fn read_file(&self, sha256: &str) -> Option<Box<dyn AsyncRead + Send + Unpin>> {
        if let Some(file) = self.store.open(sha256).await {
            return Some(Box::new(file));
        }
        for peer in self.other_controllers() {
            if let Some(data) = self.request_from(peer, WHEELS_PREFIX, sha256).await {
                return Some(Box::new(StreamReader::new(Box::pin(data))));
            }
        }
        self.fetch_from_hosts(sha256).await;
        Some(Box::new(self.store.open(sha256).await?))
    }

    /// Copies a file from the first Pi that has it intact, in place of any copy here.
    pub(super) async fn fetch(&self, sha256: &str) -> bool {
        for peer in self.other_controllers() {
            if self.copy_from(peer, WHEELS_PREFIX, sha256).await.is_some() {
                return true;
            }
        }
        self.fetch_from_hosts(sha256).await
    }

    /// Copies a data file from the memory of a node that runs its function. That may be this node.
    async fn fetch_from_hosts(&self, sha256: &str) -> bool {
        let hosts: BTreeSet<_> = {
            let state = self.bramble.state();
            let uses = state.data_files().filter(|(_, _, file)| file.sha256 == sha256);
            let replicas = uses.flat_map(|(name, _, _)| state.replicas_of(name));
            replicas
                .map(|(_, replica)| replica.node)
                .filter(|node| state.is_up(*node))
                .collect()
        };
        for id in hosts {
            if let Some(address) = self.bramble.address(id)
                && self
                    .copy_from(Peer { id, address }, CACHED_DATA_PREFIX, sha256)
                    .await
                    .is_some()
            {
                return true;
            }
        }
        false
    }

    fn other_controllers(&self) -> Vec<Peer> {
        self.bramble
            .other_nodes(|node| node.controller && node.phase != NodePhase::Down)
    }

    /// Requests a file below the path `prefix`. A controller checks its copy before it responds.
    async fn request_from(
        &self,
        peer: Peer,
        prefix: &str,
        sha256: &str,
    ) -> Option<impl Stream<Item = io::Result<Bytes>> + use<>> {
        let request = Request::get(format!("{prefix}{sha256}"));
        let request = request.body(transport::Body::empty()).ok()?;
        let response = timeout(IDLE_TIMEOUT, self.bulk.request(peer, request))
            .await
            .ok()?
            .ok()?;
        let is_found = response.status() == StatusCode::OK;
        is_found.then(|| response.into_body().into_data_stream().map_err(io::Error::other))
    }

    async fn copy_from(&self, peer: Peer, prefix: &str, sha256: &str) -> Option<()> {
        let data = self.request_from(peer, prefix, sha256).await?;
        let mut incoming = self.store.begin().await.ok()?;
        incoming.add_all(data, MAX_WHEEL_BYTES).await.ok()?;
        if incoming.sha256() != sha256 {
            return None;
        }
        self.store.persist(incoming).await.ok()
    }

    /// Asks the other controllers to copy these wheels now, so that the wheels survive the loss of this controller. A
    /// controller that fails to copy them catches up later.
    pub(super) async fn replicate(&self, wheels: &BTreeSet<String>) {
        let copies = self
            .other_controllers()
            .into_iter()
            .map(|peer| self.clone().copy_to(peer, wheels.clone()));
        _ = timeout(COPY_TIMEOUT, join_all(copies)).await;
    }

    /// Like [`Self::replicate`], but waits only for the first copy. Returns `false` if all other controllers failed.
    pub(super) async fn replicate_to_any(&self, files: &BTreeSet<String>) -> bool {
        let copy = |peer| tokio::spawn(timeout(COPY_TIMEOUT, self.clone().copy_to(peer, files.clone())));
        let mut copies: FuturesUnordered<_> = self.other_controllers().into_iter().map(copy).collect();
        let is_alone = copies.is_empty();
        while let Some(copied) = copies.next().await {
            if matches!(copied, Ok(Ok(Some(())))) {
                return true;
            }
        }
        is_alone
    }

    async fn copy_to(self, peer: Peer, files: BTreeSet<String>) -> Option<()> {
        for sha256 in files {
            let request = Request::post(format!("{WHEELS_PREFIX}{sha256}"));
            let request = request.body(transport::Body::empty()).ok()?;
            if self.bulk.request(peer, request).await.ok()?.status() != StatusCode::OK {
                return None;
            }
        }
        Some(())
    }
}

impl Folder for Storage {
    const GRACE: Duration = GRACE;

    fn needed(state: &cluster::State) -> Names {
        let data = state.data_in_use().map(|file| &file.sha256);
        state.packages().wheels.keys().chain(data).cloned().collect()
    }

    fn may_have_changed(&self) -> bool {
        self.store.has_changed()
    }

    fn take_renewed(&self) -> Names {
        self.store.take_renewed()
    }

    async fn stored(&self) -> Names {
        self.store.list()
    }

    fn damaged(&self) -> Names {
        self.store.damaged()
    }

    async fn delete(&self, names: Vec<String>) {
        self.store.remove(names).await;
    }

    async fn obtain(&self, sha256: &str) -> bool {
        self.store.has(sha256) || self.open_file(sha256).await.is_some()
    }

    fn report_lost(&self, names: &Names) {
        self.bramble.memory().lost_files.clone_from(names);
    }
}

/// Sends a file (GET), or copies it from the calling controller (POST). Nodes that are not controllers may only
/// download wheels. If a wheel is not here intact, the response is 410 with its name.
pub(super) async fn serve(storage: Storage, request: NodeRequest) -> Response {
    let (from, sha256) = (request.from, request.rest);
    if request.http.method() == Method::GET {
        let wheel = storage.bramble.state().packages().wheels.get(&sha256).cloned();
        if wheel.is_none() && !storage.bramble.raft.members().has(&from) {
            return StatusCode::NOT_FOUND.into_response();
        }
        return match (storage.store.open(&sha256).await, wheel) {
            (Some(file), _) => streamed(file).into_response(),
            (None, Some(wheel)) => (StatusCode::GONE, wheel.file.clone()).into_response(),
            (None, None) => StatusCode::NOT_FOUND.into_response(),
        };
    }
    let address = storage.bramble.address(from);
    let Some(address) = address.filter(|_| storage.bramble.raft.members().has(&from)) else {
        return StatusCode::FORBIDDEN.into_response();
    };
    let peer = Peer { id: from, address };
    storage.store.renew(&sha256);
    // A copy that is already here may have been damaged unnoticed.
    if storage.store.open(&sha256).await.is_some()
        || storage.copy_from(peer, WHEELS_PREFIX, &sha256).await.is_some()
    {
        StatusCode::OK.into_response()
    } else {
        StatusCode::BAD_GATEWAY.into_response()
    }
}

pub(super) fn streamed(file: tokio::fs::File) -> Body {
    Body::from_stream(ReaderStream::with_capacity(file, 64 << 10))
}
