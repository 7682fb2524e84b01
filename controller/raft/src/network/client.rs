//! The client side, which makes openraft's calls through [`Peers`].
//!
//! A peer that is unreachable, too slow or unreadable always produces an error. openraft treats any response to a pre-vote as
//! granted, so an unreachable peer must never appear to have responded.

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
    chunks::{PieceSender, Transfers},
    messages::{
        AppendAnswer, AppendRequest, Content, PieceAnswer, PieceHeader, SnapshotAnswer, SnapshotRequest,
        TransferAnswer, TransferRequest, VoteAnswer, VoteRequest, call,
    },
};
use crate::{
    election::Elections,
    log::StoreError,
    machine::{SnapshotData, Snapshots, Source, Stored},
    types::{Enveloped, Machine, Member, Types},
};

/// Time limit for storing a few entries on a peer. A card can stall for seconds, and a repeated call would write the
/// same entries again. Heartbeats already show whether the peer is alive.
const APPEND_PATIENCE: Duration = Duration::from_secs(5);

/// The slowest link or card that time limits allow for.
const SLOWEST_BYTES_PER_SECOND: u64 = 64 << 10;

/// Largest call that versions before 0.7 accept, in bytes.
const OLD_MAX_CALL_BYTES: u64 = 64 << 20;

/// Returns the time limit for sending `bytes` to a peer and storing them there.
pub(super) fn patience_for(bytes: u64) -> Duration {
    APPEND_PATIENCE + Duration::from_secs(bytes / SLOWEST_BYTES_PER_SECOND)
}

/// A future that trait objects can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Makes calls between controllers, over the transport's mutual-TLS client or a simulated network.
pub trait Peers: Send + Sync + 'static {
    /// Makes the call `rpc` (one of [`call`]) to `to`, and returns the response of its
    /// [`RaftHandle::handle`](crate::RaftHandle::handle). An error means that no response arrived. The kind
    /// [`io::ErrorKind::NotConnected`] means that `to` certainly did not receive the call, and
    /// [`io::ErrorKind::ConnectionRefused`] also means that nothing is listening on its port. The caller applies the timeout.
    fn call<'a>(&'a self, to: NodeId, rpc: &'static str, body: Bytes) -> BoxFuture<'a, io::Result<Bytes>>;
}

/// One peer, as seen from this member.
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
    pub(crate) async fn refuses(&self, patience: Duration) -> bool {
        let answer = timeout(patience, self.peers.call(self.to, call::PING, Bytes::new())).await;
        matches!(answer, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Makes a call, waits up to `time_limit`, and decodes the response.
    pub(crate) async fn ask<Q: Versioned, A: Versioned>(
        &self,
        rpc: &'static str,
        question: &Q,
        patience: Duration,
    ) -> Result<A, AskError> {
        self.send(rpc, versioned::encode(question).into(), patience).await
    }

    /// Like [`Self::request`], but with a body that is already encoded.
    pub(super) async fn send<A: Versioned>(
        &self,
        rpc: &'static str,
        body: Bytes,
        patience: Duration,
    ) -> Result<A, AskError> {
        let answer = timeout(patience, self.peers.call(self.to, rpc, body)).await;
        let answer = answer.map_err(|_| AskError::Silent {
            peer: self.to,
            patience,
        })?;
        let answer = answer.map_err(|source| AskError::Unreachable {
            peer: self.to,
            source,
        })?;
        versioned::decode(&answer).map_err(|source| AskError::Unreadable {
            peer: self.to,
            source,
        })
    }
}

/// Why a peer gave no usable response.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// The peer was unreachable or refused the call.
    #[error("controller {peer} cannot be reached")]
    Unreachable {
        /// The peer.
        peer: NodeId,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The peer did not respond in time.
    #[error("controller {peer} did not respond within {patience:?}")]
    Silent {
        /// The peer.
        peer: NodeId,
        /// The time limit.
        patience: Duration,
    },
    /// The response is corrupt or from another version.
    #[error("failed to read the response from controller {peer}")]
    Unreadable {
        /// The peer.
        peer: NodeId,
        /// The cause.
        #[source]
        source: versioned::DecodeError,
    },
}

impl<M: Machine> From<AskError> for RPCError<Types<M>> {
    fn from(error: AskError) -> Self {
        match error {
            // openraft backs off before it retries an unreachable peer.
            AskError::Unreachable { .. } => Self::Unreachable(Unreachable::new(&error)),
            AskError::Silent { .. } | AskError::Unreadable { .. } => Self::Network(NetworkError::new(&error)),
        }
    }
}

impl AskError {
    /// Returns whether the peer's version does not support the call. Released versions report this only in the text of their
    /// response.
    fn is_unknown_call(&self) -> bool {
        matches!(self, Self::Unreachable { source, .. } if source.to_string().contains("knows no call"))
    }

    /// Whether the peer certainly did not receive the call, so that a retry cannot repeat it.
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
            pieces: PieceSender::new(Arc::clone(&self.transfers)),
            elections: Arc::clone(&self.elections),
        }
    }
}

