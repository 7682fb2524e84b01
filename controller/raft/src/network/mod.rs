//! Sends openraft's RPCs between controllers as versioned messages, over any implementation of [`Peers`].
//!
//! `messages` defines the messages, `client` sends them, and `chunks` splits large ones.
//! [`RaftHandle::handle`](super::RaftHandle::handle) is the server side. Connections and certificates are managed by
//! `transport`.

mod chunks;
mod client;
mod messages;

pub(crate) use chunks::{ChunkSender, Transfers};
pub use client::{BoxFuture, Peers, RequestError};
pub(crate) use client::{Peer, timeout_for};
pub use messages::MAX_CALL_BYTES;
pub use messages::{
    AppendOutcome, AppendRequest, ChunkHeader, ChunkResponse, Content, ProposeRequest, ProposeResponse,
    TransferOutcome, TransferRequest, VoteOutcome, VoteRequest, call,
};
