//! Exposes private parsers to the `fuzz` crate.

pub use crate::{
    backup::fuzz::{decrypt_age, encrypt_age, read_archive, read_backup, seal_backup},
    functions::builds::fuzz::rewrite_dockerfile,
};
