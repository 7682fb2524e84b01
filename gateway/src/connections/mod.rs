//! The connections to local replicas and to other nodes, which the route table keeps.

pub(crate) mod local;
pub(crate) mod remote;
