//! Talks to the leader: sends this node's reports and tracks the bramble's members.

pub(crate) mod channels;
pub(crate) mod counts;
mod flood;
pub(crate) mod heartbeat;
pub(crate) mod members;
mod reported;
mod rotation;
mod screen;
pub(crate) mod sync;
