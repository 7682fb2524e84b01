//! Displays a node's status (`api::nodes::light`) on a lamp.
//!
//! ```text
//! Light ──► frame(light, time): pure ──► Lamp: one LED, three colours, eight pixels, a terminal
//! ```
//!
//! The pattern alone identifies each signal, so one LED is enough and colour vision is not required: mostly off with
//! short flashes for a node outside the bramble, mostly on with short gaps for a member, long and short flashes for a
//! warning, and even blinking during boot. Colours and pixels only add detail. No signal flashes more than three times
//! a second, resembles the Pi firmware's boot error codes (groups of short flashes after two seconds off), or stays
//! unchanged for more than two seconds, so a frozen light means a dead node.
//!
//! The leader chooses the signal, except for local states, for which the agent does.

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
