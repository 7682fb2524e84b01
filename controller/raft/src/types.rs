//! The replicated [`Machine`] that this crate is generic over, and openraft's types for it.

use std::{error::Error, fmt, marker::PhantomData};

use api::{
    NodeId,
    encoding::versioned::{Versioned, decode_body},
};
use openraft::{Entry, EntryPayload, RaftTypeConfig, impls};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned};

/// A replicated state machine. The effect of a command must depend only on the state and the command, because every
/// controller applies the same commands and must reach the same state.
///
/// `Versioned` defines the encoding of snapshots, on disk and between controllers. The state is cloned if a command is
/// applied while a reader still holds the previous state.
pub trait Machine: Versioned + Clone + Default + Send + Sync + 'static {
    /// A change to the state. The log stores its `Versioned` encoding.
    type Command: Versioned + Clone + fmt::Debug + Send + Sync + 'static;
    /// The result of a command, returned to its proposer.
    type Outcome: Serialize + DeserializeOwned + Clone + fmt::Debug + Send + Sync + 'static;

    /// Returns whether the command adds persistent data. Such commands are refused on a full disk, where the rest of
    /// the log is reserved for votes and for commands that free space.
    fn takes_space(_command: &Self::Command) -> bool {
        false
    }

    /// Whether `command` deletes data that must not remain in earlier entries and snapshots.
    fn erases(_command: &Self::Command) -> bool {
        false
    }

    /// Applies one committed command.
    fn apply(&mut self, command: Self::Command) -> Self::Outcome;
}

/// The extra data that Raft stores for each member. There is none, because members are looked up by id and their
/// addresses may change. An empty struct allows fields with defaults to be added later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {}

/// A nested value that is serialised with its own format version. This lets the command format change without changing
/// the log's version. Use it only for replicated values, because it is decoded strictly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enveloped<T>(pub T);

#[derive(Serialize, Deserialize)]
pub(super) struct Envelope<B> {
    v: u32,
    body: B,
}

impl<'a, T: Versioned> Envelope<&'a T> {
    pub(super) fn of(body: &'a T) -> Self {
        let v = body.version();
        Self { v, body }
    }
}

impl<T: Versioned> Serialize for Enveloped<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Envelope::of(&self.0).serialize(serializer)
    }
}

impl<'de, T: Versioned> Deserialize<'de> for Enveloped<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        const { assert!(T::EXACT, "controllers would understand it differently") };
        // Keep the body as raw JSON, so that the version is checked before the body is decoded.
        let envelope = Envelope::<&serde_json::value::RawValue>::deserialize(deserializer)?;
        let body = decode_body(envelope.v, envelope.body);
        // Include the cause in the message, because a serde error keeps only text.
        body.map(Self).map_err(|error| {
            let cause = error.source().map(|cause| format!(" ({cause})"));
            serde::de::Error::custom(format_args!("{error}{}", cause.unwrap_or_default()))
        })
    }
}

impl<T: Versioned> fmt::Display for Enveloped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(T::NAME)
    }
}

/// The result of applying an entry: an outcome for a command, nothing for the entries that Raft writes for itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ApplyResult<O>(pub Option<O>);

/// openraft's type configuration for the state machine `M`. `N` is the member id type. It is always [`NodeId`], except
/// in openraft's own test suite, which needs integers.
pub struct Types<M, N = NodeId>(PhantomData<fn() -> (M, N)>);

/// A member id that Raft can use.
pub trait MemberId: openraft::NodeId + Copy + Send + Sync {}
impl<N: openraft::NodeId + Copy + Send + Sync> MemberId for N {}

impl<M: Machine, N: MemberId> RaftTypeConfig for Types<M, N> {
    type D = Enveloped<M::Command>;
    type R = ApplyResult<M::Outcome>;
    type NodeId = N;
    type Node = Member;
    type Term = u64;
    type LeaderId = impls::leader_id_adv::LeaderId<u64, N>;
    type Vote = impls::Vote<Self::LeaderId>;
    type Membership = impls::Membership<N, Member>;
    type MembershipEdit = impls::ChangeMembers<N, Member>;
    type Payload = EntryPayload<Self::D, Self::Membership>;
    type Entry = Entry<Self::LeaderId, Self::Payload>;
    type AsyncRuntime = impls::TokioRuntime;
    type Responder<T>
        = impls::OneshotResponder<Self, T>
    where
        T: openraft::OptionalSend + 'static;
    type Batch<T>
        = impls::InlineBatch<T>
    where
        T: openraft::OptionalSend + 'static;
    type ErrorSource = impls::BoxedErrorSource;
}

// These traits are implemented by hand, because `derive` would require `M` and `N` to implement them too, although
// neither is stored.
impl<M, N> Clone for Types<M, N> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<M, N> Copy for Types<M, N> {}
impl<M, N> Default for Types<M, N> {
    fn default() -> Self {
        Self(PhantomData)
    }
}
impl<M, N> fmt::Debug for Types<M, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Types")
    }
}
impl<M, N> PartialEq for Types<M, N> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
impl<M, N> Eq for Types<M, N> {}
impl<M, N> PartialOrd for Types<M, N> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl<M, N> Ord for Types<M, N> {
    fn cmp(&self, _: &Self) -> std::cmp::Ordering {
        std::cmp::Ordering::Equal
    }
}
