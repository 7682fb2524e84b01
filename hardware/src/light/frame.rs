//! Computes a light's frames from its signal and the time since the signal started.

use std::time::Duration;

use api::{
    FunctionName,
    ids::DEFAULT_NAMESPACE,
    nodes::light::{Glow, Light, LightSignal, PIXELS, REPLICA_PIXELS, ReplicaLight, Strength, Strip},
};

use super::{
    colour::{Rgb, dimmed},
    pattern::{Pattern, ms},
};

/// The output at one instant, for every kind of lamp.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    /// The brightness of a plain LED, from 0 to 255. An LED that cannot be dimmed is on above 0.
    pub level: u8,
    /// The colour of an RGB LED.
    pub colour: Rgb,
    /// The pixel colours of an LED strip.
    pub strip: [Rgb; PIXELS],
}

impl Frame {
    /// A frame with every LED off.
    pub const DARK: Self = Self {
        level: 0,
        colour: Rgb::OFF,
        strip: [Rgb::OFF; PIXELS],
    };
}

/// The minimum brightness of the *Identify* signal, in percent. That signal must always be visible, because a user
/// requested it.
const MIN_IDENTIFY_BRIGHTNESS: u8 = 30;
/// How long each step of a moving pattern on the LED strip lasts.
const STEP_MS: u64 = 250;
/// The number of steps to the end of the strip and back.
const SWEEP_STEPS: usize = 2 * (PIXELS - 1);
/// The blink pattern for the pixel of a starting replica.
const REPLICA_STARTING: Pattern = Pattern(&[500, 500]);

/// Returns the frame to show for `status`. `elapsed` is the time since its signal started.
pub fn frame(status: &Light, elapsed: Duration) -> Frame {
    let brightness = brightness(status);
    if brightness == 0 {
        return Frame::DARK;
    }
    let time = ms(elapsed);
    let (is_lit, _) = Pattern::of(status.says).at(time);
    let strength = dimmed(strength(status), brightness);
    let steady = Rgb::from(status.says.look().colour).dimmed(strength);
    let colour = if is_lit { steady } else { Rgb::OFF };
    Frame {
        level: if is_lit { dimmed(255, strength) } else { 0 },
        colour,
        strip: strip(status, time, colour, steady, brightness),
    }
}

/// Returns how long the frame at `elapsed` stays unchanged, from 1 ms to 1 s.
pub fn changes_in(status: &Light, elapsed: Duration) -> Duration {
    const MAX_MS: u64 = 1000;
    if brightness(status) == 0 {
        return Duration::from_millis(MAX_MS);
    }
    let time = ms(elapsed);
    let (_, rhythm) = Pattern::of(status.says).at(time);
    let pixels = match status.says.look().strip {
        Strip::Filling | Strip::Running => STEP_MS - time % STEP_MS,
        Strip::Replicas => REPLICA_STARTING.at(time).1,
        Strip::SteadyReplicas | Strip::Whole | Strip::First => MAX_MS,
    };
    Duration::from_millis(rhythm.min(pixels).min(MAX_MS))
}

fn brightness(status: &Light) -> u8 {
    match status.says {
        LightSignal::Identify => status.brightness.clamp(MIN_IDENTIFY_BRIGHTNESS, 100),
        _ => status.brightness.min(100),
    }
}

/// Returns the signal's brightness in percent. An idle node is dim, and gets brighter with the call rate.
fn strength(status: &Light) -> u8 {
    const REST: u8 = 40;
    match status.says.look().strength {
        Strength::Full => 100,
        Strength::Rest => REST,
        Strength::Work => {
            // Perceived brightness is logarithmic, so each tenfold increase in the call rate adds the same amount of
            // brightness, up to 1,000 calls per second.
            let decades = (1.0 + status.calls_per_second.max(0.0)).log10().min(3.0);
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "between 0 and 60"
            )]
            let boost = (decades * 20.0) as u8;
            REST + boost
        }
    }
}

/// Returns the strip's pixels. `current` is the signal's colour right now, and `steady` is its colour when lit.
fn strip(status: &Light, time: u64, current: Rgb, steady: Rgb, brightness: u8) -> [Rgb; PIXELS] {
    let mut strip = [Rgb::OFF; PIXELS];
    let step = |steps: usize| usize::try_from(time / STEP_MS % steps as u64).unwrap_or(0);
    let mut replicas = |blinks: bool| {
        for (pixel, replica) in strip[..REPLICA_PIXELS].iter_mut().zip(&status.replicas) {
            let colour = colour_of(&replica.function);
            *pixel = colour.dimmed(glow(replica, blinks, time, brightness));
        }
        strip[REPLICA_PIXELS] = current;
    };
    match status.says.look().strip {
        Strip::Replicas => replicas(true),
        Strip::SteadyReplicas => replicas(false),
        Strip::Whole => strip.fill(current),
        Strip::First => strip[0] = current,
        Strip::Filling => strip[..=step(PIXELS)].fill(steady),
        Strip::Running => strip[step(SWEEP_STEPS).min(SWEEP_STEPS - step(SWEEP_STEPS))] = steady,
    }
    strip
}

/// Returns a function's colour. Functions with the same name in different namespaces usually get different colours.
fn colour_of(function: &FunctionName) -> Rgb {
    match function.namespace() {
        DEFAULT_NAMESPACE => Rgb::for_function(function.name()),
        _ => Rgb::for_function(&function.to_string()),
    }
}

/// Returns the brightness of a replica's pixel, in percent.
fn glow(replica: &ReplicaLight, blinks: bool, time: u64, brightness: u8) -> u8 {
    let share = match replica.glow {
        Glow::Ready => 100,
        Glow::Asleep => 12,
        Glow::Starting if !blinks => 50,
        Glow::Starting if REPLICA_STARTING.at(time).0 => 100,
        Glow::Starting => 0,
    };
    dimmed(brightness, share)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brightness_increases_with_the_call_rate() {
        let strength = |calls_per_second| {
            strength(&Light {
                calls_per_second,
                ..Light::of(LightSignal::Working)
            })
        };
        assert_eq!(strength(0.0), super::strength(&Light::of(LightSignal::Joined)));
        assert!(strength(1.0) < strength(10.0) && strength(10.0) < strength(100.0));
        assert_eq!(strength(f64::INFINITY), 100);
        assert_eq!(strength(f64::NAN), strength(0.0));
    }

    #[test]
    fn function_colour_depends_on_the_namespace() {
        let colour = |name: &str| colour_of(&name.parse().unwrap());
        assert_eq!(colour("hello"), Rgb::for_function("hello"));
        assert_ne!(colour("hello"), colour("hello.lab"));
    }
}
