//! Encodings of stored and sent values.

#[macro_use]
pub mod string_ids;

pub mod any_case;
pub mod checksum;
pub(crate) mod tolerant;
pub mod versioned;
pub mod yaml;
