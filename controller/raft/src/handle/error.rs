//! Errors of the replicated state, with messages for users.

use api::{NodeId, versioned::DecodeError};

use crate::{log::StoreError, network::AskError};

/// Why a controller cannot start.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The store cannot be opened.
    #[error("failed to open the replicated state in `{dir}`")]
    Store {
        /// The store's directory, or "a disk" where it has none.
        dir: String,
        /// The cause.
        #[source]
        source: StoreError,
    },
    /// Invalid timings: the heartbeat must be shorter than the election timeouts, and the shortest election timeout
    /// shorter than the longest.
    #[error("heartbeat and election timeouts do not fit together")]
    Timings(#[source] openraft::ConfigError),
    /// Raft does not start from the stored data.
    #[error("failed to start from the stored state: {reason}")]
    Start {
        /// Raft's reason.
        reason: String,
    },
}

/// Why a command has no outcome.
#[derive(Debug, thiserror::Error)]
pub enum ProposeError {
    /// This controller's disk is full; the command was not accepted, because it would add to that.
    #[error("the card of this Pi is full: remove functions or images that nobody needs, then try again")]
    Full,
    /// There is no leader; the command was not accepted.
    #[error("no controller leads at the moment: they are electing one, or too few of them are reachable")]
    NoLeader,
    /// The leader does not answer. Whether the command was applied is unknown.
    #[error("the leading controller does not answer; whether the change was made is not known")]
    Unreachable {
        /// The leader.
        leader: NodeId,
        /// Why there is no answer.
        #[source]
        source: AskError,
    },
    /// The command was accepted, but no majority confirmed it in time, or the leadership changed meanwhile. Whether
    /// it was or will be applied is unknown.
    #[error("too few controllers confirmed the change in time; whether it was made is not known")]
    Unconfirmed,
    /// This controller has stopped and has to be started again; mostly because its disk failed.
    #[error("this controller has stopped: {reason}")]
    Fatal {
        /// Why it stopped.
        reason: String,
    },
}

/// Why the first members cannot be set.
#[derive(Debug, thiserror::Error)]
pub enum InitializeError {
    /// A controller can only initialise a membership that includes itself.
    #[error("this controller is not among the first members")]
    NotAMember,
    /// This controller has stopped; see [`ProposeError::Fatal`].
    #[error("this controller has stopped: {reason}")]
    Fatal {
        /// Why it stopped.
        reason: String,
    },
}

/// Why a call of another controller was not answered.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// Unknown call; the caller runs a newer version, which recognises this error by "knows no call".
    #[error("this controller knows no call `{0}`: update it")]
    Unknown(String),
    /// The body is corrupt or of another version.
    #[error("the body of call `{rpc}` cannot be read")]
    Unreadable {
        /// The call.
        rpc: &'static str,
        /// The cause.
        #[source]
        source: DecodeError,
    },
    /// A piece lies outside its content, or the content is larger than any that a controller sends.
    #[error("the piece does not fit the size of its content")]
    BadPiece,
    /// A piece comes from a former leader.
    #[error("another leader has been elected")]
    Deposed,
    /// A snapshot cannot be stored.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// See [`RaftHandle::is_behind`](super::RaftHandle::is_behind).
    #[error("this controller has a new log and takes no part in elections before it has everything")]
    Learns,
    /// The caller or this controller missed that the bramble was recovered without it.
    #[error("the bramble was recovered without one of these two controllers, which has to begin anew")]
    Recovered,
    /// The caller is not a controller, or is acting on behalf of another one.
    #[error("node {from} may not make the call `{rpc}`")]
    NotYours {
        /// The caller.
        from: NodeId,
        /// The call.
        rpc: &'static str,
    },
    /// This controller has stopped; see [`ProposeError::Fatal`].
    #[error("this controller has stopped: {reason}")]
    Fatal {
        /// Why it stopped.
        reason: String,
    },
}
