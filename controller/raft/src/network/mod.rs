//! Calls between controllers: openraft's calls as versioned bodies over any [`Peers`].
//!
//! `messages` defines the bodies, `client` is the calling side, and `pieces` splits up what is large. The answering side is
//! [`RaftHandle::handle`](super::RaftHandle::handle). Not here: connections, keys and certificates (`transport`).

mod client;
mod messages;
mod pieces;

pub use client::{AskError, BoxFuture, Peers};
pub(crate) use client::{Network, Peer};
pub use messages::MAX_CALL_BYTES;
pub use messages::{
    AppendAnswer, AppendRequest, Content, PieceAnswer, PieceHeader, ProposeAnswer, ProposeRequest,
    SnapshotAnswer, SnapshotRequest, TransferAnswer, TransferRequest, VoteAnswer, VoteRequest, call,
};
pub(crate) use pieces::Transfers;
