//! Runs this node's controller, and reaches the leader on behalf of the other modules.

pub(crate) mod ask;
pub(crate) mod card_password;
pub(crate) mod raft_peers;
pub(crate) mod supervisor;
pub(crate) mod warnings;
