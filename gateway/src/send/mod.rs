//! Makes one attempt at sending a call to a replica.

pub(crate) mod deliver;
pub(crate) mod tunnel;
