//! Reads text that people type and save: their files, and the durations and patterns in them. Also what every program
//! needs around text: hexadecimal digits, files that are replaced as a whole, and metrics.
//!
//! In a crate of its own because every program reads such text, also the small ones of functions, which depend on no
//! other crate. Without any dependency.
//!
//! Not here: the meaning of a setting, a table or a stack file.

#![cfg_attr(not(test), warn(missing_docs))]

mod causes;
pub mod duration;
mod files;
pub mod glob;
mod hex;
pub mod ignored;
pub mod metrics;
mod replace;

pub use causes::with_causes;
pub use files::{decode, is_unmarked_utf16, letters, marked, straighten};
pub use hex::{hex, unhex};
pub use replace::replace;
