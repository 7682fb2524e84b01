//! Parses the setting that selects a node's status light hardware.

use std::{fmt, str::FromStr};

/// The data and clock pins of a Blinkt! LED strip.
pub const BLINKT_PINS: [u8; 2] = [23, 24];

/// The hardware that a node uses as its status light.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LightConfig {
    /// No light.
    None,
    /// The board's own LED: `onboard`.
    #[default]
    Onboard,
    /// The board's own LED, on boards where a brightness of 0 turns the LED on: `onboard,inverted`.
    OnboardInverted,
    /// Any LED that the kernel lists: `led:NAME`.
    Led {
        /// The LED's name in `/sys/class/leds`.
        name: String,
        /// Whether the LED is lit when the kernel reports it as off.
        inverted: bool,
    },
    /// An LED on a pin: `gpio:17`.
    Gpio {
        /// The GPIO number. For example, GPIO 17 is pin 11 of the header.
        pin: u8,
        /// Whether the LED is lit when the pin is low.
        inverted: bool,
    },
    /// Red, green and blue on three pins: `rgb:17,27,22`.
    Rgb {
        /// The pins.
        pins: [u8; 3],
        /// Whether the LEDs are lit when the pins are low (common anode).
        inverted: bool,
    },
    /// A Blinkt! LED strip on the GPIO header: `blinkt`.
    Blinkt,
    /// Colours in the terminal: `terminal`.
    Terminal,
}

impl LightConfig {
    /// Returns the GPIO numbers of the pins that the light uses.
    pub fn pins(&self) -> &[u8] {
        match self {
            Self::Gpio { pin, .. } => std::slice::from_ref(pin),
            Self::Rgb { pins, .. } => pins,
            Self::Blinkt => &BLINKT_PINS,
            Self::None | Self::Onboard | Self::OnboardInverted | Self::Led { .. } | Self::Terminal => &[],
        }
    }
}

/// An invalid light setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseLightConfigError {
    /// The kind of light is unknown.
    #[error(
        "unknown light `{0}`: use `onboard`, `led:NAME`, `gpio:17`, `rgb:17,27,22`, `blinkt`, `terminal` or `none`"
    )]
    Unknown(String),
    /// The LED name is invalid.
    #[error("invalid LED name `{0}`: use one listed by `ls /sys/class/leds`, such as `led:ACT`")]
    BadName(String),
    /// A pin is not a number from 0 to 27, or there are too many or too few pins.
    #[error("`{text}` must specify {expected} by GPIO number, such as `{example}`")]
    BadPins {
        /// The invalid setting.
        text: String,
        /// How many pins are needed.
        expected: &'static str,
        /// An example of a valid setting.
        example: &'static str,
    },
    /// A pin that must not be used.
    #[error("GPIO {pin} {reason}: use one of 5, 6, 12, 13, 16, 17, 22 to 27")]
    ReservedPin {
        /// The pin.
        pin: u8,
        /// Why the pin cannot be used.
        reason: &'static str,
    },
    /// One pin was named twice.
    #[error("GPIO {0} is listed twice: each colour needs a separate pin, as in `rgb:17,27,22`")]
    DuplicatePin(u8),
}

const INVERTED: &str = ",inverted";

impl FromStr for LightConfig {
    type Err = ParseLightConfigError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        let (plain, inverted) = match text.rsplit_once([',', ' ']) {
            Some((plain, last)) if last.eq_ignore_ascii_case("inverted") => {
                (plain.trim_end_matches([',', ' ']), true)
            }
            _ => (text, false),
        };
        let (kind, argument) = plain
            .split_once(':')
            .map_or((plain, None), |(kind, rest)| (kind, Some(rest)));
        // Accepts `Blinkt!` and `on-board`.
        let kind = kind.to_ascii_lowercase().replace([' ', '-', '!'], "");
        let light = match (kind.as_str(), argument) {
            ("led", Some(name)) => Self::Led {
                name: led_name(name)?,
                inverted,
            },
            ("gpio", Some(pins)) => {
                let [pin] = parse_pins(text, pins, "one pin", "gpio:17")?;
                Self::Gpio { pin, inverted }
            }
            ("rgb", Some(pins)) => Self::Rgb {
                pins: parse_pins(text, pins, "three pins", "rgb:17,27,22")?,
                inverted,
            },
            ("onboard", None) if inverted => Self::OnboardInverted,
            ("onboard", None) => Self::Onboard,
            ("blinkt", None) if !inverted => Self::Blinkt,
            ("terminal", None) if !inverted => Self::Terminal,
            ("none" | "off", None) if !inverted => Self::None,
            _ => return Err(ParseLightConfigError::Unknown(text.to_owned())),
        };
        Ok(light)
    }
}

