//! Deployed functions, with their source code, data files, images and secrets.

mod action;
pub(crate) mod apply;
pub mod data;
pub mod fallback;
pub mod folders;
mod function;
pub mod images;
mod mobility;
pub mod secrets;
pub mod source;
mod suspension;
pub mod versions;

pub use action::FunctionAction;
pub use function::Function;
pub use mobility::Mobility;
