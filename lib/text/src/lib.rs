//! Parses text that users write: settings files, durations and patterns. Also has small shared helpers for hexadecimal,
//! error chains and metrics.
//!
//! It is a separate crate without dependencies, because the small programs that run inside functions use it too.
//! Interpreting settings is left to the callers.

#![cfg_attr(not(test), warn(missing_docs))]

mod causes;
pub mod duration;
mod files;
pub mod glob;
mod hex;
pub mod ignored;
pub mod metrics;

pub use causes::with_causes;
pub use files::{decode, decode_verbatim, decode_with_bom, is_utf16_without_bom};
pub use hex::{hex, unhex};
