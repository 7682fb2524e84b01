//! The leader's routes for jobs. `cluster::jobs` makes the decisions, and `node::jobs` serves `/map/`.

mod coordinators;
mod http;

pub(crate) use coordinators::node_routes;
pub(crate) use http::routes;
