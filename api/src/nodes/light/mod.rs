//! The state that a node's status light displays. The leader sends the state, and the agent overrides the signal for
//! conditions that only the node knows about.
//!
//! To add a signal, start with the table in `signal`. The `cluster` and `agent` crates choose the signal, and
//! `hardware` renders it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::FunctionName;

mod config;
mod quiet;
mod signal;

pub use config::{BLINKT_PINS, LightConfig, ParseLightConfigError};
pub use quiet::{ParseQuietHoursError, QuietHours};
pub use signal::{LightSignal, Look, Strength, Strip};

/// The number of pixels on the longest supported strip.
pub const PIXELS: usize = 8;

/// The number of pixels available for replicas. The strip's last pixel shows the node's signal.
pub const REPLICA_PIXELS: usize = PIXELS - 1;

/// The state of a node's status light.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Light {
    /// The most important signal. An unknown signal is treated as `joined`.
    pub says: LightSignal,
    /// Invocations per second on this node.
    pub calls_per_second: f64,
    /// Brightness in percent. At 0 the light is off, except for the `identify` signal.
    pub brightness: u8,
    /// The replicas on this node, in pixel order. Replicas that do not fit are not shown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replicas: Vec<ReplicaLight>,
}

impl Light {
    /// Creates a light that shows `signal` at the default brightness, with no calls or replicas.
    pub fn of(signal: LightSignal) -> Self {
        Self {
            says: signal,
            ..Self::default()
        }
    }
}

impl Default for Light {
    fn default() -> Self {
        Self {
            says: LightSignal::default(),
            calls_per_second: 0.0,
            brightness: LightSettings::BRIGHTNESS,
            replicas: Vec::new(),
        }
    }
}

/// A replica as shown on an LED strip, in its function's colour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReplicaLight {
    /// The function.
    pub function: FunctionName,
    /// The replica's state.
    #[serde(default)]
    pub glow: Glow,
}

/// The state of a replica as shown on an LED strip. An unknown state is treated as `asleep`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Glow {
    /// The replica accepts invocations.
    Ready,
    /// The replica is starting.
    Starting,
    /// The replica is paused until it is called.
    #[default]
    Asleep,
}

/// The settings for all status lights in the bramble.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LightSettings {
    /// Brightness in percent. At 0 the lights are off, except for the `identify` signal.
    pub brightness: u8,
    /// The daily period during which the lights stay off, in the leader's local time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quiet: Option<QuietHours>,
}

impl LightSettings {
    /// Default brightness, in percent.
    pub const BRIGHTNESS: u8 = 50;

    /// Returns the brightness at this minute of the day, in percent.
    pub fn brightness_at(self, minute_of_day: u16) -> u8 {
        match self.quiet {
            Some(quiet) if quiet.contains(minute_of_day) => 0,
            _ => self.brightness.min(100),
        }
    }
}

impl Default for LightSettings {
    fn default() -> Self {
        Self {
            brightness: Self::BRIGHTNESS,
            quiet: None,
        }
    }
}
