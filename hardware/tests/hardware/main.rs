//! Tests hardware detection, warnings, status lights and the generated drawings.

#![expect(clippy::unwrap_used, reason = "a failing test should show where it failed")]

mod drawings;
mod frames;
mod warnings;
