//! Settings of the whole bramble, and the settings file of one node.

pub mod file;
pub mod general;
pub mod https;
pub mod proxy;
