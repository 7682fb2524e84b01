//! Drives a plain or RGB LED on GPIO pins, which can only be on or off.

use super::{Lamp, LightError, Pins};
use crate::light::{Frame, Rgb};

/// One LED on a pin.
pub struct Gpio {
    pins: Box<dyn Pins>,
    inverted: bool,
}

impl Gpio {
    /// Creates an LED on a single pin. Set `inverted` if it is active low.
    pub fn new(pins: Box<dyn Pins>, inverted: bool) -> Self {
        Self { pins, inverted }
    }
}

impl Lamp for Gpio {
    fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
        self.pins.set(&[(frame.level > 0) != self.inverted])
    }
}

impl Drop for Gpio {
    fn drop(&mut self) {
        let _ = self.show(&Frame::DARK);
    }
}

/// An RGB LED on three pins, in the order red, green, blue.
pub struct ThreeColours {
    pins: Box<dyn Pins>,
    inverted: bool,
}

impl ThreeColours {
    /// Creates an RGB LED on three `pins`. Set `inverted` if it is active low (common anode).
    pub fn new(pins: Box<dyn Pins>, inverted: bool) -> Self {
        Self { pins, inverted }
    }
}

impl Lamp for ThreeColours {
    fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
        self.pins
            .set(&primaries(frame.colour).map(|lit| lit != self.inverted))
    }
}

impl Drop for ThreeColours {
    fn drop(&mut self) {
        let _ = self.show(&Frame::DARK);
    }
}

/// Approximates `colour` by turning on each channel that is at least half as bright as the brightest.
fn primaries(colour: Rgb) -> [bool; 3] {
    let channels = [colour.red, colour.green, colour.blue];
    let brightest = channels.into_iter().max().unwrap_or(0);
    channels.map(|channel| channel > 0 && channel >= brightest / 2)
}

macro_rules! debug {
    ($($lamp:ident)*) => {$(
        impl std::fmt::Debug for $lamp {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($lamp)).field("inverted", &self.inverted).finish_non_exhaustive()
            }
        }
    )*};
}
debug!(Gpio ThreeColours);

#[cfg(test)]
mod tests {
    use api::nodes::light::LightSignal;

    use super::{super::pins::tests::Recorder, *};

    fn level(level: u8) -> Frame {
        Frame { level, ..Frame::DARK }
    }

    #[test]
    fn gpio_led_is_on_at_any_nonzero_brightness() {
        let pins = Recorder::default();
        let mut lamp = Gpio::new(Box::new(pins.clone()), false);
        lamp.show(&level(3)).unwrap();
        lamp.show(&level(0)).unwrap();
        lamp.show(&level(255)).unwrap();
        drop(lamp);
        assert_eq!(pins.take_levels(), [[true], [false], [true], [false]]);

        let mut lamp = Gpio::new(Box::new(pins.clone()), true);
        lamp.show(&level(255)).unwrap();
        drop(lamp);
        assert_eq!(pins.take_levels(), [[false], [true]]);
    }

    #[test]
    fn rgb_led_shows_the_nearest_colour() {
        let pins = Recorder::default();
        let mut lamp = ThreeColours::new(Box::new(pins.clone()), false);
        for colour in [
            Rgb::new(255, 255, 255),
            Rgb::new(2, 1, 0),
            Rgb::new(0, 12, 51),
            Rgb::OFF,
        ] {
            lamp.show(&Frame {
                colour,
                ..Frame::DARK
            })
            .unwrap();
        }
        drop(lamp);
        assert_eq!(
            pins.take_levels(),
            [
                [true, true, true],
                [true, true, false],
                [false, false, true],
                [false; 3],
                [false; 3]
            ]
        );
    }

    #[test]
    fn common_anode_led_is_active_low() {
        let pins = Recorder::default();
        let mut lamp = ThreeColours::new(Box::new(pins.clone()), true);
        lamp.show(&Frame {
            colour: Rgb::new(0, 0, 9),
            ..Frame::DARK
        })
        .unwrap();
        assert_eq!(pins.take_levels(), [[true, true, false]]);
    }

    #[test]
    fn no_signal_is_pure_red_or_green_on_an_rgb_led() {
        for signal in LightSignal::ALL {
            for percent in [100, 50, 20, 5] {
                let shown = primaries(Rgb::from(signal.look().colour).dimmed(percent));
                assert!(
                    shown != [true, false, false] && shown != [false, true, false],
                    "{signal:?}"
                );
            }
        }
    }
}
