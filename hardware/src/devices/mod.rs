//! Detects which kinds of device this machine has, and lists their files in `/dev`.
//!
//! A function cannot use a device until an admin grants access. Grants are handled elsewhere. For status lights, see
//! [`crate::light`].

mod buses;

use std::path::Path;

use crate::{board, files};

/// The names of all device kinds.
pub const KINDS: [&str; 5] = ["gpio", "i2c", "spi", "camera", "serial"];

/// The kernel's names for video devices that are not cameras: the decoders and image processors that every Pi has.
const NON_CAMERAS: &[&str] = &[
    "bcm2835-codec",
    "bcm2835-isp",
    "rpivid",
    "rpi-hevc-dec",
    "hevc-dec",
    "pispbe",
];

/// The device tree's names for the GPIO chips that drive the pin header. The other GPIO chips control the board itself,
/// including the SD card's power.
const HEADER_CHIPS: &[&str] = &["brcm,bcm2835-gpio", "brcm,bcm2711-gpio", "raspberrypi,rp1-gpio"];

/// Returns the device kinds available under `root`, in the order of [`KINDS`].
pub fn offered(root: &Path) -> Vec<&'static str> {
    let names = names(root);
    KINDS
        .into_iter()
        .filter(|kind| match *kind {
            "camera" => names.iter().any(|name| is_camera(root, name)),
            kind => names.iter().any(|name| is_of_kind(kind, name)),
        })
        .collect()
}

/// Returns the device files of `kind`, relative to `/dev`. The list is empty if the kind is unknown or unavailable.
pub fn names_of(root: &Path, kind: &str) -> Vec<String> {
    let mut names = names(root);
    if kind == "camera" {
        if !names.iter().any(|name| is_camera(root, name)) {
            return Vec::new();
        }
        // Cameras pass frames through DMA heaps.
        let heaps = files::entries(&root.join("dev/dma_heap"));
        names.extend(heaps.into_iter().map(|(name, _)| format!("dma_heap/{name}")));
    }
    names.retain(|name| is_of_kind(kind, name) && (!name.starts_with("video") || is_camera(root, name)));
    names
}

/// Returns the name that tutorials use for the device `name`, if the kernel has numbered it differently.
pub fn usual_name(root: &Path, name: &str) -> Option<&'static str> {
    const USUAL: &str = "i2c-1";
    let is_free = || !names(root).iter().any(|name| name == USUAL);
    (buses::is_main_i2c(root, name) && is_free()).then_some(USUAL)
}

/// Returns the device names in `/dev`, excluding a Pi's internal devices. On other boards, it is not known which
/// devices are internal.
fn names(root: &Path) -> Vec<String> {
    let is_pi = board::read(root).processor.is_some();
    let all = files::entries(&root.join("dev"));
    let names = all.into_iter().map(|(name, _)| name);
    names
        .filter(|name| {
            if is_pi {
                !is_internal_chip(root, name) && !buses::is_internal(root, name)
            } else {
                // Skip `ttyS` ports, because they exist even without any hardware behind them.
                !is_numbered(name, "ttyS")
            }
        })
        .collect()
}

/// Whether `name` is a GPIO chip that is not connected to the pin header.
fn is_internal_chip(root: &Path, name: &str) -> bool {
    if !is_numbered(name, "gpiochip") {
        return false;
    }
    // Follow symlinks, because Raspberry Pi OS links `gpiochip4` to the pin header's chip.
    let file = root.join("dev").join(name);
    let file = file.read_link().unwrap_or(file);
    let chip = root
        .join("sys/bus/gpio/devices")
        .join(file.file_name().unwrap_or_default());
    let compatible = files::text(&chip.join("of_node/compatible")).unwrap_or_default();
    !compatible.split('\0').any(|name| HEADER_CHIPS.contains(&name))
}

fn is_of_kind(kind: &str, name: &str) -> bool {
    let numbered = |prefix: &str| is_numbered(name, prefix);
    match kind {
        // On a Pi 5, `gpiomem1` to `gpiomem4` are the processor's internal pins.
        "gpio" => numbered("gpiochip") || name == "gpiomem" || name == "gpiomem0",
        "i2c" => numbered("i2c-"),
        "spi" => name.starts_with("spidev"),
        "camera" => {
            ["video", "media", "v4l-subdev"].into_iter().any(numbered) || name.starts_with("dma_heap/")
        }
        "serial" => ["ttyUSB", "ttyACM", "ttyAMA", "ttyS"].into_iter().any(numbered),
        _ => false,
    }
}

fn is_camera(root: &Path, name: &str) -> bool {
    let label = || files::text(&root.join("sys/class/video4linux").join(name).join("name"));
    is_numbered(name, "video")
        && !label().is_some_and(|label| NON_CAMERAS.iter().any(|prefix| label.starts_with(prefix)))
}

