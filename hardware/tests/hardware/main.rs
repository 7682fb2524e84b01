//! Tests hardware detection, warnings, status lights and the generated drawings.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on should say where")]

mod drawings;
mod frames;
mod warnings;
