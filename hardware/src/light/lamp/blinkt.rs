//! Drives the eight APA102 pixels of a Blinkt! LED strip. It uses bit-banging, because the strip's two pins are not on
//! the SPI bus.

use api::nodes::light::PIXELS;

use super::{Lamp, LightError, Pins};
use crate::light::{Frame, Rgb};

/// GPIO number of the data line.
pub const DATA: u8 = api::nodes::light::BLINKT_PINS[0];
/// GPIO number of the clock line.
pub const CLOCK: u8 = api::nodes::light::BLINKT_PINS[1];

/// The pixels' global brightness, out of 31. At full brightness, a white strip is dazzling and draws 0.4 A.
const DIMMER: u8 = 7;
/// The number of trailing clock pulses that shift the data to the last pixel. One pixel variant needs more than 32.
pub const END_CLOCKS: usize = 36;

/// A Blinkt! LED strip on the GPIO header. There is no way to detect whether one is connected.
pub struct Blinkt {
    pins: Box<dyn Pins>,
    shown: Option<[Rgb; PIXELS]>,
}

impl Blinkt {
    /// Creates a Blinkt! driver. `pins` holds the data pin, then the clock pin.
    pub fn new(pins: Box<dyn Pins>) -> Self {
        Self { pins, shown: None }
    }

    fn clock_out(&mut self, bit: bool) -> Result<(), LightError> {
        self.pins.set(&[bit, false])?;
        // The pixels sample the data on the rising clock edge.
        self.pins.set(&[bit, true])
    }
}

impl Lamp for Blinkt {
    fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
        if self.shown == Some(frame.strip) {
            return Ok(());
        }
        // If the transfer fails partway, the pixels' state is unknown.
        self.shown = None;
        for byte in encode(&frame.strip, DIMMER) {
            for bit in (0..8).rev() {
                self.clock_out(byte >> bit & 1 == 1)?;
            }
        }
        for _ in 0..END_CLOCKS {
            self.clock_out(false)?;
        }
        self.pins.set(&[false, false])?;
        self.shown = Some(frame.strip);
        Ok(())
    }
}

impl Drop for Blinkt {
    fn drop(&mut self) {
        let _ = self.show(&Frame::DARK);
    }
}

impl std::fmt::Debug for Blinkt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Blinkt")
            .field("shown", &self.shown)
            .finish_non_exhaustive()
    }
}

/// Encodes `pixels` as four zero bytes, followed by each pixel's brightness (0 to 31), blue, green and red. The caller
/// must then send [`END_CLOCKS`] zero bits.
pub fn encode(pixels: &[Rgb; PIXELS], dimmer: u8) -> [u8; 4 + 4 * PIXELS] {
    let mut bytes = [0; 4 + 4 * PIXELS];
    for (group, pixel) in bytes[4..].as_chunks_mut::<4>().0.iter_mut().zip(pixels) {
        group.copy_from_slice(&[0b1110_0000 | dimmer.min(31), pixel.blue, pixel.green, pixel.red]);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::{super::pins::tests::Recorder, *};

    fn first_pixel(colour: Rgb) -> [Rgb; PIXELS] {
        let mut strip = [Rgb::OFF; PIXELS];
        strip[0] = colour;
        strip
    }

    /// Returns the data line's level at each rising clock edge.
    fn clocked(levels: &[Vec<bool>]) -> Vec<bool> {
        levels
            .windows(2)
            .filter(|pair| !pair[0][1] && pair[1][1])
            .map(|pair| {
                assert_eq!(pair[0][0], pair[1][0], "data changes while the clock rises");
                pair[1][0]
            })
            .collect()
    }

    fn bits(bytes: &[u8]) -> Vec<bool> {
        bytes
            .iter()
            .flat_map(|byte| (0..8).rev().map(move |bit| byte >> bit & 1 == 1))
            .collect()
    }

    #[test]
    fn encoding_matches_the_data_sheet() {
        let bytes = encode(&first_pixel(Rgb::new(255, 0, 16)), 3);
        let mut expected = vec![0, 0, 0, 0, 0xe3, 0x10, 0x00, 0xff];
        for _ in 1..PIXELS {
            expected.extend([0xe3, 0, 0, 0]);
        }
        assert_eq!(bytes.to_vec(), expected);
        assert_eq!(encode(&[Rgb::OFF; PIXELS], 200)[4], 0xff);
    }

    #[test]
    fn pixel_data_is_sent_most_significant_bit_first() {
        let pins = Recorder::default();
        let mut lamp = Blinkt::new(Box::new(pins.clone()));
        let strip = first_pixel(Rgb::new(255, 0, 16));
        lamp.show(&Frame { strip, ..Frame::DARK }).unwrap();
        let levels = pins.take_levels();
        let mut expected = bits(&encode(&strip, DIMMER));
        expected.extend([false; END_CLOCKS]);
        assert_eq!(expected.len(), 324);
        assert_eq!(clocked(&levels), expected);
        assert_eq!(levels.last().unwrap(), &[false, false], "the clock idles low");
    }

    #[test]
    fn unchanged_pixels_are_not_resent() {
        let pins = Recorder::default();
        let mut lamp = Blinkt::new(Box::new(pins.clone()));
        lamp.show(&Frame::DARK).unwrap();
        assert!(!pins.take_levels().is_empty());
        lamp.show(&Frame {
            level: 9,
            ..Frame::DARK
        })
        .unwrap();
        assert!(pins.take_levels().is_empty());
    }

    #[test]
    fn pixels_turn_off_on_drop() {
        let pins = Recorder::default();
        let mut lamp = Blinkt::new(Box::new(pins.clone()));
        let strip = [Rgb::new(9, 9, 9); PIXELS];
        lamp.show(&Frame { strip, ..Frame::DARK }).unwrap();
        pins.take_levels();
        drop(lamp);
        assert_eq!(
            clocked(&pins.take_levels())[..288],
            bits(&encode(&[Rgb::OFF; PIXELS], DIMMER))
        );
    }
}
