//! Distinguishes the I²C, SPI and serial devices on a Pi's header from its internal ones, such as HDMI, Bluetooth and the
//! bootloader's flash.
//!
//! Device numbers differ between kernels, so a device is identified by the address of its controller. Only the lower 24
//! bits are compared, because each processor maps its peripherals to a different base address.

use std::path::Path;

use super::is_numbered;
use crate::files;

/// The addresses of the I²C controller on GPIO 2 and 3. The first is for models up to the Pi 4, and the second for the
/// Pi 5's RP1 chip.
const MAIN_I2C: [u32; 2] = [0x80_4000, 0x07_4000];

/// The addresses of the other I²C controllers on the pin header: four on the Pi 4, and three on the Pi 5's RP1 chip.
const OTHER_I2C: [u32; 7] = [
    0x20_5600, 0x20_5800, 0x20_5a00, 0x20_5c00, 0x07_0000, 0x07_8000, 0x07_c000,
];

/// The addresses of the SPI controllers on the pin header: two on all models up to the Pi 4, four more on the Pi 4, and
/// six on the Pi 5's RP1 chip.
const SPI: [u32; 12] = [
    0x20_4000, 0x21_5080, 0x20_4600, 0x20_4800, 0x20_4a00, 0x20_4c00, 0x05_0000, 0x05_4000, 0x05_8000,
    0x05_c000, 0x06_0000, 0x06_4000,
];

/// The addresses of the UARTs on the pin header: two on all models up to the Pi 4, four more on the Pi 4, and five on
/// the Pi 5's RP1 chip.
const SERIAL: [u32; 11] = [
    0x20_1000, 0x21_5040, 0x20_1400, 0x20_1600, 0x20_1800, 0x20_1a00, 0x03_0000, 0x03_4000, 0x03_8000,
    0x03_c000, 0x04_0000,
];

/// The bus controller that a device is attached to.
#[derive(Default)]
struct Controller {
    /// Whether the controller is a USB adapter, or a software-driven bus from a device tree overlay.
    is_add_on: bool,
    /// The addresses of the controller and of the buses above it.
    addresses: Vec<u32>,
}

impl Controller {
    fn for_device(root: &Path, class: &str, name: &str) -> Self {
        let sys = root.join("sys").canonicalize().unwrap_or_default();
        let entry = sys.join("class").join(class).join(name);
        let device = entry
            .join("device")
            .canonicalize()
            .or_else(|_| entry.canonicalize());
        let device = device.unwrap_or_default();
        let mut controller = Self::default();
        for directory in device.ancestors().take_while(|directory| *directory != sys) {
            let node = directory.join("of_node");
            let compatible = files::text(&node.join("compatible")).unwrap_or_default();
            let name = file_name(directory);
            controller.is_add_on |=
                is_numbered(name, "usb") || ["i2c-gpio", "spi-gpio"].contains(&compatible.as_str());
            // A platform device is called `fe804000.i2c`, and its node in the device tree `i2c@7e804000`.
            let platform = name
                .split_once('.')
                .and_then(|(address, _)| parse_address(address));
            let node = node.canonicalize().unwrap_or_default();
            controller
                .addresses
                .extend(platform.into_iter().chain(node_address(file_name(&node))));
        }
        controller
    }

    fn is_among(&self, addresses: &[u32]) -> bool {
        self.addresses.iter().any(|address| addresses.contains(address))
    }

    /// Returns whether the controller is an add-on or has one of the `header` addresses. Falls back to
    /// `has_usual_number` if sysfs does not describe the device.
    fn is_external(&self, header: &[u32], has_usual_number: bool) -> bool {
        self.is_add_on || self.is_among(header) || self.addresses.is_empty() && has_usual_number
    }
}

fn file_name(path: &Path) -> &str {
    path.file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default()
}

fn node_address(node: &str) -> Option<u32> {
    parse_address(node.rsplit_once('@')?.1)
}

fn parse_address(hexadecimal: &str) -> Option<u32> {
    u32::try_from(u64::from_str_radix(hexadecimal, 16).ok()? & 0xff_ffff).ok()
}

/// Returns whether `name` is one of a Pi's internal buses or serial ports. Functions must not use those.
pub(super) fn is_internal(root: &Path, name: &str) -> bool {
    // Raspberry Pi's kernels number the internal devices from 10.
    let is_below_ten = |prefix: &str| {
        let number = name.strip_prefix(prefix).and_then(|rest| rest.split('.').next());
        number.is_some_and(|number| number.len() == 1)
    };
    if is_numbered(name, "i2c-") {
        let header = [&MAIN_I2C[..], &OTHER_I2C].concat();
        !Controller::for_device(root, "i2c-dev", name).is_external(&header, name == "i2c-1")
    } else if name.starts_with("spidev") {
        !Controller::for_device(root, "spidev", name).is_external(&SPI, is_below_ten("spidev"))
    } else if is_numbered(name, "ttyAMA") || is_numbered(name, "ttyS") {
        let uart = Controller::for_device(root, "tty", name);
        // In Raspberry Pi's device trees, the `serial1` alias names the Bluetooth UART, which is not on the pin header.
        let bluetooth = files::text(&root.join("proc/device-tree/aliases/serial1"));
        let is_bluetooth = uart.is_among(bluetooth.as_deref().and_then(node_address).as_slice());
        is_bluetooth || is_console(root, name) || !uart.is_external(&SERIAL, is_below_ten("ttyAMA"))
    } else {
        false
    }
}

/// Returns whether `name` is the I²C bus on GPIO 2 and 3.
pub(super) fn is_main_i2c(root: &Path, name: &str) -> bool {
    is_numbered(name, "i2c-") && Controller::for_device(root, "i2c-dev", name).is_among(&MAIN_I2C)
}

fn is_console(root: &Path, name: &str) -> bool {
    ["sys/class/tty/console/active", "proc/cmdline"]
        .iter()
        .any(|file| {
            let text = files::text(&root.join(file)).unwrap_or_default();
            text.split([' ', '=', ',']).any(|word| word == name)
        })
}
