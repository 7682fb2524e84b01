//! `blink`: toggles a GPIO pin a few times to flash an LED, showing that a function can control hardware.
//!
//! It uses the GPIO character device. A replica can access that device only if the function requests GPIO and an admin
//! approves. The kernel reserves the pin while it is in use.

use std::time::Duration;

use gpiocdev::{
    Request,
    chip::{Chip, chips},
    line::Value,
};
use tokio::time::sleep;

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// The labels of the header's GPIO chip on each board. Chip numbers vary between boards and kernels.
const LABELS: [&str; 3] = ["pinctrl-bcm2835", "pinctrl-bcm2711", "pinctrl-rp1"];

/// Explains how to give the function access to GPIO pins.
const NO_PINS: &str = "this function has no access to GPIO pins. Select GPIO pins under Devices in its \
     settings, and ask an admin to allow them on a Pi.";

/// The options of a call.
#[derive(Debug, PartialEq, Eq)]
struct Options {
    pin: u32,
    times: u32,
    /// The duration of each on phase and each off phase.
    pause: Duration,
}

pub(crate) async fn handle(call: Call) -> Reply {
    let options = Options::read(&call.with_form())?;
    let mut pin = match Pin::open(options.pin) {
        Ok(pin) => pin,
        // Missing GPIO access is not the caller's fault, so explain it with status 200.
        Err(error @ (PinError::NoPins | PinError::Inaccessible(_))) => {
            return Ok(CallResponse::text(format!(
                "{}\n",
                error.to_call_error(options.pin).sentence
            )));
        }
        Err(error) => return Err(error.to_call_error(options.pin)),
    };
    options
        .blink(&mut |high| pin.set(high))
        .await
        .map_err(|error| error.to_call_error(options.pin))?;
    Ok(CallResponse::text(options.summary()))
}

impl Options {
    fn read(call: &Call) -> Result<Self, CallError> {
        Ok(Self {
            // Pins 0 and 1 are reserved for identifying HATs.
            pin: call.number("pin", 2..=27, 17)?,
            times: call.number("times", 1..=20, 3)?,
            pause: Duration::from_millis(call.number("ms", 50..=1000, 250)?),
        })
    }

    async fn blink(&self, set: &mut impl FnMut(bool) -> Result<(), PinError>) -> Result<(), PinError> {
        for turn in 0..self.times {
            if turn > 0 {
                sleep(self.pause).await;
            }
            set(true)?;
            sleep(self.pause).await;
            set(false)?;
        }
        Ok(())
    }

    fn summary(&self) -> String {
        match self.times {
            1 => format!("GPIO {} blinked once.\n", self.pin),
            times => format!("GPIO {} blinked {times} times.\n", self.pin),
        }
    }
}

/// Why a pin does not blink.
#[derive(Debug)]
enum PinError {
    /// No GPIO chip is available.
    NoPins,
    /// A chip exists, but cannot be opened.
    Inaccessible(gpiocdev::Error),
    /// The kernel rejected an operation on the pin.
    Kernel(gpiocdev::Error),
}

impl From<gpiocdev::Error> for PinError {
    fn from(error: gpiocdev::Error) -> Self {
        Self::Kernel(error)
    }
}

impl PinError {
    fn to_call_error(&self, pin: u32) -> CallError {
        let reason = match self {
            Self::NoPins => NO_PINS.to_owned(),
            Self::Inaccessible(error) | Self::Kernel(error) => explain_kernel_error(&error.to_string()),
        };
        CallError::with_status(503, format!("GPIO {pin} did not blink: {reason}."))
    }
}

/// Explains a kernel error. It inspects the error's text, because gpiocdev exposes the error number nowhere else.
fn explain_kernel_error(text: &str) -> String {
    if text.contains("(os error 16)") {
        "the pin is in use by another replica, this node's status light or a driver; choose another with \
         ?pin=…"
            .to_owned()
    } else if text.contains("(os error 1)") || text.contains("(os error 13)") {
        "only root can use the GPIO chip on this node; grant access to a group with a udev rule such as \
         SUBSYSTEM==\"gpio\", GROUP=\"plugdev\", MODE=\"0660\""
            .to_owned()
    } else {
        text.to_owned()
    }
}

