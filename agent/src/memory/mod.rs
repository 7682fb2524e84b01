//! Decides which replicas are loaded, frozen and unloaded, and how many sandboxes are kept ready.
//!
//! [`plan`] is a pure function of one [`Snapshot`], and remembers nothing. [`crate::replicas`] takes the snapshots and
//! turns the plans into steps. The constants are in [`api::memory::tuning`].

mod planner;
mod queue;
mod snapshot;
mod spares;
#[cfg(test)]
pub(crate) mod tests;

pub use planner::{Plan, plan};
pub use snapshot::{Class, Entry, Need, Snapshot};
