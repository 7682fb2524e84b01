//! Chooses a replica for a call, and another if that one fails.

pub(crate) mod arrival;
pub(crate) mod choose;
pub(crate) mod retry;
pub(crate) mod router;