/// Returns whether `name` is `prefix` followed by a number.
fn is_numbered(name: &str, prefix: &str) -> bool {
    name.strip_prefix(prefix)
        .is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    #[test]
    fn available_device_kinds_are_detected() {
        let root = tree(&[
            ("dev/gpiochip0", ""),
            ("dev/gpiochip1", ""),
            ("dev/gpiomem", ""),
            ("dev/i2c-1", ""),
            ("dev/spidev0.0", ""),
            ("dev/spidev0.1", ""),
            ("dev/video10", ""),
            ("dev/video13", ""),
            ("dev/media0", ""),
            ("dev/dma_heap/linux,cma", ""),
            ("dev/ttyS0", ""),
            ("dev/tty1", ""),
            ("dev/mem", ""),
            ("sys/class/video4linux/video10/name", "bcm2835-codec-decode\n"),
            ("sys/class/video4linux/video13/name", "bcm2835-isp-capture0\n"),
        ]);
        assert_eq!(offered(root.path()), ["gpio", "i2c", "spi"]);
        assert_eq!(
            names_of(root.path(), "gpio"),
            ["gpiochip0", "gpiochip1", "gpiomem"]
        );
        assert_eq!(names_of(root.path(), "spi"), ["spidev0.0", "spidev0.1"]);
        assert!(names_of(root.path(), "camera").is_empty());
        assert!(names_of(root.path(), "mem").is_empty());
    }

    #[test]
    fn camera_is_distinguished_from_built_in_codecs() {
        let root = tree(&[
            ("dev/video0", ""),
            ("dev/video10", ""),
            ("dev/media0", ""),
            ("dev/v4l-subdev0", ""),
            ("dev/dma_heap/system", ""),
            ("sys/class/video4linux/video0/name", "HD Webcam C270\n"),
            ("sys/class/video4linux/video10/name", "bcm2835-codec-decode\n"),
        ]);
        assert_eq!(offered(root.path()), ["camera"]);
        assert_eq!(
            names_of(root.path(), "camera"),
            ["media0", "v4l-subdev0", "video0", "dma_heap/system"]
        );
    }

    #[test]
    fn usb_microcontroller_is_listed_as_a_serial_port() {
        let root = tree(&[("dev/ttyACM0", ""), ("dev/ttyAMA0", ""), ("dev/ttyUSB", "")]);
        assert_eq!(offered(root.path()), ["serial"]);
        assert_eq!(names_of(root.path(), "serial"), ["ttyACM0", "ttyAMA0"]);
    }

    #[test]
    fn pi_5_debug_connector_is_not_listed_as_a_serial_port() {
        let root = tree(&[PI_5, ("dev/ttyAMA10", ""), ("dev/ttyS0", "")]);
        assert!(offered(root.path()).is_empty());
        assert!(names_of(root.path(), "serial").is_empty());
    }

    const PI_5: (&str, &str) = (
        "proc/device-tree/compatible",
        "raspberrypi,5-model-b\0brcm,bcm2712\0",
    );

    /// Adds a GPIO chip with this `compatible` property.
    fn add_chip(root: &Path, name: &str, compatible: &str) {
        let node = root.join("sys/bus/gpio/devices").join(name).join("of_node");
        std::fs::create_dir_all(&node).unwrap();
        std::fs::write(node.join("compatible"), compatible).unwrap();
        std::fs::write(root.join("dev").join(name), "").unwrap();
    }

    #[test]
    fn pi_5_gpio_access_is_limited_to_the_pin_header() {
        let root = tree(&[
            PI_5,
            ("dev/gpiomem0", ""),
            ("dev/gpiomem1", ""),
            ("dev/gpiomem4", ""),
        ]);
        let root = root.path();
        add_chip(root, "gpiochip0", "raspberrypi,rp1-gpio\0");
        add_chip(root, "gpiochip10", "brcm,bcm7445-gpio\0brcm,brcmstb-gpio\0");
        // Raspberry Pi OS has this link for older programs.
        std::os::unix::fs::symlink("gpiochip0", root.join("dev/gpiochip4")).unwrap();
        assert_eq!(names_of(root, "gpio"), ["gpiochip0", "gpiochip4", "gpiomem0"]);
    }

    #[test]
    fn gpio_is_available_only_if_the_pin_header_has_a_driver() {
        let root = tree(&[PI_5, ("dev/null", "")]);
        let root = root.path();
        add_chip(root, "gpiochip0", "brcm,bcm7445-gpio\0brcm,brcmstb-gpio\0");
        assert!(offered(root).is_empty());
        add_chip(root, "gpiochip2", "raspberrypi,rp1-gpio\0");
        assert_eq!(offered(root), ["gpio"]);
        assert_eq!(names_of(root, "gpio"), ["gpiochip2"]);
    }

    #[test]
    fn pi_4_gpio_access_excludes_the_internal_firmware_chip() {
        let root = tree(&[("proc/cpuinfo", "Revision : b03114\n"), ("dev/gpiomem", "")]);
        let root = root.path();
        add_chip(root, "gpiochip0", "brcm,bcm2711-gpio\0");
        add_chip(root, "gpiochip1", "raspberrypi,firmware-gpio\0");
        assert_eq!(names_of(root, "gpio"), ["gpiochip0", "gpiomem"]);
    }

    /// Creates the sysfs entries for the device `name` of `class`. `controller` is the path of the device's bus
    /// controller, relative to the platform bus.
    fn add_device(root: &Path, class: &str, name: &str, controller: &str) {
        let device = root
            .join("sys/devices/platform")
            .join(controller)
            .join(class)
            .join(name);
        let class = root.join("sys/class").join(class);
        for directory in [&device, &class] {
            std::fs::create_dir_all(directory).unwrap();
        }
        std::os::unix::fs::symlink(device, class.join(name)).unwrap();
        std::fs::write(root.join("dev").join(name), "").unwrap();
    }

    #[test]
    fn only_pin_header_and_usb_buses_are_available() {
        let usb = "scb/fd500000.pcie/pci0000:00/0000:01:00.0/usb1/1-1/1-1.3/1-1.3:1.0";
        for (class, name, controller, is_offered) in [
            // The Pi 5's bootloader flash, under two different device numbers.
            ("spidev", "spidev10.0", "soc@107c000000/107d004000.spi", false),
            ("spidev", "spidev0.0", "soc@107c000000/107d004000.spi", false),
            ("spidev", "spidev0.0", "axi/1000120000.pcie/1f00050000.spi", true),
            ("spidev", "spidev0.1", "soc/3f204000.spi", true),
            ("spidev", "spidev11.0", usb, true),
            // HDMI on a Pi 3, 4 and 5, and a Pi 5's camera connector.
            ("i2c-dev", "i2c-1", "soc/3f805000.i2c", false),
            ("i2c-dev", "i2c-20", "soc/fef04500.i2c", false),
            ("i2c-dev", "i2c-13", "soc@107c000000/107d508200.i2c", false),
            ("i2c-dev", "i2c-4", "axi/1000120000.pcie/1f00080000.i2c", false),
            ("i2c-dev", "i2c-1", "axi/1000120000.pcie/1f00074000.i2c", true),
            ("i2c-dev", "i2c-3", "soc/fe804000.i2c", true),
            ("i2c-dev", "i2c-22", usb, true),
            // The Pi 5's debug connector was ttyAMA0 in early kernels.
            ("tty", "ttyAMA0", "soc@107c000000/107d001000.serial", false),
            ("tty", "ttyAMA0", "axi/1000120000.pcie/1f00030000.serial", true),
            ("tty", "ttyS0", "soc/fe215040.serial", true),
            ("tty", "ttyS1", "serial8250", false),
            ("tty", "ttyUSB0", usb, true),
        ] {
            let root = tree(&[PI_5, ("dev/null", "")]);
            add_device(root.path(), class, name, controller);
            assert_eq!(
                !offered(root.path()).is_empty(),
                is_offered,
                "{name} at {controller}"
            );
        }
    }

    #[test]
    fn software_driven_spi_bus_is_available() {
        let compatible = ("sys/devices/platform/spi/of_node/compatible", "spi-gpio\0");
        let root = tree(&[PI_5, compatible, ("dev/spidev10.0", "")]);
        add_device(root.path(), "spidev", "spidev12.0", "spi");
        assert_eq!(names_of(root.path(), "spi"), ["spidev12.0"]);
    }

    #[test]
    fn serial_ports_used_by_the_console_or_bluetooth_are_excluded() {
        for (user, is_offered) in [
            (("sys/class/tty/console/active", "tty1\n"), true),
            (("sys/class/tty/console/active", "ttyAMA0 tty1\n"), false),
            (("proc/cmdline", "console=ttyAMA0,115200 ro\n"), false),
            (
                ("proc/device-tree/aliases/serial1", "/soc/serial@7e201000\0"),
                false,
            ),
            (
                ("proc/device-tree/aliases/serial1", "/soc/serial@7e215040\0"),
                true,
            ),
        ] {
            let root = tree(&[("proc/cpuinfo", "Revision : a02082\n"), ("dev/null", ""), user]);
            add_device(root.path(), "tty", "ttyAMA0", "soc/3f201000.serial");
            assert_eq!(offered(root.path()) == ["serial"], is_offered, "{user:?}");
        }
    }

    #[test]
    fn main_i2c_bus_gets_the_alias_i2c_1() {
        let root = tree(&[("proc/cpuinfo", "Revision : b03114\n"), ("dev/null", "")]);
        let root = root.path();
        add_device(root, "i2c-dev", "i2c-1", "soc/fef04500.i2c");
        add_device(root, "i2c-dev", "i2c-3", "soc/fe804000.i2c");
        add_device(root, "i2c-dev", "i2c-4", "soc/fe205800.i2c");
        assert_eq!(usual_name(root, "i2c-3"), Some("i2c-1"));
        assert_eq!(usual_name(root, "i2c-4"), None);
    }

    #[test]
    fn machine_without_devices_lists_no_device_kinds() {
        assert!(offered(tree(&[("dev/null", "")]).path()).is_empty());
        assert!(offered(tree(&[]).path()).is_empty());
    }
}
