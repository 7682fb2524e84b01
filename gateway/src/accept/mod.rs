//! Takes a call from a client or another node, checks it, and makes the response safe to return.

pub(crate) mod confine;
pub(crate) mod cookies;
pub(crate) mod credentials;
pub(crate) mod hop;
pub(crate) mod invoke;
pub(crate) mod ordinary;
pub(crate) mod prepare;
pub(crate) mod private_errors;
pub(crate) mod protection;
pub(crate) mod revocation;
pub(crate) mod threads;
