//! Drivers for the lamps (LEDs and LED strips) that display status light frames.
//!
//! A lamp shows one frame at a time and has no timer of its own, so the light freezes if the process hangs or dies.
//! Dropping a lamp turns it off, or hands control of it back to the kernel.

use std::{error::Error, io, path::Path};

use super::{Frame, LightConfig};

mod blinkt;
mod gpio;
mod led;
mod memory;
mod pins;
mod polarity;
mod terminal;

pub use self::{
    blinkt::{Blinkt, CLOCK as BLINKT_CLOCK, DATA as BLINKT_DATA, END_CLOCKS, encode},
    gpio::{Gpio, ThreeColours},
    led::Led,
    memory::Memory,
    pins::Pins,
    terminal::Terminal,
};

/// A device that shows frames.
pub trait Lamp: Send {
    /// Shows `frame` until the next call. Blocks for at most a few milliseconds.
    ///
    /// # Errors
    ///
    /// If the device cannot be written to.
    fn show(&mut self, frame: &Frame) -> Result<(), LightError>;

    /// Returns whether the lamp still shows the last frame. It does not while something else is using it.
    fn keeps_frame(&self) -> bool {
        true
    }
}

/// An error from a status light. It does not affect the node's health.
#[derive(Debug, thiserror::Error)]
pub enum LightError {
    /// The kernel lists no such LED.
    #[error(
        "this board has no LED named {wanted} (available: {there}): choose another with `light = \"led:NAME\"`, wire one \
         (docs/operating/wiring), or set `light = \"none\"`"
    )]
    NoLed {
        /// The requested name.
        wanted: String,
        /// The names of the available LEDs.
        there: String,
    },
    /// This machine has no usable GPIO pins.
    #[error("this machine has no usable GPIO pins: set `light = \"onboard\"` or `light = \"none\"`")]
    NoPins,
    /// Permission is denied.
    #[error("no permission to use {what}: run bramble as root, or add its user to the group `{group}`")]
    Denied {
        /// The device.
        what: String,
        /// The group that has access on Raspberry Pi OS.
        group: &'static str,
    },
    /// Another program uses the pins.
    #[error("GPIO {pins} is in use by another program or overlay: stop it, or use other pins")]
    Busy {
        /// The pins.
        pins: String,
    },
    /// Any other device error.
    #[error("failed to use {what}")]
    Failed {
        /// The device.
        what: String,
        /// The cause.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
}

impl LightError {
    fn from_io(what: impl Into<String>, group: &'static str, source: io::Error) -> Self {
        let what = what.into();
        match source.kind() {
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                Self::Denied { what, group }
            }
            _ => Self::Failed {
                what,
                source: Box::new(source),
            },
        }
    }
}

/// Opens the configured light under `root`. Returns `None` if the light is disabled.
///
/// # Errors
///
/// If the light does not exist or cannot be accessed.
pub fn open(config: &LightConfig, root: &Path) -> Result<Option<Box<dyn Lamp>>, LightError> {
    open_with(config, root, &pins::open)
}

/// Opens GPIO pins, given the root directory, the pin numbers and the idle level.
type OpenPins<'a> = &'a dyn Fn(&Path, &[u8], bool) -> Result<Box<dyn Pins>, LightError>;

fn open_with(
    config: &LightConfig,
    root: &Path,
    open_pins: OpenPins<'_>,
) -> Result<Option<Box<dyn Lamp>>, LightError> {
    Ok(Some(match config {
        LightConfig::None => return Ok(None),
        LightConfig::Onboard => Box::new(Led::onboard(root, false)?),
        LightConfig::OnboardInverted => Box::new(Led::onboard(root, true)?),
        LightConfig::Led { name, inverted } => Box::new(Led::named(root, name, *inverted)?),
        LightConfig::Gpio { pin, inverted } => {
            Box::new(Gpio::new(open_pins(root, &[*pin], *inverted)?, *inverted))
        }
        LightConfig::Rgb { pins, inverted } => {
            Box::new(ThreeColours::new(open_pins(root, pins, *inverted)?, *inverted))
        }
        LightConfig::Blinkt => Box::new(Blinkt::new(open_pins(
            root,
            &[blinkt::DATA, blinkt::CLOCK],
            false,
        )?)),
        LightConfig::Terminal => Box::new(Terminal::new(io::stdout())),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{board::tests::tree, light::Rgb};

    #[test]
    fn each_light_setting_opens_the_expected_pins() {
        let root = tree(&[
            ("sys/class/leds/ACT/brightness", "0\n"),
            ("sys/class/leds/ACT/max_brightness", "255\n"),
            ("sys/class/leds/ACT/trigger", "none [mmc0]\n"),
        ]);
        for (text, expected) in [
            ("none", None),
            ("onboard", Some("")),
            ("led:ACT", Some("")),
            ("gpio:17", Some("17")),
            ("rgb:17,27,22", Some("17,27,22")),
            ("blinkt", Some("23,24")),
        ] {
            let requested = parking_lot::Mutex::new(String::new());
            let opened = open_with(&text.parse().unwrap(), root.path(), &|_, pins, _| {
                *requested.lock() = pins::format_list(pins);
                Ok(Box::new(pins::tests::Recorder::default()))
            });
            let lamp = opened.unwrap();
            assert_eq!(lamp.is_some(), expected.is_some(), "{text}");
            assert_eq!(requested.into_inner(), expected.unwrap_or_default(), "{text}");
            if let Some(mut lamp) = lamp {
                lamp.show(&Frame {
                    level: 255,
                    colour: Rgb::new(1, 2, 3),
                    ..Frame::DARK
                })
                .unwrap();
            }
        }
    }

    #[test]
    fn missing_light_error_suggests_disabling_the_light() {
        let root = tree(&[]);
        for text in ["onboard", "led:bramble", "gpio:17", "rgb:17,27,22", "blinkt"] {
            let error = open(&text.parse().unwrap(), root.path())
                .err()
                .unwrap()
                .to_string();
            assert!(error.contains("light = \"none\""), "{text}: {error}");
        }
    }
}
