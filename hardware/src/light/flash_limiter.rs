//! Limits lights to three flashes per second, even across signal changes, because faster flashing can harm people with
//! epilepsy.
//!
//! A flash is a clear rise in brightness after a clear fall. Each LED is tracked separately, and so is the LED strip as
//! a whole. The caller supplies the time.

use std::time::Duration;

use api::nodes::light::PIXELS;

use super::Frame;

/// The number of parts that can flash: the plain LED, the RGB LED, the whole strip and each of its pixels.
const PARTS: usize = 3 + PIXELS;
const SECOND: Duration = Duration::from_secs(1);

/// The recent flashes of each LED, each pixel and the strip as a whole.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FlashLimiter([Part; PARTS]);

#[derive(Clone, Copy, Debug, Default)]
struct Part {
    /// Whether the last clear change in brightness was a rise.
    is_rising: bool,
    /// The peak brightness of the current rise, or the minimum of the current fall.
    extreme: u32,
    /// The times of the last three flashes, oldest first.
    flashed: [Option<Duration>; 3],
}

impl FlashLimiter {
    /// Returns how long `frame` must be delayed, or `None` if it may be shown at `now`.
    pub(super) fn required_delay(&self, frame: &Frame, now: Duration) -> Option<Duration> {
        let parts = self.0.iter().zip(brightness(frame));
        parts
            .filter(|(part, value)| part.would_flash(*value))
            .filter_map(|(part, _)| (part.flashed[0]? + SECOND).checked_sub(now))
            .filter(|wait| !wait.is_zero())
            .max()
    }

    /// Records the frame that is shown from `now` on.
    pub(super) fn record(&mut self, frame: &Frame, now: Duration) {
        for (part, value) in self.0.iter_mut().zip(brightness(frame)) {
            part.record(value, now);
        }
    }
}

impl Part {
    fn would_flash(&self, value: u32) -> bool {
        !self.is_rising && is_clearly_brighter(value, self.extreme)
    }

    fn record(&mut self, value: u32, now: Duration) {
        if self.would_flash(value) {
            let [_, second, third] = self.flashed;
            *self = Self {
                is_rising: true,
                extreme: value,
                flashed: [second, third, Some(now)],
            };
        } else if !self.is_rising {
            self.extreme = self.extreme.min(value);
        } else if is_clearly_brighter(self.extreme, value) {
            (self.is_rising, self.extreme) = (false, value);
        } else {
            self.extreme = self.extreme.max(value);
        }
    }
}

/// Returns whether `value` exceeds `baseline` by more than 25%. The threshold is relative, because the eye perceives
/// brightness as ratios.
fn is_clearly_brighter(value: u32, baseline: u32) -> bool {
    value * 4 > baseline * 5
}

/// Returns the brightness of each part of `frame`.
fn brightness(frame: &Frame) -> [u32; PARTS] {
    let mut parts = [0; PARTS];
    let (leds, pixels) = parts.split_at_mut(PARTS - PIXELS);
    for (part, pixel) in pixels.iter_mut().zip(frame.strip) {
        *part = pixel.luminance();
    }
    leds.copy_from_slice(&[frame.level.into(), frame.colour.luminance(), pixels.iter().sum()]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::light::Rgb;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn level(level: u8) -> Frame {
        Frame { level, ..Frame::DARK }
    }

    #[test]
    fn fourth_flash_within_a_second_is_delayed() {
        let mut limiter = FlashLimiter::default();
        for start in [0, 100, 200] {
            assert_eq!(limiter.required_delay(&level(255), ms(start)), None);
            limiter.record(&level(255), ms(start));
            limiter.record(&level(0), ms(start + 50));
        }
        assert_eq!(limiter.required_delay(&level(255), ms(300)), Some(ms(700)));
        assert_eq!(
            limiter.required_delay(&level(0), ms(300)),
            None,
            "a dark frame is not a flash"
        );
        assert_eq!(limiter.required_delay(&level(255), ms(1000)), None);
    }

    #[test]
    fn rise_from_dim_to_bright_counts_as_a_flash() {
        let mut limiter = FlashLimiter::default();
        for (time, value) in [(0, 100), (50, 40), (100, 100), (150, 40), (200, 100), (250, 40)] {
            limiter.record(&level(value), ms(time));
        }
        assert!(limiter.required_delay(&level(100), ms(300)).is_some());
        assert!(
            limiter.required_delay(&level(45), ms(300)).is_none(),
            "hardly brighter"
        );
    }

    #[test]
    fn flashes_on_different_pixels_count_towards_one_limit() {
        let mut limiter = FlashLimiter::default();
        let lit = |pixel: usize| {
            let mut strip = [Rgb::OFF; PIXELS];
            strip[pixel] = Rgb::new(255, 255, 255);
            Frame { strip, ..Frame::DARK }
        };
        for (n, time) in [(0, 0), (1, 100), (2, 200)] {
            limiter.record(&lit(n), ms(time));
            limiter.record(&Frame::DARK, ms(time + 50));
        }
        assert!(
            limiter.required_delay(&lit(3), ms(300)).is_some(),
            "the strip flashes"
        );
        let mut steady = FlashLimiter::default();
        for n in 0..8 {
            assert_eq!(
                steady.required_delay(&lit(n), ms(n as u64 * 100)),
                None,
                "a moving pixel is not a flash"
            );
            steady.record(&lit(n), ms(n as u64 * 100));
        }
    }
}