/// Validates an LED name. It becomes part of a path, so it must not escape its directory.
fn led_name(name: &str) -> Result<String, ParseLightConfigError> {
    let name = name.trim();
    if name.is_empty() || name.starts_with('.') || name.contains('/') {
        return Err(ParseLightConfigError::BadName(name.to_owned()));
    }
    Ok(name.to_owned())
}

fn parse_pins<const N: usize>(
    text: &str,
    pins: &str,
    expected: &'static str,
    example: &'static str,
) -> Result<[u8; N], ParseLightConfigError> {
    let invalid = || ParseLightConfigError::BadPins {
        text: text.to_owned(),
        expected,
        example,
    };
    let pins: Vec<u8> = pins
        .split(',')
        .map(|pin| pin.trim().parse().ok().filter(|pin| *pin <= 27))
        .collect::<Option<_>>()
        .ok_or_else(invalid)?;
    for (n, pin) in pins.iter().copied().enumerate() {
        let reason = match pin {
            0 | 1 => "is reserved for HATs, such as PoE boards",
            2 | 3 => "is pulled up for I2C, so an LED on it would never turn off",
            14 | 15 => "is used by the serial console",
            _ if pins[..n].contains(&pin) => return Err(ParseLightConfigError::DuplicatePin(pin)),
            _ => continue,
        };
        return Err(ParseLightConfigError::ReservedPin { pin, reason });
    }
    pins.try_into().map_err(|_| invalid())
}

impl fmt::Display for LightConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = |inverted: &bool| if *inverted { INVERTED } else { "" };
        match self {
            Self::None => f.write_str("none"),
            Self::Onboard => f.write_str("onboard"),
            Self::OnboardInverted => write!(f, "onboard{INVERTED}"),
            Self::Led { name, inverted } => write!(f, "led:{name}{}", suffix(inverted)),
            Self::Gpio { pin, inverted } => write!(f, "gpio:{pin}{}", suffix(inverted)),
            Self::Rgb {
                pins: [red, green, blue],
                inverted,
            } => write!(f, "rgb:{red},{green},{blue}{}", suffix(inverted)),
            Self::Blinkt => f.write_str("blinkt"),
            Self::Terminal => f.write_str("terminal"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn light_settings_round_trip() {
        for text in [
            "none",
            "onboard",
            "onboard,inverted",
            "led:ACT",
            "led:mmc0::",
            "led:bramble,inverted",
            "gpio:17",
            "gpio:5,inverted",
            "rgb:17,27,22",
            "rgb:17,27,22,inverted",
            "blinkt",
            "terminal",
        ] {
            assert_eq!(text.parse::<LightConfig>().unwrap().to_string(), text);
        }
        assert_eq!(
            " gpio: 17 ".parse(),
            Ok(LightConfig::Gpio {
                pin: 17,
                inverted: false
            })
        );
    }

    #[test]
    fn light_setting_keywords_ignore_case_and_spaces() {
        for (text, expected) in [
            ("Blinkt", "blinkt"),
            ("Blinkt!", "blinkt"),
            ("onboard, inverted", "onboard,inverted"),
            ("On-Board Inverted", "onboard,inverted"),
            ("GPIO : 17 , INVERTED", "gpio:17,inverted"),
            ("RGB: 17, 27, 22", "rgb:17,27,22"),
            ("LED:ACT", "led:ACT"),
        ] {
            assert_eq!(text.parse::<LightConfig>().unwrap().to_string(), expected);
        }
    }

    #[test]
    fn light_setting_errors_suggest_a_fix() {
        for (text, hint) in [
            ("", "`onboard`"),
            ("disco", "unknown light `disco`: use `onboard`, `led:NAME`"),
            ("blinkt,inverted", "unknown light `blinkt,inverted`"),
            ("led:", "such as `led:ACT`"),
            ("led:../../etc", "ls /sys/class/leds"),
            (
                "gpio:",
                "`gpio:` must specify one pin by GPIO number, such as `gpio:17`",
            ),
            ("gpio:28", "such as `gpio:17`"),
            ("gpio:17,27", "such as `gpio:17`"),
            ("gpio:-1", "such as `gpio:17`"),
            ("gpio:1", "GPIO 1 is reserved for HATs"),
            ("gpio:3", "use one of 5, 6, 12"),
            ("gpio:14", "GPIO 14 is used by the serial console"),
            ("rgb:17,27", "must specify three pins"),
            ("rgb:17,27,17", "GPIO 17 is listed twice"),
        ] {
            let error = text.parse::<LightConfig>().unwrap_err().to_string();
            assert!(error.contains(hint), "{text}: {error}");
        }
    }
}
