//! The wire format of the messages between controllers. Every body is wrapped in a versioned envelope.
//!
//! All messages except the response to a proposal are read strictly, because a member that ignored an unknown part would end up
//! with a different log.

use api::{NodeId, encoding::versioned::Versioned};
use openraft::{
    alias::{SnapshotMetaOf, VoteOf},
    raft,
};
use serde::{Deserialize, Serialize};

use crate::types::{Enveloped, Machine, Types};

/// The largest RPC body that a controller accepts, in bytes. Only versions before 0.7 come near this limit, because
/// they send a whole state or 256 entries of any size at once.
pub const MAX_CALL_BYTES: usize = 256 << 20;

/// The RPC names, as used in URL paths and log lines.
pub mod call {
    /// Append entries; also the leader's heartbeat.
    pub const APPEND: &str = "append";
    /// Ask for a vote.
    pub const VOTE: &str = "vote";
    /// Ask whether a vote would be given.
    pub const PRE_VOTE: &str = "pre_vote";
    /// Send one chunk of a snapshot or a large append request. Versions before 0.7 do not support this call.
    pub const CHUNK: &str = "piece";
    /// Send the whole state at once. Used only if the sender or receiver runs a version before 0.7.
    pub const SNAPSHOT: &str = "snapshot";
    /// Transfer leadership.
    pub const TRANSFER: &str = "transfer";
    /// Ask the leader to propose a command.
    pub const PROPOSE: &str = "propose";
    /// Check whether the peer's process is listening. The request has no body. Versions before 0.6 respond with an
    /// error, which also shows that they are listening.
    pub const PING: &str = "ping";
}

/// Defines a wrapper type that implements `Versioned` for an openraft message. The orphan rule prevents implementing
/// that trait on the message itself.
macro_rules! message {
    ($(#[$doc:meta])* $type:ident($inner:ty), $name:literal) => {
        $(#[$doc])*
        #[derive(Debug, Serialize, Deserialize)]
        #[serde(transparent, bound = "")]
        pub struct $type<M: Machine>(pub $inner);

        impl<M: Machine> Versioned for $type<M> {
            const NAME: &'static str = $name;
            const VERSION: u32 = 1;
            const EXACT: bool = true;
        }
    };
}

message!(
    /// Body of [`call::APPEND`].
    AppendRequest(raft::AppendEntriesRequest<Types<M>>), "append request"
);
message!(
    /// The response to [`call::APPEND`].
    AppendOutcome(raft::AppendEntriesResponse<Types<M>>), "append answer"
);
message!(
    /// Body of [`call::VOTE`] and [`call::PRE_VOTE`].
    VoteRequest(raft::VoteRequest<Types<M>>), "vote request"
);
message!(
    /// The response to [`call::VOTE`] and [`call::PRE_VOTE`].
    VoteOutcome(raft::VoteResponse<Types<M>>), "vote answer"
);
message!(
    /// The response to [`call::SNAPSHOT`].
    SnapshotOutcome(raft::SnapshotResponse<Types<M>>), "snapshot answer"
);
message!(
    /// Body of [`call::TRANSFER`].
    TransferRequest(raft::TransferLeaderRequest<Types<M>>), "transfer request"
);
message!(
    /// The response to [`call::TRANSFER`].
    TransferOutcome(raft::TransferLeaderResponse<Types<M>>), "transfer answer"
);

/// Body of [`call::SNAPSHOT`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct SnapshotRequest<M: Machine> {
    /// The leader's vote.
    pub vote: VoteOf<Types<M>>,
    /// The last entry contained in the state, and the membership at that point.
    pub meta: SnapshotMetaOf<Types<M>>,
    pub state: Enveloped<M>,
}

impl<M: Machine> Versioned for SnapshotRequest<M> {
    const NAME: &'static str = "snapshot request";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// The kind of content that is sent in chunks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Content {
    /// An encoded [`AppendRequest`].
    Append {
        /// The request's CRC-32, which distinguishes it from other requests.
        checksum: u32,
    },
    /// The leader's snapshot file.
    Snapshot {
        /// The index of the first entry that is not in the snapshot.
        next_index: u64,
    },
}

/// The first line of a [`call::CHUNK`] body. The chunk's bytes follow it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct ChunkHeader<M: Machine> {
    /// The leader's vote.
    pub vote: VoteOf<Types<M>>,
    /// The content that the chunk belongs to.
    pub content: Content,
    /// The size of the whole content, in bytes.
    pub total: u64,
    /// The chunk's offset in the content.
    pub offset: u64,
}

impl<M: Machine> Versioned for ChunkHeader<M> {
    const NAME: &'static str = "chunk header";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// The response to [`call::CHUNK`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", bound = "")]
pub enum ChunkResponse<M: Machine> {
    /// The receiver expects more chunks.
    Continue {
        /// The number of bytes received so far, including earlier attempts.
        offset: u64,
    },
    /// The append request is complete, and this is its response.
    Appended(raft::AppendEntriesResponse<Types<M>>),
    /// The snapshot is complete, and Raft has dealt with it.
    Installed {
        /// The receiver's vote.
        vote: VoteOf<Types<M>>,
    },
    /// The snapshot is complete but fails its checksum, so either the sender's or the receiver's SD card has corrupted
    /// it.
    Damaged,
}

impl<M: Machine> Versioned for ChunkResponse<M> {
    const NAME: &'static str = "chunk response";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// Body of [`call::PROPOSE`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct ProposeRequest<M: Machine>(pub Enveloped<M::Command>);

impl<M: Machine> Versioned for ProposeRequest<M> {
    const NAME: &'static str = "propose request";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// The response to [`call::PROPOSE`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", bound = "")]
pub enum ProposeResponse<M: Machine> {
    /// The leader has applied the command.
    Applied {
        /// The index of the command's entry, so that the proposer can wait until it is applied locally.
        index: u64,
        /// The command's outcome.
        outcome: M::Outcome,
    },
    /// Not accepted, because the receiver is not the leader, or no longer is.
    NotLeader {
        /// The leader, if the member knows it.
        leader: Option<NodeId>,
    },
    /// The command was accepted, but its outcome is unknown because no majority confirmed it in time or the leadership
    /// changed.
    Unconfirmed,
}

impl<M: Machine> Versioned for ProposeResponse<M> {
    const NAME: &'static str = "propose answer";
    const VERSION: u32 = 1;
}
