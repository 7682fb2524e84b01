//! Makes calls wait until a replica exists and is loaded, and keeps it loaded while it has work.

pub(crate) mod abandoned;
pub(crate) mod backlog;
pub(crate) mod blame;
pub(crate) mod holding;
pub(crate) mod loading;
pub(crate) mod nested;
pub(crate) mod waiting;