/// An output pin, which is set low when opened and when dropped.
struct Pin {
    request: Request,
    number: u32,
}

impl Pin {
    fn open(number: u32) -> Result<Self, PinError> {
        let mut open_error = None;
        for path in chips().map_err(|_| PinError::NoPins)? {
            match Chip::from_path(&path).and_then(|chip| chip.info()) {
                Ok(info) if LABELS.contains(&info.label.as_str()) && info.num_lines > number => {
                    let request = Request::builder()
                        .on_chip(path)
                        .with_consumer("blink")
                        .with_line(number)
                        .as_output(Value::Inactive)
                        .request()?;
                    return Ok(Self { request, number });
                }
                Ok(_) => {}
                Err(error) => open_error = Some(error),
            }
        }
        Err(open_error.map_or(PinError::NoPins, PinError::Inaccessible))
    }

    fn set(&mut self, high: bool) -> Result<(), PinError> {
        self.request.set_value(self.number, Value::from(high))?;
        Ok(())
    }
}

/// Sets the pin low. Otherwise, the pin could stay high if the caller disconnects in the middle of a blink.
impl Drop for Pin {
    fn drop(&mut self) {
        _ = self.set(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_come_from_the_query_or_a_form() {
        let read = |call: Call| Options::read(&call.with_form());
        let defaults = Options {
            pin: 17,
            times: 3,
            pause: Duration::from_millis(250),
        };
        assert_eq!(read(Call::post(b"", "")).unwrap(), defaults);
        let other = Options {
            pin: 27,
            times: 5,
            pause: Duration::from_millis(100),
        };
        assert_eq!(read(Call::post(b"", "pin=27&times=5&ms=100")).unwrap(), other);
        assert_eq!(read(Call::post(b"pin=27&times=5&ms=100", "")).unwrap(), other);
        assert_eq!(
            read(Call::post(b"times=9", "pin=27&times=5&ms=100")).unwrap(),
            other
        );
        let error = read(Call::post(b"", "pin=0")).unwrap_err();
        assert_eq!(
            error.sentence,
            "pin is `0`, but it must be a number from 2 to 27."
        );
    }

    #[tokio::test(start_paused = true)]
    async fn pin_blinks_the_requested_number_of_times() {
        let options = Options {
            pin: 17,
            times: 2,
            pause: Duration::from_millis(100),
        };
        let started = tokio::time::Instant::now();
        let mut seen = Vec::new();
        let mut set = |high| {
            seen.push((started.elapsed().as_millis(), high));
            Ok(())
        };
        options.blink(&mut set).await.unwrap();
        assert_eq!(seen, [(0, true), (100, false), (200, true), (300, false)]);
        assert_eq!(options.summary(), "GPIO 17 blinked 2 times.\n");
    }

    #[tokio::test(start_paused = true)]
    async fn blinking_stops_at_the_first_pin_error() {
        let options = Options {
            pin: 17,
            times: 20,
            pause: Duration::from_millis(100),
        };
        let mut calls = 0;
        let mut set = |_| {
            calls += 1;
            Err(PinError::NoPins)
        };
        assert!(options.blink(&mut set).await.is_err());
        assert_eq!(calls, 1);
    }

    #[test]
    fn kernel_error_messages_suggest_a_fix() {
        let message = |errno| {
            let error = gpiocdev::Error::from(std::io::Error::from_raw_os_error(errno));
            PinError::from(error).to_call_error(17).sentence
        };
        assert!(
            message(16).starts_with("GPIO 17 did not blink: the pin is in use"),
            "{}",
            message(16)
        );
        assert!(message(13).contains("udev rule"), "{}", message(13));
        assert!(message(5).contains("(os error 5)"), "{}", message(5));
    }
}
