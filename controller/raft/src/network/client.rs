//! Sends openraft's RPCs to other controllers through [`Peers`].
//!
//! An RPC always returns an error if the peer is unreachable or too slow, or if its response cannot be decoded. An
//! unreachable peer must never appear to have granted a pre-vote.

use std::{future::Future, io, pin::Pin, sync::Arc, time::Duration};

use api::{
    NodeId,
    encoding::versioned::{self, Versioned},
};
use bytes::Bytes;
use openraft::{
    LogIdOptionExt as _, OptionalSend, RaftNetworkFactory, RaftNetworkV2, StorageError,
    alias::{SnapshotOf, VoteOf},
    error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft,
    type_config::TypeConfigExt as _,
};
use tokio::time::timeout;

use super::{
    chunks::{ChunkSender, Transfers},
    messages::{
        AppendOutcome, AppendRequest, ChunkHeader, ChunkResponse, Content, SnapshotOutcome, SnapshotRequest,
        TransferOutcome, TransferRequest, VoteOutcome, VoteRequest, call,
    },
};
use crate::{
    election::Elections,
    log::StoreError,
    machine::{SnapshotData, Snapshots, Source, StoredSnapshot},
    types::{Enveloped, Machine, Member, Types},
};

/// The time limit for a peer to store a few entries. It is long, because an SD card can stall for seconds and a retry
/// would write the same entries again. Dead peers are detected by heartbeats instead.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);

/// The lowest network or SD card throughput that is assumed when computing time limits.
const MIN_BYTES_PER_SECOND: u64 = 64 << 10;

/// The largest RPC body that versions before 0.7 accept, in bytes.
const OLD_MAX_CALL_BYTES: u64 = 64 << 20;

/// Returns the time limit for sending `bytes` to a peer and storing them there.
pub(super) fn timeout_for(bytes: u64) -> Duration {
    APPEND_TIMEOUT + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND)
}

/// A future that trait objects can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Makes calls between controllers, over the transport's mutual-TLS client or a simulated network.
pub trait Peers: Send + Sync + 'static {
    /// Sends the RPC named `rpc` (see [`call`]) to node `to`, and returns the response from that node's
    /// [`RaftHandle::handle`](crate::RaftHandle::handle). The caller applies the timeout.
    ///
    /// An error means that no response arrived. [`io::ErrorKind::NotConnected`] and
    /// [`io::ErrorKind::ConnectionRefused`] both mean that the node certainly did not receive the request.
    /// `ConnectionRefused` additionally means that nothing is listening on the node's port.
    fn call<'a>(&'a self, to: NodeId, rpc: &'static str, body: Bytes) -> BoxFuture<'a, io::Result<Bytes>>;
}

/// A client for sending RPCs to one other controller.
pub(crate) struct Peer {
    peers: Arc<dyn Peers>,
    to: NodeId,
}

impl Peer {
    pub(crate) fn new(peers: Arc<dyn Peers>, to: NodeId) -> Self {
        Self { peers, to }
    }

    pub(super) fn id(&self) -> NodeId {
        self.to
    }

