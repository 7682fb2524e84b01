//! Deployed functions, with their source code, images and secrets.

mod action;
pub(crate) mod apply;
mod function;
pub mod images;
pub mod secrets;
pub mod source;

pub use action::FunctionAction;
pub use function::Function;
