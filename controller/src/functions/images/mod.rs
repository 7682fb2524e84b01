//! Manages images on the leader. `cluster::functions::images` makes the decisions.
//!
//! - [`resolver`]: the loop that resolves image names before replicas are placed
//! - [`credentials`]: registry credentials from secrets
//! - [`fresh`]: refreshes the nodes' image lists before a deployment
//! - [`http`], [`node`]: the routes for users and for agents

pub(crate) mod credentials;
pub(super) mod fresh;
pub(crate) mod http;
pub(crate) mod node;

pub(crate) mod resolver;
