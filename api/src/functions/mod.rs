//! Functions: their deployments, source code, images and secrets.

pub mod builds;
pub mod fit;
pub mod health_check;
pub mod images;
pub mod imports;
pub mod logs;
pub mod openfaas;
pub mod sandboxes;
pub mod secrets;
pub mod source;
pub mod spec;
pub mod stack;
pub mod store;
pub mod template_packages;
pub mod templates;
