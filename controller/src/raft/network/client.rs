//! The client side: openraft's calls, made through [`Peers`].
//!
//! In every call, a peer that cannot be reached, does not answer in time or sends an unreadable answer is an error:
//! openraft counts any answer to a pre-vote as granted, so an unreachable peer must never look like an answer.

use std::{future::Future, io, pin::Pin, sync::Arc, time::Duration};

use api::{
    NodeId,
    versioned::{self, Versioned},
};
use bytes::Bytes;
use openraft::{
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    alias::{SnapshotOf, VoteOf},
    error::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft,
};
use tokio::time::timeout;

use super::messages::{
    AppendAnswer, AppendRequest, SnapshotAnswer, SnapshotRequest, TransferAnswer, TransferRequest,
    VoteAnswer, VoteRequest, call,
};
use crate::raft::{
    election::Elections,
    types::{Enveloped, Machine, Member, Types},
};

/// Time limit for storing entries on a peer. A card can stall for seconds, and a repeated call would write the same
/// entries again; whether the peer is there at all is known from its heartbeats.
const APPEND_PATIENCE: Duration = Duration::from_secs(5);

/// Time limit for sending a whole state and storing it.
pub(crate) const SNAPSHOT_PATIENCE: Duration = Duration::from_secs(60);

/// A future that trait objects can return.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Makes calls between controllers: the transport's mutual-TLS client, or a test's network.
pub trait Peers: Send + Sync + 'static {
    /// Makes the call `rpc` (one of [`call`]) to `to` and returns the answer of
    /// [`RaftHandle::handle`](crate::raft::RaftHandle::handle) there. An error means that there is no answer: not
    /// reached, refused, or lost on the way; the kind [`io::ErrorKind::NotConnected`] means that `to` certainly did
    /// not receive the call, and [`io::ErrorKind::ConnectionRefused`] that, moreover, nothing listens at its port.
    /// Needs no time limit of its own.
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

    /// Whether the peer's machine answers within `patience` that nothing listens at its port.
    pub(crate) async fn refuses(&self, patience: Duration) -> bool {
        let answer = timeout(patience, self.peers.call(self.to, call::PING, Bytes::new())).await;
        matches!(answer, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Makes a call, waits at most `patience`, and decodes the answer.
    pub(crate) async fn ask<Q: Versioned, A: Versioned>(
        &self,
        rpc: &'static str,
        question: &Q,
        patience: Duration,
    ) -> Result<A, AskError> {
        let body = Bytes::from(versioned::encode(question));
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

/// Why a peer gave no usable answer.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// Not reached, or the peer refused the call.
    #[error("controller {peer} cannot be reached")]
    Unreachable {
        /// The peer.
        peer: NodeId,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// No answer in time.
    #[error("controller {peer} did not answer within {patience:?}")]
    Silent {
        /// The peer.
        peer: NodeId,
        /// The time limit.
        patience: Duration,
    },
    /// The answer is corrupt or of another version.
    #[error("the answer of controller {peer} cannot be read")]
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
            // openraft waits a while before it asks an unreachable peer again.
            AskError::Unreachable { .. } => Self::Unreachable(Unreachable::new(&error)),
            AskError::Silent { .. } | AskError::Unreadable { .. } => Self::Network(NetworkError::new(&error)),
        }
    }
}

impl AskError {
    /// Whether the peer certainly did not receive the call, so that a retry cannot repeat it.
    pub(crate) fn nothing_was_asked(&self) -> bool {
        matches!(self, Self::Unreachable { source, .. } if
            matches!(source.kind(), io::ErrorKind::NotConnected | io::ErrorKind::ConnectionRefused))
    }
}

/// Makes a [`Peer`] for every member that openraft calls.
pub(crate) struct Network<M: Machine> {
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) elections: Arc<Elections<M>>,
}

impl<M: Machine> RaftNetworkFactory<Types<M>> for Network<M> {
    type Network = PeerNetwork<M>;

    async fn new_client(&mut self, target: NodeId, _: &Member) -> Self::Network {
        PeerNetwork {
            peer: Peer::new(Arc::clone(&self.peers), target),
            elections: Arc::clone(&self.elections),
        }
    }
}

/// openraft's calls to one peer.
pub(crate) struct PeerNetwork<M: Machine> {
    peer: Peer,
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
}

impl<M: Machine> RaftNetworkV2<Types<M>> for PeerNetwork<M> {
    type SnapshotData = Arc<M>;

    async fn append_entries(
        &mut self,
        rpc: raft::AppendEntriesRequest<Types<M>>,
        _: RPCOption,
    ) -> Result<raft::AppendEntriesResponse<Types<M>>, RPCError<Types<M>>> {
        let answer: AppendAnswer<M> = self
            .peer
            .ask(call::APPEND, &AppendRequest::<M>(rpc), APPEND_PATIENCE)
            .await?;
        Ok(answer.0)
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
        snapshot: SnapshotOf<Types<M>, Arc<M>>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<raft::SnapshotResponse<Types<M>>, StreamingError<Types<M>>> {
        let state = Enveloped(Arc::unwrap_or_clone(snapshot.snapshot));
        let request = SnapshotRequest {
            vote,
            meta: snapshot.meta,
            state,
        };
        tokio::select! {
            closed = cancel => Err(closed.into()),
            answer = self.peer.ask::<_, SnapshotAnswer<M>>(call::SNAPSHOT, &request, SNAPSHOT_PATIENCE) => {
                Ok(answer.map_err(RPCError::from)?.0)
            }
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
