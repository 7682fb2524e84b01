//! Controls the header's GPIO pins through whichever interface the kernel provides.
//!
//! Raspberry Pi's kernels expose the registers as `/dev/gpiomem` (`/dev/gpiomem0` on a Pi 5), which rppal uses. On
//! mainline kernels, and on boards that rppal does not support, the GPIO character device is used, never `/dev/mem`.
//! Chips are found by label, because their numbers differ between kernels.

use std::path::Path;

use super::LightError;
use crate::files;

/// A group of output pins. They are set to their idle level when opened and when released.
pub trait Pins: Send {
    /// Sets the level of each pin, in the order in which they were opened. `true` is high.
    ///
    /// # Errors
    ///
    /// If the pins are no longer accessible.
    fn set(&mut self, levels: &[bool]) -> Result<(), LightError>;
}

/// The labels of the header's GPIO chip, across all boards and kernels.
const LABELS: &[&str] = &["pinctrl-bcm2835", "pinctrl-bcm2711", "pinctrl-rp1"];
/// The number of GPIO lines on the header.
const HEADER_LINES: u32 = 28;
/// The group that may use pins on Raspberry Pi OS.
const GROUP: &str = "gpio";

/// Opens `pins` as outputs at `idle_level`, which is high for active-low lights.
pub(super) fn open(root: &Path, pins: &[u8], idle_level: bool) -> Result<Box<dyn Pins>, LightError> {
    // A test with a fake root directory must not use the host's real pins.
    if root != Path::new("/") {
        return Err(LightError::NoPins);
    }
    if has_registers(root)
        && let Ok(registers) = Registers::open(pins, idle_level)
    {
        return Ok(Box::new(registers));
    }
    if has_chips(root) {
        return Ok(Box::new(Lines::open(pins, idle_level)?));
    }
    Err(LightError::NoPins)
}

fn has_registers(root: &Path) -> bool {
    ["dev/gpiomem", "dev/gpiomem0"]
        .iter()
        .any(|file| root.join(file).exists())
}

fn has_chips(root: &Path) -> bool {
    let devices = files::entries(&root.join("dev"));
    devices.iter().any(|(name, _)| name.starts_with("gpiochip"))
}

/// Formats pin numbers as a list, such as `17,27,22`.
pub(super) fn format_list(pins: &[u8]) -> String {
    let pins: Vec<String> = pins.iter().map(u8::to_string).collect();
    pins.join(",")
}

/// Pins set through the board's registers. Conflicts with other programs are not detected, and the pins keep their
/// level if the process is killed.
struct Registers(Vec<rppal::gpio::OutputPin>);

impl Registers {
    fn open(pins: &[u8], idle_level: bool) -> Result<Self, rppal::gpio::Error> {
        let gpio = rppal::gpio::Gpio::new()?;
        let pins: Result<_, _> = pins
            .iter()
            .map(|pin| {
                let pin = gpio.get(*pin)?;
                Ok(if idle_level {
                    pin.into_output_high()
                } else {
                    pin.into_output_low()
                })
            })
            .collect();
        pins.map(Self)
    }
}

impl Pins for Registers {
    fn set(&mut self, levels: &[bool]) -> Result<(), LightError> {
        for (pin, level) in self.0.iter_mut().zip(levels) {
            pin.write((*level).into());
        }
        Ok(())
    }
}

/// Pins set through the character device, which gives exclusive access.
struct Lines {
    request: gpiocdev::Request,
    pins: Vec<u8>,
    idle_level: bool,
}

impl Lines {
    fn open(pins: &[u8], idle_level: bool) -> Result<Self, LightError> {
        let mut chips = Vec::new();
        let mut last_error = None;
        for path in gpiocdev::chip::chips().map_err(|error| classify_error(pins, error))? {
            match gpiocdev::chip::Chip::from_path(&path).and_then(|chip| chip.info()) {
                Ok(info) => chips.push((path, info.label, info.num_lines)),
                Err(error) => last_error = Some(error),
            }
        }
        let Some(chip) = header_chip(&chips) else {
            return Err(last_error.map_or(LightError::NoPins, |error| classify_error(pins, error)));
        };
        let offsets: Vec<u32> = pins.iter().map(|pin| u32::from(*pin)).collect();
        let request = gpiocdev::Request::builder()
            .on_chip(chip)
            .with_consumer("bramble")
            .with_lines(&offsets)
            .as_output(idle_level.into())
            .request()
            .map_err(|error| classify_error(pins, error))?;
        Ok(Self {
            request,
            pins: pins.to_vec(),
            idle_level,
        })
    }
}

