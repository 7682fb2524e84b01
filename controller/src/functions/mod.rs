//! Deploys functions, and manages their source code, images and secrets.

pub(crate) mod builds;
pub(crate) mod images;
pub(crate) mod openfaas;
pub(crate) mod registry;
pub(crate) mod secrets;
pub(crate) mod source;
pub(crate) mod store;
pub(crate) mod templates;
