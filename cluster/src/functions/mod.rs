//! Deployed functions, with their source code, images and secrets.

pub(crate) mod apply;
mod function;
pub mod images;
pub mod secrets;
pub mod source;

pub use function::Function;