/// openraft's calls to one peer.
pub(crate) struct PeerNetwork<M: Machine> {
    peer: Peer,
    pieces: PieceSender,
    elections: Arc<Elections<M>>,
}

impl<M: Machine> PeerNetwork<M> {
    async fn ask_for_vote(
        &self,
        call: &'static str,
        rpc: raft::VoteRequest<Types<M>>,
        option: &RPCOption,
    ) -> Result<raft::VoteResponse<Types<M>>, RPCError<Types<M>>> {
        let request = VoteRequest::<M>(rpc);
        let answer: VoteAnswer<M> = self.peer.ask(call, &request, option.hard_ttl()).await?;
        Ok(answer.0)
    }

    /// Sends an encoded append request in chunks. Returns `None` if the peer's version does not support chunks.
    async fn append_in_pieces(
        &mut self,
        vote: VoteOf<Types<M>>,
        body: &[u8],
    ) -> Result<Option<raft::AppendEntriesResponse<Types<M>>>, RPCError<Types<M>>> {
        let checksum = crc32fast::hash(body);
        let mut header = PieceHeader::<M> {
            vote,
            content: Content::Append { checksum },
            total: body.len() as u64,
            offset: 0,
        };
        loop {
            let offset = usize::try_from(header.offset).expect("within the body");
            let piece = &body[offset..][..self.pieces.length(&header)];
            match self.pieces.send(&self.peer, &mut header, piece).await {
                Ok(None) => {}
                Ok(Some(PieceAnswer::Appended(answer))) => return Ok(Some(answer)),
                Ok(Some(_)) => return Err(retry("the peer did not take the entries").into()),
                Err(error) if error.is_unknown_call() => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Sends the snapshot before entry `next_index`, whose file has `total` bytes; returns the peer's vote.
    async fn send_snapshot(
        &mut self,
        vote: VoteOf<Types<M>>,
        store: Arc<Snapshots<M>>,
        next_index: u64,
        total: u64,
    ) -> Result<VoteOf<Types<M>>, StreamingError<Types<M>>> {
        let mut header = PieceHeader::<M> {
            vote,
            content: Content::Snapshot { next_index },
            total,
            offset: 0,
        };
        loop {
            let (offset, length) = (header.offset, self.pieces.length(&header));
            let piece = store.on_disk(move |store| store.piece(next_index, offset, length));
            let piece = piece.await.map_err(unreadable)?.ok_or_else(|| retry(REPLACED))?;
            match self.pieces.send(&self.peer, &mut header, &piece).await {
                Ok(None) => store.note_sending(),
                Ok(Some(PieceAnswer::Installed { vote })) => return Ok(vote),
                Ok(Some(_)) => {
                    // If this copy is the damaged one, this controller has to stop and get a new one.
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
        let Stored { meta, state } = stored.map_err(unreadable)?.ok_or_else(|| retry(REPLACED))?;
        let state = Enveloped(state);
        let body = versioned::encode(&SnapshotRequest { vote, meta, state });
        // Allow an extra minute, because such a peer writes the snapshot only after receiving all of it.
        let patience = patience_for(total) + Duration::from_secs(60);
        let answer = self
            .peer
            .send::<SnapshotAnswer<M>>(call::SNAPSHOT, body.into(), patience);
        Ok(answer.await.map_err(RPCError::from)?.0.vote)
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
        if body.len() > self.pieces.piece_bytes()
            && let Some(answer) = self.append_in_pieces(vote, &body).await?
        {
            return Ok(answer);
        }
        let patience = patience_for(body.len() as u64);
        let answer = self
            .peer
            .send::<AppendAnswer<M>>(call::APPEND, body, patience)
            .await;
        Ok(answer.inspect_err(|_| self.pieces.slow_down())?.0)
    }

    async fn vote(
        &mut self,
        rpc: raft::VoteRequest<Types<M>>,
        option: RPCOption,
    ) -> Result<raft::VoteResponse<Types<M>>, RPCError<Types<M>>> {
        self.ask_for_vote(call::VOTE, rpc, &option).await
    }

    async fn pre_vote(
        &mut self,
        rpc: raft::VoteRequest<Types<M>>,
        option: RPCOption,
    ) -> Result<raft::VoteResponse<Types<M>>, RPCError<Types<M>>> {
        self.elections.let_finish().await;
        self.ask_for_vote(call::PRE_VOTE, rpc, &option).await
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
        let answer: TransferAnswer<M> = self.peer.ask(call::TRANSFER, &request, option.hard_ttl()).await?;
        Ok(answer.0)
    }
}
