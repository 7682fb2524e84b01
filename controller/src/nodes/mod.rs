//! Membership: founding, admitting and removing nodes, choosing controllers, and recovery.

pub(crate) mod attempts;
pub(crate) mod founding;
pub(crate) mod http;
pub(crate) mod meetings;
pub(crate) mod members;
pub(crate) mod power;
pub(crate) mod recovery;
pub(crate) mod standstill;
pub(crate) mod waiting_nodes;
