//! Exposes private parsers to the `fuzz` and `tests` crates.

pub use crate::{
    backup::fuzz::{decrypt_age, encrypt_age, read_archive, read_backup, seal_backup, seal_backup_with},
    functions::builds::fuzz::rewrite_dockerfile,
};
