//! Deployed functions, with their source code, images and secrets.

pub(crate) mod apply;
pub mod images;
pub mod secrets;
pub mod source;
