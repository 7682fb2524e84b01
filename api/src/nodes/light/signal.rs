//! The table of status light signals, with their meanings and appearance.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The meaning and appearance of a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Look {
    /// The meaning, as shown to users.
    pub meaning: &'static str,
    /// A description of the blink pattern.
    pub rhythm: &'static str,
    /// The pattern as pairs of on and off times, in milliseconds.
    pub rhythm_ms: &'static [u16],
    /// Red, green and blue, from 0 to 255 each.
    pub colour: [u8; 3],
    /// The relative brightness.
    pub strength: Strength,
    /// The layout on an LED strip.
    pub strip: Strip,
}

/// The brightness of a signal, relative to the configured brightness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strength {
    /// Full brightness.
    Full,
    /// Dimmed, because the node is idle.
    Rest,
    /// Starts at the idle brightness, and gets brighter as the node handles more invocations.
    Work,
}

/// The layout of a signal on an LED strip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strip {
    /// The signal on the last pixel, the replicas on the others.
    Replicas,
    /// Like `Replicas`, but starting replicas do not blink, to stay within the limit on flashes per second.
    SteadyReplicas,
    /// The signal on all pixels.
    Whole,
    /// The signal on the first pixel.
    First,
    /// The pixels light up in turn, starting with the first.
    Filling,
    /// A lit pixel moves to the end and back.
    Running,
}

const WHITE: [u8; 3] = [255, 255, 255];
const BLUE: [u8; 3] = [0, 60, 255];
const LIGHT_BLUE: [u8; 3] = [100, 220, 255];
const PURPLE: [u8; 3] = [150, 60, 255];
const ORANGE: [u8; 3] = [255, 130, 0];
const YELLOW: [u8; 3] = [255, 200, 0];
const PINK: [u8; 3] = [255, 0, 200];