    /// Returns whether the peer's machine refuses the connection within `time_limit`.
    pub(crate) async fn refuses_connection(&self, time_limit: Duration) -> bool {
        let response = timeout(time_limit, self.peers.call(self.to, call::PING, Bytes::new())).await;
        matches!(response, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Makes a call, waits up to `time_limit`, and decodes the response.
    pub(crate) async fn request<Q: Versioned, A: Versioned>(
        &self,
        rpc: &'static str,
        request: &Q,
        time_limit: Duration,
    ) -> Result<A, RequestError> {
        self.send(rpc, versioned::encode(request).into(), time_limit)
            .await
    }

    /// Like [`Self::request`], but with a body that is already encoded.
    pub(super) async fn send<A: Versioned>(
        &self,
        rpc: &'static str,
        body: Bytes,
        time_limit: Duration,
    ) -> Result<A, RequestError> {
        let response = timeout(time_limit, self.peers.call(self.to, rpc, body)).await;
        let response = response.map_err(|_| RequestError::TimedOut {
            peer: self.to,
            patience: time_limit,
        })?;
        let response = response.map_err(|source| RequestError::Unreachable {
            peer: self.to,
            source,
        })?;
        versioned::decode(&response).map_err(|source| RequestError::Unreadable {
            peer: self.to,
            source,
        })
    }
}

/// Why a peer gave no usable response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The peer was unreachable or refused the call.
    #[error("controller {peer} cannot be reached")]
    Unreachable {
        peer: NodeId,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The peer did not respond in time.
    #[error("controller {peer} did not respond within {patience:?}")]
    TimedOut {
        peer: NodeId,
        /// The time limit.
        patience: Duration,
    },
    /// The response is corrupt or from another version.
    #[error("failed to read the response from controller {peer}")]
    Unreadable {
        peer: NodeId,
        /// The cause.
        #[source]
        source: versioned::DecodeError,
    },
}

impl<M: Machine> From<RequestError> for RPCError<Types<M>> {
    fn from(error: RequestError) -> Self {
        match error {
            // openraft backs off before it retries an unreachable peer.
            RequestError::Unreachable { .. } => Self::Unreachable(Unreachable::new(&error)),
            RequestError::TimedOut { .. } | RequestError::Unreadable { .. } => {
                Self::Network(NetworkError::new(&error))
            }
        }
    }
}

impl RequestError {
    /// Returns whether the RPC failed because the peer's version does not support it. Released versions report this
    /// only in their error text.
    fn is_unknown_call(&self) -> bool {
        matches!(self, Self::Unreachable { source, .. } if source.to_string().contains("knows no call"))
    }

    /// Whether the peer certainly did not receive the request. If so, a retry cannot cause it to be handled twice.
    pub(crate) fn was_not_delivered(&self) -> bool {
        matches!(self, Self::Unreachable { source, .. } if
            matches!(source.kind(), io::ErrorKind::NotConnected | io::ErrorKind::ConnectionRefused))
    }
}

/// Creates a [`Peer`] for every member that openraft calls.
pub(crate) struct Network<M: Machine> {
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) elections: Arc<Elections<M>>,
    pub(crate) transfers: Arc<Transfers>,
}

impl<M: Machine> RaftNetworkFactory<Types<M>> for Network<M> {
    type Network = PeerNetwork<M>;

    async fn new_client(&mut self, target: NodeId, _: &Member) -> Self::Network {
        PeerNetwork {
            peer: Peer::new(Arc::clone(&self.peers), target),
            chunks: ChunkSender::new(Arc::clone(&self.transfers)),
            elections: Arc::clone(&self.elections),
        }
    }
}

/// Sends openraft's RPCs to one peer.
pub(crate) struct PeerNetwork<M: Machine> {
    peer: Peer,
    chunks: ChunkSender,
    elections: Arc<Elections<M>>,
}

impl<M: Machine> PeerNetwork<M> {
    async fn request_vote(
        &self,
        call: &'static str,
        rpc: raft::VoteRequest<Types<M>>,
        option: &RPCOption,
    ) -> Result<raft::VoteResponse<Types<M>>, RPCError<Types<M>>> {
        let request = VoteRequest::<M>(rpc);
        let response: VoteOutcome<M> = self.peer.request(call, &request, option.hard_ttl()).await?;
        Ok(response.0)
    }

