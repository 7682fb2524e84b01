//! RGB colours for status lights.

/// A colour with 8 bits per channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rgb {
    /// The red channel.
    pub red: u8,
    /// The green channel.
    pub green: u8,
    /// The blue channel.
    pub blue: u8,
}

/// The colour-blind-friendly palette for functions. No two colours differ only in red and green.
const PALETTE: [Rgb; 8] = [
    Rgb::new(0, 40, 255),
    Rgb::new(255, 120, 0),
    Rgb::new(0, 200, 255),
    Rgb::new(255, 0, 150),
    Rgb::new(255, 220, 0),
    Rgb::new(150, 60, 255),
    Rgb::new(0, 255, 150),
    Rgb::new(255, 190, 255),
];

impl Rgb {
    /// All channels off.
    pub const OFF: Self = Self::new(0, 0, 0);

    /// Creates a colour from its channels.
    pub const fn new(red: u8, green: u8, blue: u8) -> Self {
        Self { red, green, blue }
    }

    /// Returns the colour for a function name. A name gets the same colour on every node and in every version.
    pub fn for_function(name: &str) -> Self {
        // This hash is FNV-1a with an extra mixing step. It is written out here so that its results can never change
        // between versions.
        let hash = name.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
            (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
        });
        let hash = (hash ^ (hash >> 16)).wrapping_mul(0x85eb_ca6b);
        PALETTE[(hash ^ (hash >> 13)) as usize % PALETTE.len()]
    }

    /// Returns the perceived brightness, from 0 to 25,500.
    pub(super) fn luminance(self) -> u32 {
        u32::from(self.red) * 30 + u32::from(self.green) * 59 + u32::from(self.blue) * 11
    }

    /// Scales the colour to `percent` of its brightness, capped at 100. A lit channel stays lit unless `percent` is 0.
    pub fn dimmed(self, percent: u8) -> Self {
        Self::new(
            dimmed(self.red, percent),
            dimmed(self.green, percent),
            dimmed(self.blue, percent),
        )
    }

    /// Formats the colour for CSS, such as `#ff8200`.
    pub fn hex(self) -> String {
        format!("#{:02x}{:02x}{:02x}", self.red, self.green, self.blue)
    }
}

impl From<[u8; 3]> for Rgb {
    fn from([red, green, blue]: [u8; 3]) -> Self {
        Self::new(red, green, blue)
    }
}

/// Returns `percent` of `value`. The result is at least 1 unless either argument is 0.
pub(super) fn dimmed(value: u8, percent: u8) -> u8 {
    let scaled = u16::from(value) * u16::from(percent.min(100)) / 100;
    let floor = u16::from(value > 0 && percent > 0);
    u8::try_from(scaled.max(floor)).unwrap_or(u8::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn function_names_map_to_fixed_colours() {
        assert_eq!(Rgb::for_function("figlet").hex(), "#00c8ff");
        assert_eq!(Rgb::for_function("hello").hex(), "#ffbeff");
        assert_eq!(Rgb::for_function("").hex(), "#ff7800");
    }

    #[test]
    fn function_names_use_every_palette_colour() {
        let used: BTreeSet<String> = (0..100)
            .map(|n| Rgb::for_function(&format!("function-{n}")).hex())
            .collect();
        assert_eq!(used.len(), PALETTE.len());
    }

    #[test]
    fn palette_is_distinguishable_with_red_green_colour_blindness() {
        for (n, one) in PALETTE.iter().enumerate() {
            for other in &PALETTE[n + 1..] {
                // Users who cannot distinguish red from green can rely on brightness or blue.
                let lightness =
                    |c: &Rgb| i32::from(c.red) * 30 + i32::from(c.green) * 59 + i32::from(c.blue) * 11;
                let blue = i32::from(one.blue).abs_diff(i32::from(other.blue));
                assert!(
                    blue >= 90 || lightness(one).abs_diff(lightness(other)) >= 3500,
                    "{one:?} {other:?}"
                );
            }
        }
    }

    #[test]
    fn dimming_turns_a_lit_channel_off_only_at_zero_percent() {
        assert_eq!(Rgb::new(200, 1, 0).dimmed(10), Rgb::new(20, 1, 0));
        assert_eq!(Rgb::new(200, 1, 0).dimmed(0), Rgb::OFF);
        assert_eq!(Rgb::new(200, 1, 0).dimmed(255), Rgb::new(200, 1, 0));
    }
}
