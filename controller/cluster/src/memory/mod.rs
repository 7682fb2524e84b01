//! The leader's side of [`api::memory`]: whether a replica fits a node, and which node suits it best.
//!
//! A replica that must stay up needs a reservation. A replica that may sleep only has to fit in the node's cache,
//! because the node unloads others to run it. [`crate::placement`] applies these rules.

pub(crate) mod amounts;
pub(crate) mod pools;
mod room;
mod spread;
#[cfg(test)]
mod tests;

pub(crate) use room::{Footprint, Room};
pub(crate) use spread::{Affinity, is_much_fuller, sleeping_requests};
