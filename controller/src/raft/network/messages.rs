//! The messages between controllers in their sent form: every body in the versioned envelope.
//!
//! Read exactly, apart from the answer to a proposal: who went on without an unknown part would have another log.

use api::{NodeId, versioned::Versioned};
use openraft::{
    alias::{SnapshotMetaOf, VoteOf},
    raft,
};
use serde::{Deserialize, Serialize};

use crate::raft::types::{Enveloped, Machine, Types};

/// The names of the calls, as used in paths and log lines.
pub mod call {
    /// Append entries; also the leader's heartbeat.
    pub const APPEND: &str = "append";
    /// Ask for a vote.
    pub const VOTE: &str = "vote";
    /// Ask whether a vote would be given.
    pub const PRE_VOTE: &str = "pre_vote";
    /// Send the whole state to a member that is too far behind.
    pub const SNAPSHOT: &str = "snapshot";
    /// Transfer leadership.
    pub const TRANSFER: &str = "transfer";
    /// Ask the leader to propose a command.
    pub const PROPOSE: &str = "propose";
    /// Find out whether a program listens there. Without a body; the error of a version before 0.6 tells as much.
    pub const PING: &str = "ping";
}

/// Gives openraft's messages a name and a version. They are wrapped because neither they nor the trait are ours.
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
    /// Answer to [`call::APPEND`].
    AppendAnswer(raft::AppendEntriesResponse<Types<M>>), "append answer"
);
message!(
    /// Body of [`call::VOTE`] and [`call::PRE_VOTE`].
    VoteRequest(raft::VoteRequest<Types<M>>), "vote request"
);
message!(
    /// Answer to [`call::VOTE`] and [`call::PRE_VOTE`].
    VoteAnswer(raft::VoteResponse<Types<M>>), "vote answer"
);
message!(
    /// Answer to [`call::SNAPSHOT`].
    SnapshotAnswer(raft::SnapshotResponse<Types<M>>), "snapshot answer"
);
message!(
    /// Body of [`call::TRANSFER`].
    TransferRequest(raft::TransferLeaderRequest<Types<M>>), "transfer request"
);
message!(
    /// Answer to [`call::TRANSFER`].
    TransferAnswer(raft::TransferLeaderResponse<Types<M>>), "transfer answer"
);

/// Body of [`call::SNAPSHOT`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct SnapshotRequest<M: Machine> {
    /// The leader's vote.
    pub vote: VoteOf<Types<M>>,
    /// The last entry contained in the state, and the membership at that point.
    pub meta: SnapshotMetaOf<Types<M>>,
    /// The state.
    pub state: Enveloped<M>,
}

impl<M: Machine> Versioned for SnapshotRequest<M> {
    const NAME: &'static str = "snapshot request";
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

/// Answer to [`call::PROPOSE`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", bound = "")]
pub enum ProposeAnswer<M: Machine> {
    /// The leader has applied the command.
    Applied {
        /// Index of its entry, for waiting until it is applied elsewhere.
        index: u64,
        /// Its outcome.
        outcome: M::Outcome,
    },
    /// Not accepted: the receiver does not lead (any more).
    NotLeader {
        /// The leader, as far as it knows.
        leader: Option<NodeId>,
    },
    /// Accepted, but with unknown outcome: no majority confirmed it in time, or the leadership changed.
    Unconfirmed,
}

impl<M: Machine> Versioned for ProposeAnswer<M> {
    const NAME: &'static str = "propose answer";
    const VERSION: u32 = 1;
}
