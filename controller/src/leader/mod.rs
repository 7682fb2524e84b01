//! The leader's core: the sync server, the reconciler, and proposing changes.

pub(crate) mod change;
pub(crate) mod clock;
pub(crate) mod reconciler;
pub(crate) mod sync_server;
pub(crate) mod vault;
