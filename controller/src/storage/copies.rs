//! Gives every controller a copy of each wheel and data file, and serves wheels to nodes.

use std::{collections::BTreeSet, time::Duration};

use api::packages::{MAX_WHEEL_BYTES, WHEELS_PREFIX};
use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use cluster::nodes::NodePhase;
use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt as _;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::io::ReaderStream;
use transport::Peer;

use super::{Incoming, Storage, store::IDLE_TIMEOUT};
use crate::{
    expiry::{Deadlines, expired},
    http::{ApiError, NodeRequest},
};

/// The interval between checks of the files.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How long an unreferenced file is kept, so that retrying a failed save does not download the file again.
pub(super) const GRACE: Duration = Duration::from_secs(30 * 60);

/// The shorter grace period for the files of a pupil who has been removed.
const PUPIL_GRACE: Duration = Duration::from_secs(60);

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

    /// Opens a file, after fetching it from another controller if necessary.
    pub(crate) async fn open_file(&self, sha256: &str) -> Option<tokio::fs::File> {
        if let Some(file) = self.store.open(sha256).await {
            return Some(file);
        }
        self.obtain(sha256).await;
        self.store.open(sha256).await
    }

    fn other_controllers(&self) -> Vec<Peer> {
        self.bramble
            .other_nodes(|node| node.controller && node.phase != NodePhase::Down)
    }

    /// Fetches a wheel from another controller if it is missing here. Returns whether it is now stored locally.
    pub(super) async fn obtain(&self, sha256: &str) -> bool {
        if self.store.has(sha256) {
            return true;
        }
        for peer in self.other_controllers() {
            if self.copy_from(peer, sha256).await.is_some() {
                return true;
            }
        }
        false
    }

    async fn copy_from(&self, peer: Peer, sha256: &str) -> Option<()> {
        let request = Request::get(format!("{WHEELS_PREFIX}{sha256}"));
        let request = request.body(transport::Body::empty()).ok()?;
        let response = timeout(IDLE_TIMEOUT, self.bulk.request(peer, request))
            .await
            .ok()?
            .ok()?;
        if response.status() != StatusCode::OK {
            return None;
        }
        let mut incoming = self.store.begin().await.ok()?;
        let data = response.into_body().into_data_stream();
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

    fn listed_files(&self) -> BTreeSet<String> {
        let state = self.bramble.state();
        let data = state.data_in_use().map(|file| &file.sha256);
        state.packages().wheels.keys().chain(data).cloned().collect()
    }

    fn pupils(&self) -> BTreeSet<String> {
        let state = self.bramble.state();
        let pupils = state.lessons().keys().flat_map(|code| state.pupils(code));
        pupils.map(|(namespace, _)| namespace.to_owned()).collect()
    }

    /// Fetches the files that the state lists, and deletes all other files. Does not access the card while nothing
    /// changes.
    pub(super) async fn sync_files(&self) {
        // Start from the state stored on this card, in order to detect pupils who were removed while this controller
        // was off.
        let (mut needed, mut pupils) = (self.listed_files(), self.pupils());
        let mut unneeded = Deadlines::new();
        loop {
            sleep(CHECK_INTERVAL).await;
            if self.bramble.raft.leadership().borrow().leader.is_none() {
                // Postpone deletions, because the state may not list the latest wheels until there is a leader.
                unneeded
                    .values_mut()
                    .for_each(|due| *due = Instant::now() + GRACE);
                continue;
            }
            let earlier_pupils = std::mem::replace(&mut pupils, self.pupils());
            let (listed, renewed) = (self.listed_files(), self.store.take_renewed());
            let is_settled = listed == needed && unneeded.is_empty() && self.memory().lost.is_empty();
            if !self.store.has_changed() && is_settled {
                continue;
            }
            if !earlier_pupils.is_subset(&pupils) {
                let due = Instant::now() + PUPIL_GRACE;
                unneeded.extend(needed.difference(&listed).map(|name| (name.clone(), due)));
            }
            needed = listed;
            let stored = self.store.list();
            unneeded.retain(|name, _| !renewed.contains(name));
            let expired = expired(&mut unneeded, &stored - &needed, GRACE);
            if !expired.is_empty() {
                self.store.remove(expired).await;
            }
            let mut lost = BTreeSet::new();
            for sha256 in needed.difference(&stored) {
                if !self.obtain(sha256).await {
                    lost.insert(sha256.clone());
                }
            }
            self.memory().lost = lost;
        }
    }
}

/// Sends a file (GET), or copies it from the calling controller (POST). Nodes that are not controllers may only
/// download wheels.
pub(super) async fn serve(storage: Storage, request: NodeRequest) -> Response {
    let (from, sha256) = (request.from, request.rest);
    if request.http.method() == Method::GET {
        let is_wheel = storage.bramble.state().packages().wheels.contains_key(&sha256);
        if !is_wheel && !storage.bramble.raft.members().has(&from) {
            return StatusCode::NOT_FOUND.into_response();
        }
        return match storage.store.open(&sha256).await {
            Some(file) => streamed(file).into_response(),
            None => StatusCode::NOT_FOUND.into_response(),
        };
    }
    let address = storage.bramble.address(from);
    let Some(address) = address.filter(|_| storage.bramble.raft.members().has(&from)) else {
        return StatusCode::FORBIDDEN.into_response();
    };
    let peer = Peer { id: from, address };
    storage.store.renew(&sha256);
    if storage.store.has(&sha256) || storage.copy_from(peer, &sha256).await.is_some() {
        StatusCode::OK.into_response()
    } else {
        StatusCode::BAD_GATEWAY.into_response()
    }
}

pub(super) fn streamed(file: tokio::fs::File) -> Body {
    Body::from_stream(ReaderStream::with_capacity(file, 64 << 10))
}
