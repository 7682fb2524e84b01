//! Errors of the replicated state, with messages for users.

use api::{Message, NodeId, ToMessage, encoding::versioned::DecodeError, message};

use crate::{log::StoreError, network::RequestError};

/// Why a controller cannot start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The store cannot be opened.
    #[error("failed to open the replicated state in `{dir}`")]
    Store {
        /// The store's directory, or "a disk" for a simulated store.
        dir: String,
        /// The cause.
        #[source]
        source: StoreError,
    },
    /// The timings are invalid. They must satisfy `heartbeat < election_min < election_max`.
    #[error("the heartbeat and election timeouts are inconsistent")]
    Timings(#[source] openraft::ConfigError),
    /// Raft failed to start from the stored data.
    #[error("failed to start from the stored state: {reason}")]
    Start {
        /// The error message from openraft.
        reason: String,
    },
}

/// Why a proposal failed, or its outcome is unknown.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.message())]
pub enum ProposeError {
    /// The command was rejected because it needs space and this controller's disk is full.
    Full,
    /// There is no leader; the command was not accepted.
    NoLeader,
    /// The leader did not respond. Whether the command was applied is unknown.
    Unreachable {
        leader: NodeId,
        /// Why there was no response.
        #[source]
        source: RequestError,
    },
    /// The command was accepted, but no majority confirmed it in time, or the leadership changed meanwhile. Whether
    /// it was or will be applied is unknown.
    Unconfirmed,
    /// This controller has stopped and must be restarted, usually because its disk failed.
    Fatal {
        /// Why the controller stopped.
        reason: String,
    },
}

impl ToMessage for ProposeError {
    fn message(&self) -> Message {
        match self {
            Self::Full => message!(
                "leader.own-card-full",
                "this Pi's card is full: remove unused functions or images, then try again"
            ),
            Self::NoLeader => message!(
                "leader.not-elected",
                "there is no leader: an election is in progress, or too few controllers are reachable"
            ),
            Self::Unreachable { .. } => message!(
                "leader.not-responding",
                "the leader is not responding, so the change may or may not have been saved"
            ),
            Self::Unconfirmed => message!(
                "leader.unconfirmed",
                "too few controllers confirmed the change in time, so it may or may not have been saved"
            ),
            Self::Fatal { reason } => message!(
                "leader.controller-stopped",
                "this controller has stopped: {reason}",
                reason
            ),
        }
    }
}

/// Why the initial membership cannot be set.
#[derive(Debug, thiserror::Error)]
pub enum InitializeError {
    /// A controller can only initialise a membership that includes itself.
    #[error("this controller is not one of the initial members")]
    NotAMember,
    /// This controller has stopped; see [`ProposeError::Fatal`].
    #[error("this controller has stopped: {reason}")]
    Fatal {
        /// Why the controller stopped.
        reason: String,
    },
}

/// Why an RPC from another controller failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The RPC name is unknown, because the caller runs a newer version.
    #[error("this controller knows no call `{0}`: update it")]
    Unknown(String),
    /// The request body is corrupt or has an unsupported format version.
    #[error("failed to read the body of call `{rpc}`")]
    Unreadable {
        /// The name of the RPC.
        rpc: &'static str,
        /// The cause.
        #[source]
        source: DecodeError,
    },
    /// A chunk extends beyond the transfer's declared total size, or that size exceeds the limit.
    #[error("the chunk does not match the size of its content")]
    BadChunk,
    /// The chunk was sent by a former leader.
    #[error("another leader has been elected")]
    Deposed,
    /// A snapshot cannot be stored.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This controller cannot vote until it has caught up. See [`RaftHandle::is_behind`](super::RaftHandle::is_behind).
    #[error("this controller has a new log and does not vote until it has caught up")]
    CatchingUp,
    /// Either the caller or this controller was left out of a recovery and has not noticed.
    #[error(
        "the bramble was recovered without one of these two controllers, which must discard its state and rejoin"
    )]
    Recovered,
    /// The caller is not a controller, or its request claims to come from a different controller.
    #[error("node {from} is not allowed to make the call `{rpc}`")]
    Forbidden {
        /// The caller.
        from: NodeId,
        /// The name of the RPC.
        rpc: &'static str,
    },
    /// This controller has stopped; see [`ProposeError::Fatal`].
    #[error("this controller has stopped: {reason}")]
    Fatal {
        /// Why the controller stopped.
        reason: String,
    },
}
