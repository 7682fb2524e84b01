//! Deployed functions, with their source code, images and secrets.

mod action;
pub(crate) mod apply;
mod function;
pub mod images;
mod mobility;
pub mod secrets;
pub mod source;
mod suspension;

pub use action::FunctionAction;
pub use function::Function;
pub use mobility::Mobility;
