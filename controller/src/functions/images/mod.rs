//! The leader's part in handling images: resolving names before replicas are placed, receiving, listing and removing
//! images.
//!
//! ```text
//!   resolver     the loop that resolves the images of functions
//!   credentials  credentials for registries: from secrets in `docker login` form
//!   fresh        asks the nodes what they hold, before a deployment
//!   push         passes an archive from a user to a node's engine
//!   http         GET, POST and DELETE /api/v1/images
//!   node         requests of agents: images in use, credentials, images they removed
//! ```
//!
//! Not here: decisions (`cluster::functions::images`), requests to a registry ([`crate::functions::registry`]), engines (the agent).

pub(crate) mod credentials;
pub(super) mod fresh;
pub(crate) mod http;
pub(crate) mod node;

pub(crate) mod resolver;