    /// Sends an encoded append request in chunks. Returns `None` if the peer's version does not support chunks.
    async fn append_in_chunks(
        &mut self,
        vote: VoteOf<Types<M>>,
        body: &[u8],
    ) -> Result<Option<raft::AppendEntriesResponse<Types<M>>>, RPCError<Types<M>>> {
        let checksum = crc32fast::hash(body);
        let mut header = ChunkHeader::<M> {
            vote,
            content: Content::Append { checksum },
            total: body.len() as u64,
            offset: 0,
        };
        loop {
            let offset = usize::try_from(header.offset).expect("within the body");
            let chunk = &body[offset..][..self.chunks.length(&header)];
            match self.chunks.send(&self.peer, &mut header, chunk).await {
                Ok(None) => {}
                Ok(Some(ChunkResponse::Appended(response))) => return Ok(Some(response)),
                Ok(Some(_)) => return Err(retry("the peer did not take the entries").into()),
                Err(error) if error.is_unknown_call() => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Sends the snapshot that ends just before entry `next_index`, and returns the peer's vote. `total` is the
    /// snapshot file's size in bytes.
    async fn send_snapshot(
        &mut self,
        vote: VoteOf<Types<M>>,
        store: Arc<Snapshots<M>>,
        next_index: u64,
        total: u64,
    ) -> Result<VoteOf<Types<M>>, StreamingError<Types<M>>> {
        let mut header = ChunkHeader::<M> {
            vote,
            content: Content::Snapshot { next_index },
            total,
            offset: 0,
        };
        loop {
            let (offset, length) = (header.offset, self.chunks.length(&header));
            let chunk = store.on_disk(move |store| store.chunk(next_index, offset, length));
            let chunk = chunk.await.map_err(unreadable)?.ok_or_else(|| retry(REPLACED))?;
            match self.chunks.send(&self.peer, &mut header, &chunk).await {
                Ok(None) => store.mark_sending(),
                Ok(Some(ChunkResponse::Installed { vote })) => return Ok(vote),
                Ok(Some(_)) => {
                    // Check the local snapshot file. If it is the source of the damage, this controller must stop and
                    // get a new snapshot.
                    let verified = store.on_disk(move |store| store.verify(next_index));
                    verified.await.map_err(unreadable)?;
                    return Err(retry("the snapshot arrived damaged").into());
                }
                Err(error) if error.is_unknown_call() => break,
                Err(error) => return Err(RPCError::from(error).into()),
            }
        }
        if total > OLD_MAX_CALL_BYTES {
            return Err(retry("the state is too large for the peer's version").into());
        }
        let stored = store.on_disk(move |store| store.load(next_index)).await;
        let StoredSnapshot { meta, state } = stored.map_err(unreadable)?.ok_or_else(|| retry(REPLACED))?;
        let state = Enveloped(state);
        let body = versioned::encode(&SnapshotRequest { vote, meta, state });
        // Allow an extra minute, because a peer without chunked transfers starts writing the snapshot only after
        // receiving all of it.
        let time_limit = timeout_for(total) + Duration::from_secs(60);
        let response = self
            .peer
            .send::<SnapshotOutcome<M>>(call::SNAPSHOT, body.into(), time_limit);
        Ok(response.await.map_err(RPCError::from)?.0.vote)
    }
}

const REPLACED: &str = "a newer snapshot has replaced this one";

/// Returns an error that makes openraft back off and retry.
fn retry<M: Machine>(reason: &'static str) -> Unreachable<Types<M>> {
    Unreachable::new(&io::Error::other(reason))
}

/// Returns an error that stops this controller.
fn unreadable<M: Machine>(error: StoreError) -> StorageError<Types<M>> {
    StorageError::read_snapshot(None, Types::<M>::err_from_string(error.into_io()))
}

impl<M: Machine> RaftNetworkV2<Types<M>> for PeerNetwork<M> {
    type SnapshotData = SnapshotData<M>;

    async fn append_entries(
        &mut self,
        rpc: raft::AppendEntriesRequest<Types<M>>,
        _: RPCOption,
    ) -> Result<raft::AppendEntriesResponse<Types<M>>, RPCError<Types<M>>> {
        let vote = rpc.vote;
        let body = Bytes::from(versioned::encode(&AppendRequest::<M>(rpc)));
        if body.len() > self.chunks.chunk_bytes()
            && let Some(response) = self.append_in_chunks(vote, &body).await?
        {
            return Ok(response);
        }
        let time_limit = timeout_for(body.len() as u64);
        let response = self
            .peer
            .send::<AppendOutcome<M>>(call::APPEND, body, time_limit)
            .await;
        Ok(response.inspect_err(|_| self.chunks.slow_down())?.0)
    }

    async fn vote(
        &mut self,
        rpc: raft::VoteRequest<Types<M>>,
        option: RPCOption,
    ) -> Result<raft::VoteResponse<Types<M>>, RPCError<Types<M>>> {
        self.request_vote(call::VOTE, rpc, &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: raft::VoteRequest<Types<M>>,
        option: RPCOption,
    ) -> Result<raft::VoteResponse<Types<M>>, RPCError<Types<M>>> {
        self.elections.wait_for_current().await;
        self.request_vote(call::PRE_VOTE, rpc, &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types<M>>,
        snapshot: SnapshotOf<Types<M>, SnapshotData<M>>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<raft::SnapshotResponse<Types<M>>, StreamingError<Types<M>>> {
        let Source::File { store, bytes } = snapshot.snapshot.0 else {
            return Err(retry("the snapshot is not stored").into());
        };
        let next_index = snapshot.meta.last_log_id.next_index();
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = self.send_snapshot(vote, store, next_index, bytes) => sent.map(raft::SnapshotResponse::new),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: raft::TransferLeaderRequest<Types<M>>,
        option: RPCOption,
    ) -> Result<raft::TransferLeaderResponse<Types<M>>, RPCError<Types<M>>> {
        let request = TransferRequest::<M>(rpc);
        let response: TransferOutcome<M> = self
            .peer
            .request(call::TRANSFER, &request, option.hard_ttl())
            .await?;
        Ok(response.0)
    }
}