macro_rules! signals {
    ($($(#[$attribute:meta])* $signal:ident $name:literal { $($look:tt)* })*) => {
        /// The signal that a node's status light shows. Signals are listed in increasing priority.
        ///
        /// The leader chooses most signals. The node itself chooses `booting`, `looking`, `waiting`, `cut-off` and
        /// `shutting-down`, because only the node knows about these states.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        pub enum LightSignal {
            $($(#[$attribute])* #[serde(rename = $name)] $signal,)*
        }

        impl LightSignal {
            /// All signals.
            pub const ALL: &[Self] = &[$(Self::$signal),*];

            /// Returns the signal's short, stable name, for use in messages, files and programs.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$signal => $name),* }
            }

            /// Returns the signal's meaning and appearance.
            pub const fn look(self) -> &'static Look {
                match self { $(Self::$signal => &Look { $($look)* }),* }
            }
        }
    };
}

signals! {
    /// The node is booting.
    Booting "booting" {
        meaning: "Starting up. This takes about a minute.",
        rhythm: "one second on, one second off",
        rhythm_ms: &[1000, 1000],
        colour: WHITE,
        strength: Strength::Full,
        strip: Strip::Filling,
    }
    /// The node is looking for its bramble.
    Looking "looking" {
        meaning: "Looking for its bramble.",
        rhythm: "one short flash every second",
        rhythm_ms: &[100, 900],
        colour: BLUE,
        strength: Strength::Full,
        strip: Strip::Running,
    }
    /// The node is waiting for a user to admit it.
    Waiting "waiting" {
        meaning: "Waiting to be admitted. Select Admit in the portal.",
        rhythm: "two short flashes every second",
        rhythm_ms: &[100, 200, 100, 600],
        colour: BLUE,
        strength: Strength::Full,
        strip: Strip::Whole,
    }
    /// The node has joined and is idle.
    #[default]
    Joined "joined" {
        meaning: "Connected and idle.",
        rhythm: "on, with a short gap every two seconds",
        rhythm_ms: &[1850, 150],
        colour: BLUE,
        strength: Strength::Rest,
        strip: Strip::Replicas,
    }
    /// The node is the leader and is idle.
    Leader "master" {
        meaning: "Leader, idle.",
        rhythm: "on, with two short gaps every two seconds",
        rhythm_ms: &[1550, 150, 150, 150],
        colour: LIGHT_BLUE,
        strength: Strength::Rest,
        strip: Strip::Replicas,
    }
    /// The node is handling invocations.
    Working "working" {
        meaning: "Handling calls. Brighter means busier.",
        rhythm: "on, with a short gap every second",
        rhythm_ms: &[850, 150],
        colour: BLUE,
        strength: Strength::Work,
        strip: Strip::Replicas,
    }
    /// The node is the leader and is handling invocations.
    LeaderWorking "master-working" {
        meaning: "Leader, handling calls. Brighter means busier.",
        rhythm: "on, with two short gaps every second",
        rhythm_ms: &[550, 150, 150, 150],
        colour: LIGHT_BLUE,
        strength: Strength::Work,
        strip: Strip::Replicas,
    }
    /// A replica is starting.
    Starting "starting" {
        meaning: "A replica is starting.",
        rhythm: "short, medium and long flashes, repeating",
        rhythm_ms: &[200, 200, 400, 200, 800, 200],
        colour: PURPLE,
        strength: Strength::Full,
        strip: Strip::Replicas,
    }
    /// The SD card has a problem.
    WarningCard "warning-card" {
        meaning: "SD card problem. See the portal for details.",
        rhythm: "one long flash and three short ones, repeating",
        rhythm_ms: &[800, 200, 200, 200, 200, 200, 200, 600],
        colour: ORANGE,
        strength: Strength::Full,
        strip: Strip::SteadyReplicas,
    }
    /// The node is too hot.
    WarningHeat "warning-heat" {
        meaning: "Too hot. See the portal for details.",
        rhythm: "one long flash and two short ones, repeating",
        rhythm_ms: &[800, 200, 200, 200, 200, 600],
        colour: ORANGE,
        strength: Strength::Full,
        strip: Strip::SteadyReplicas,
    }
    /// The power supply is too weak.
    WarningPower "warning-power" {
        meaning: "The power supply is too weak. See the portal for details.",
        rhythm: "one long flash and one short one, repeating",
        rhythm_ms: &[800, 200, 200, 600],
        colour: ORANGE,
        strength: Strength::Full,
        strip: Strip::SteadyReplicas,
    }
    /// The node cannot reach the others. Its replicas keep running.
    CutOff "cut-off" {
        meaning: "Cut off from the other Pis. Check the network cable and the switch.",
        rhythm: "blinking once a second",
        rhythm_ms: &[500, 500],
        colour: YELLOW,
        strength: Strength::Full,
        strip: Strip::Whole,
    }
    /// The node is shutting down or writing to a USB stick. Do not unplug the node or the stick.
    ShuttingDown "shutting-down" {
        meaning: "Shutting down or saving a backup to a USB stick. Do not unplug anything.",
        rhythm: "on, with a half-second gap every two seconds",
        rhythm_ms: &[1500, 500],
        colour: WHITE,
        strength: Strength::Full,
        strip: Strip::First,
    }
    /// A user asked the node to identify itself. This is shown even when lights are off.
    Identify "identify" {
        meaning: "Blinking because someone selected Identify.",
        rhythm: "blinking twice a second",
        rhythm_ms: &[250, 250],
        colour: PINK,
        strength: Strength::Full,
        strip: Strip::Whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_serialised_by_name() {
        for signal in LightSignal::ALL {
            assert_eq!(serde_json::to_value(signal).unwrap(), signal.name());
        }
    }

    #[test]
    fn signals_are_ordered_by_priority() {
        assert!(LightSignal::ALL.is_sorted());
        assert!(LightSignal::Identify > LightSignal::CutOff);
        assert!(LightSignal::WarningPower > LightSignal::WarningCard);
        assert!(LightSignal::WarningCard > LightSignal::Starting);
        assert!(LightSignal::Starting > LightSignal::Leader && LightSignal::Leader > LightSignal::Joined);
    }
}
