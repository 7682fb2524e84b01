//! Settings that apply to the whole bramble.

pub(crate) mod apply;
pub mod https;
