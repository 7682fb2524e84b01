//! Decides how many replicas each function needs, and where they run.

pub(crate) mod apply;
pub mod autoscale;
pub mod capacity;
pub mod fit;
pub mod occupancy;
pub mod plan;
pub mod routes;
pub mod schedule;
pub mod sleep;
