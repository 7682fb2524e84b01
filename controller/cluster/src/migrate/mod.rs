//! Converts what earlier releases stored, so that features know only today's shape.
//!
//! A controller gets its state from a snapshot or by replaying the log, and may run the previous release. A conversion
//! on loading must therefore leave the outcome of every later command unchanged, and its result must be readable by the
//! previous release. The other [`conversions`] are commands.

pub(crate) mod commands;
pub(crate) mod events;

pub use commands::{conversions, switches};

use crate::State;

/// Converts a state that has just been decoded. Every stored or received state passes through here.
pub(crate) fn state(state: &mut State) {
    events::derive(state);
}
