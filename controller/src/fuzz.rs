//! Exposes private parsers to the `fuzz` crate.

pub use crate::{
    backup::fuzz::{read_backup, seal_backup},
    functions::builds::fuzz::rewrite_dockerfile,
};
