//! Implements openraft's network traits with the calls in [`crate::network`].
//!
//! An RPC always returns an error if the peer is unreachable or too slow, or if its response cannot be decoded. An
//! unreachable peer must never appear to have granted a pre-vote.

use std::{future::Future, io, sync::Arc};

use api::{NodeId, encoding::versioned};
use bytes::Bytes;
use openraft::{
    LogIdOptionExt as _, OptionalSend, RaftNetworkFactory, RaftNetworkV2, StorageError,
    alias::{SnapshotOf, VoteOf},
    error::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft,
    type_config::TypeConfigExt as _,
};

use crate::{
    election::Elections,
    log::StoreError,
    machine::{SnapshotData, Snapshots, Source},
    network::{
        AppendOutcome, AppendRequest, ChunkHeader, ChunkResponse, ChunkSender, Content, Peer, Peers,
        TransferOutcome, TransferRequest, Transfers, VoteOutcome, VoteRequest, call, timeout_for,
    },
    types::{Machine, Member, Types},
};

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
            sends_heartbeats: false,
        }
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, member: &Member) -> Self::Network {
        PeerNetwork {
            sends_heartbeats: true,
            ..self.new_client(target, member).await
        }
    }
}

/// Sends openraft's RPCs to one peer.
pub(crate) struct PeerNetwork<M: Machine> {
    peer: Peer,
    chunks: ChunkSender,
    elections: Arc<Elections<M>>,
    /// Heartbeats have a short time limit, because openraft sends the next only when the previous one has returned.
    sends_heartbeats: bool,
}

impl<M: Machine> PeerNetwork<M> {
    async fn request_vote(
        &self,
        call: &'static str,
        rpc: raft::VoteRequest<Types<M>>,
        option: &RPCOption,
    ) -> Result<raft::VoteResponse<Types<M>>, RPCError<Types<M>>> {
        let request = VoteRequest::from(rpc);
        let response: VoteOutcome<M> = self.peer.request(call, &request, option.hard_ttl()).await?;
        Ok(response.0)
    }

    /// Sends an append request, in chunks if it is large.
    async fn append(
        &mut self,
        rpc: raft::AppendEntriesRequest<Types<M>>,
        option: &RPCOption,
    ) -> Result<AppendOutcome<M>, RPCError<Types<M>>> {
        let vote = rpc.vote;
        let body = Bytes::from(versioned::encode(&AppendRequest::<M>(rpc)));
        if self.sends_heartbeats {
            return Ok(self.peer.send(call::APPEND, body, option.hard_ttl()).await?);
        }
        if body.len() > self.chunks.chunk_bytes() {
            return self.append_in_chunks(vote, &body).await;
        }
        let time_limit = timeout_for(body.len() as u64);
        let response = self.peer.send(call::APPEND, body, time_limit).await;
        Ok(response.inspect_err(|_| self.chunks.slow_down())?)
    }

    /// Sends an encoded append request in chunks.
    async fn append_in_chunks(
        &mut self,
        vote: VoteOf<Types<M>>,
        body: &[u8],
    ) -> Result<AppendOutcome<M>, RPCError<Types<M>>> {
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
            match self.chunks.send(&self.peer, &mut header, chunk).await? {
                None => {}
                Some(ChunkResponse::Appended(response)) => return Ok(response),
                Some(_) => return Err(retry("the peer did not take the entries").into()),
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
            let chunk = chunk.await.map_err(unreadable)?;
            let chunk = chunk.ok_or_else(|| retry("a newer snapshot has replaced this one"))?;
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
                Err(error) => return Err(RPCError::from(error).into()),
            }
        }
    }
}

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
        option: RPCOption,
    ) -> Result<raft::AppendResult<Types<M>>, RPCError<Types<M>>> {
        let (previous, last) = (rpc.prev_log_id, rpc.last_log_id());
        let result = self.append(rpc, &option).await?.into_result(previous, last);
        result.ok_or_else(|| retry("the peer reported an impossible conflict").into())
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
