//! The wire format of the messages between controllers. Every body is wrapped in a versioned envelope.
//!
//! All messages except the response to a proposal are read strictly, because a member that ignored an unknown part would end up
//! with a different log.

use api::{NodeId, encoding::versioned::Versioned};
use openraft::{
    alias::{LogIdOf, VoteOf},
    raft,
};
use serde::{Deserialize, Serialize};

use crate::types::{Enveloped, Machine, Types};

/// The largest RPC body that a controller accepts, in bytes. It also limits an append request that is sent in chunks.
pub const MAX_CALL_BYTES: usize = 256 << 20;

/// The RPC names, as used in URL paths and log lines.
pub mod call {
    /// Append entries; also the leader's heartbeat.
    pub const APPEND: &str = "append";
    /// Ask for a vote.
    pub const VOTE: &str = "vote";
    /// Ask whether a vote would be given.
    pub const PRE_VOTE: &str = "pre_vote";
    /// Send one chunk of a snapshot or a large append request.
    pub const CHUNK: &str = "piece";
    /// Transfer leadership.
    pub const TRANSFER: &str = "transfer";
    /// Ask the leader to propose a command.
    pub const PROPOSE: &str = "propose";
    /// Check whether the peer's process is listening. The request has no body.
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
    /// The response to [`call::VOTE`] and [`call::PRE_VOTE`].
    VoteOutcome(raft::VoteResponse<Types<M>>), "vote answer"
);
message!(
    /// Body of [`call::TRANSFER`].
    TransferRequest(raft::TransferLeaderRequest<Types<M>>), "transfer request"
);
message!(
    /// The response to [`call::TRANSFER`].
    TransferOutcome(raft::TransferLeaderResponse<Types<M>>), "transfer answer"
);

/// The response to [`call::APPEND`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum AppendOutcome<M: Machine> {
    /// The follower has stored every entry.
    Success,
    /// The follower has stored the entries up to this one.
    PartialSuccess(Option<LogIdOf<Types<M>>>),
    /// The follower lacks the entry that precedes those in the request.
    Conflict,
    /// The follower has seen this vote, which is higher than the sender's.
    HigherVote(VoteOf<Types<M>>),
}

impl<M: Machine> AppendOutcome<M> {
    /// Converts the response to a request whose entries follow `previous` and end with `last`. Returns `None` for a
    /// conflict at the start of the log, which is impossible.
    pub(crate) fn into_result(
        self,
        previous: Option<LogIdOf<Types<M>>>,
        last: Option<LogIdOf<Types<M>>>,
    ) -> Option<raft::AppendResult<Types<M>>> {
        Some(match self {
            Self::Success => Ok(last),
            Self::PartialSuccess(stored) => Ok(stored),
            Self::Conflict => Err(raft::AppendError::Conflict {
                log_id: previous?,
                hint: None,
            }),
            Self::HigherVote(vote) => Err(raft::AppendError::HigherVote(vote)),
        })
    }
}

impl<M: Machine> From<raft::AppendResult<Types<M>>> for AppendOutcome<M> {
    fn from(result: raft::AppendResult<Types<M>>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(raft::AppendError::Conflict { .. }) => Self::Conflict,
            Err(raft::AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl<M: Machine> Versioned for AppendOutcome<M> {
    const NAME: &'static str = "append answer";
    const VERSION: u32 = 1;
    const EXACT: bool = true;
}

/// Body of [`call::VOTE`] and [`call::PRE_VOTE`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct VoteRequest<M: Machine> {
    /// The vote that the candidate asks for.
    pub vote: VoteOf<Types<M>>,
    /// The candidate's last entry.
    pub last_log_id: Option<LogIdOf<Types<M>>>,
    /// Whether the leader has asked the candidate to take over, so that its lease no longer applies.
    #[serde(default)]
    pub leadership_transfer: bool,
}

impl<M: Machine> VoteRequest<M> {
    /// Returns a request in an ordinary election.
    pub fn new(vote: VoteOf<Types<M>>, last_log_id: Option<LogIdOf<Types<M>>>) -> Self {
        Self {
            vote,
            last_log_id,
            leadership_transfer: false,
        }
    }

    /// Converts the request for a receiver whose own vote is `current`.
    ///
    /// The message does not say which leader asked for a transfer, so a transfer ends any leader's lease. That is safe
    /// because no read relies on the lease.
    pub(crate) fn into_openraft(self, current: VoteOf<Types<M>>) -> raft::VoteRequest<Types<M>> {
        raft::VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: self.leadership_transfer.then_some(current),
        }
    }
}

impl<M: Machine> From<raft::VoteRequest<Types<M>>> for VoteRequest<M> {
    fn from(request: raft::VoteRequest<Types<M>>) -> Self {
        Self {
            vote: request.vote,
            last_log_id: request.last_log_id,
            leadership_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl<M: Machine> Versioned for VoteRequest<M> {
    const NAME: &'static str = "vote request";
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
    Appended(AppendOutcome<M>),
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
