//! Decides how many replicas each function needs, and where they run.

mod action;
pub(crate) mod apply;
pub mod autoscale;
pub mod capacity;
pub mod fit;
pub(crate) mod index;
pub mod occupancy;
pub mod packages;
pub mod plan;
mod preconditions;
pub(crate) mod probation;
mod replica;
pub mod routes;
pub mod schedule;
pub mod sleep;
pub mod workers;

pub use action::PlacementAction;
pub use preconditions::{FunctionPrecondition, NodePrecondition, Preconditions};
pub use replica::{PhaseChange, Placement, Replica};