impl Pins for Lines {
    fn set(&mut self, levels: &[bool]) -> Result<(), LightError> {
        let values: gpiocdev::line::Values = self
            .pins
            .iter()
            .zip(levels)
            .map(|(pin, level)| (u32::from(*pin), gpiocdev::line::Value::from(*level)))
            .collect();
        self.request
            .set_values(&values)
            .map_err(|error| classify_error(&self.pins, error))
    }
}

/// Resets the lines, because the kernel may leave them at their last level.
impl Drop for Lines {
    fn drop(&mut self) {
        let dark = vec![self.idle_level; self.pins.len()];
        let _ = self.set(&dark);
    }
}

/// Returns the path of the GPIO chip that drives the pin header. Each entry in `chips` is a path, a label and a line
/// count.
fn header_chip<P>(chips: &[(P, String, u32)]) -> Option<&P> {
    chips
        .iter()
        .find(|(_, label, lines)| LABELS.contains(&label.as_str()) && *lines >= HEADER_LINES)
        .map(|(path, ..)| path)
}

/// Classifies `error` by its text, because gpiocdev does not otherwise expose the OS error.
fn classify_error(pins: &[u8], error: gpiocdev::Error) -> LightError {
    let (what, text) = (format!("GPIO {}", format_list(pins)), error.to_string());
    if text.contains("(os error 16)") {
        LightError::Busy {
            pins: format_list(pins),
        }
    } else if text.contains("(os error 1)") || text.contains("(os error 13)") {
        LightError::Denied { what, group: GROUP }
    } else {
        LightError::Failed {
            what,
            source: Box::new(error),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::{io, sync::Arc};

    use parking_lot::Mutex;

    use super::*;
    use crate::board::tests::tree;

    /// Pins that only record their levels.
    #[derive(Clone, Debug, Default)]
    pub(in crate::light::lamp) struct Recorder(Arc<Mutex<Vec<Vec<bool>>>>);

    impl Recorder {
        /// Removes and returns the recorded levels.
        pub(in crate::light::lamp) fn take_levels(&self) -> Vec<Vec<bool>> {
            std::mem::take(&mut self.0.lock())
        }
    }

    impl Pins for Recorder {
        fn set(&mut self, levels: &[bool]) -> Result<(), LightError> {
            self.0.lock().push(levels.to_vec());
            Ok(())
        }
    }

    #[test]
    fn gpio_chip_of_the_pin_header_is_found_by_label() {
        let chips = |chips: &[(&'static str, &str, u32)]| {
            let chips: Vec<_> = chips
                .iter()
                .map(|(path, label, n)| (*path, (*label).to_owned(), *n))
                .collect();
            header_chip(&chips).copied()
        };
        let expander = ("gpiochip1", "raspberrypi-exp-gpio", 8);
        assert_eq!(
            chips(&[("gpiochip0", "pinctrl-bcm2835", 54), expander]),
            Some("gpiochip0")
        );
        assert_eq!(
            chips(&[expander, ("gpiochip0", "pinctrl-bcm2711", 58)]),
            Some("gpiochip0")
        );
        let soc = ("gpiochip0", "gpio-brcmstb@107d508500", 32);
        assert_eq!(chips(&[soc, ("gpiochip4", "pinctrl-rp1", 54)]), Some("gpiochip4"));
        let soc = ("gpiochip10", "gpio-brcmstb@107d508500", 32);
        assert_eq!(chips(&[("gpiochip0", "pinctrl-rp1", 54), soc]), Some("gpiochip0"));
        assert_eq!(chips(&[expander, soc]), None);
        let header = ("gpiochip15", "pinctrl-rp1", 54);
        assert_eq!(chips(&[soc, header]), Some("gpiochip15"));
        assert!(has_chips(tree(&[("dev/gpiochip15", "")]).path()));
        assert!(!has_chips(tree(&[("dev/gpiomem0", "")]).path()));
    }

    #[test]
    fn gpio_registers_are_used_only_if_dev_gpiomem_exists() {
        assert!(has_registers(tree(&[("dev/gpiomem", "")]).path()));
        assert!(has_registers(tree(&[("dev/gpiomem0", "")]).path()));
        assert!(!has_registers(
            tree(&[("dev/mem", ""), ("dev/gpiochip0", "")]).path()
        ));
    }

    #[test]
    fn os_errors_map_to_helpful_messages() {
        let message = |errno: i32| {
            let error = gpiocdev::Error::from(io::Error::from_raw_os_error(errno));
            classify_error(&[17, 27], error).to_string()
        };
        assert!(
            message(16).contains("GPIO 17,27 is in use by another program"),
            "{}",
            message(16)
        );
        assert!(message(13).contains("group `gpio`"), "{}", message(13));
        assert!(message(5).contains("failed to use GPIO 17,27"), "{}", message(5));
    }
}
