//! Finds, joins and leaves brambles, and handles join requests from other nodes.

pub(crate) mod candidate;
pub(crate) mod discovery;
pub(crate) mod join_handler;
pub(crate) mod meetings;
pub(crate) mod presence;
pub(crate) mod saved;
pub(crate) mod search;
