//! Displays a node's status (`api::nodes::light`) on a lamp.
//!
//! ```text
//! Light ──► frame(light, time): pure ──► Lamp: one LED, three colours, eight pixels, a terminal
//! ```
//!
//! The blink pattern alone identifies each signal, so one LED is enough and colour vision is not required. Colours and
//! pixels only add detail.
//!
//! - Outside the bramble: mostly off, with short flashes.
//! - Member: mostly on, with short gaps.
//! - Warning: long and short flashes.
//! - Booting: steady blinking.
//!
//! No signal flashes more than three times a second, or resembles the Pi firmware's boot error codes (groups of short
//! flashes after two seconds off). Every signal changes at least every two seconds, so a frozen light means a dead
//! node.
//!
//! The agent chooses the signal for the node's local states, and the leader chooses it otherwise.

mod colour;
mod flash_limiter;
mod frame;
pub mod lamp;
mod pattern;
mod player;
pub mod svg;

pub use api::nodes::light::LightConfig;

pub use self::{
    colour::Rgb,
    frame::{Frame, changes_in, frame},
    lamp::{Lamp, LightError},
    player::Player,
};
