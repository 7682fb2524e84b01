//! Finds the devices that programs use through files below `/dev`: the kinds that this machine has, and their files.
//!
//! Not here: permissions (none, until an admin grants them), and lights, which the agent drives itself
//! ([`crate::light`]).

use std::path::Path;

use crate::{board, files};

/// All kinds, by name.
pub const KINDS: [&str; 5] = ["gpio", "i2c", "spi", "camera", "serial"];

/// The kernel's names for video devices that are not cameras: the decoders and image processors that every Pi has.
const NO_CAMERA: &[&str] = &[
    "bcm2835-codec",
    "bcm2835-isp",
    "rpivid",
    "rpi-hevc-dec",
    "hevc-dec",
    "pispbe",
];

/// The device tree's names for the GPIO chips behind the header. The other chips control the board itself, including
/// the power of its SD card.
const HEADER_CHIPS: &[&str] = &["brcm,bcm2835-gpio", "brcm,bcm2711-gpio", "raspberrypi,rp1-gpio"];

/// The Pi 5's debug connector, which is its console.
const DEBUG_PORT: &str = "ttyAMA10";

/// The kinds that the machine has whose files are below `root`, in the order of [`KINDS`].
pub fn offered(root: &Path) -> Vec<&'static str> {
    let names = names(root);
    KINDS
        .into_iter()
        .filter(|kind| match *kind {
            "camera" => names.iter().any(|name| is_camera(root, name)),
            kind => names.iter().any(|name| belongs(kind, name)),
        })
        .collect()
}

/// The files of one kind, as names below `/dev`; none where the machine has no such device, or the kind is unknown.
pub fn names_of(root: &Path, kind: &str) -> Vec<String> {
    let mut names = names(root);
    if kind == "camera" {
        if !names.iter().any(|name| is_camera(root, name)) {
            return Vec::new();
        }
        // Memory through which pictures are passed on.
        let heaps = files::entries(&root.join("dev/dma_heap"));
        names.extend(heaps.into_iter().map(|(name, _)| format!("dma_heap/{name}")));
    }
    names.retain(|name| belongs(kind, name) && (!name.starts_with("video") || is_camera(root, name)));
    names
}

fn names(root: &Path) -> Vec<String> {
    let all = files::entries(&root.join("dev"));
    let names = all.into_iter().map(|(name, _)| name);
    names.filter(|name| !is_internal_chip(root, name)).collect()
}

/// Whether `name` is a GPIO chip of a Pi other than the header's. The header of other boards is unknown.
fn is_internal_chip(root: &Path, name: &str) -> bool {
    if !is_numbered(name, "gpiochip") {
        return false;
    }
    // Raspberry Pi OS links `gpiochip4` to the header's chip.
    let file = root.join("dev").join(name);
    let file = file.read_link().unwrap_or(file);
    let chip = root
        .join("sys/bus/gpio/devices")
        .join(file.file_name().unwrap_or_default());
    let compatible = files::text(&chip.join("of_node/compatible")).unwrap_or_default();
    let is_header = compatible.split('\0').any(|name| HEADER_CHIPS.contains(&name));
    !is_header && board::read(root).processor.is_some()
}

fn belongs(kind: &str, name: &str) -> bool {
    let numbered = |before: &str| is_numbered(name, before);
    match kind {
        // On a Pi 5, `gpiomem1` to `gpiomem4` are the processor's internal pins.
        "gpio" => numbered("gpiochip") || name == "gpiomem" || name == "gpiomem0",
        "i2c" => numbered("i2c-"),
        "spi" => name.starts_with("spidev"),
        "camera" => {
            ["video", "media", "v4l-subdev"].into_iter().any(numbered) || name.starts_with("dma_heap/")
        }
        // Ports such as `ttyS0` exist even without any hardware behind them.
        "serial" => name != DEBUG_PORT && ["ttyUSB", "ttyACM", "ttyAMA"].into_iter().any(numbered),
        _ => false,
    }
}

fn is_camera(root: &Path, name: &str) -> bool {
    let told = || files::text(&root.join("sys/class/video4linux").join(name).join("name"));
    is_numbered(name, "video") && !told().is_some_and(|told| NO_CAMERA.iter().any(|no| told.starts_with(no)))
}

/// Whether `name` is `before` and a number.
fn is_numbered(name: &str, before: &str) -> bool {
    name.strip_prefix(before)
        .is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    #[test]
    fn a_pi_with_its_buses_on_offers_pins_and_buses_and_no_camera() {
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
    fn a_camera_is_told_from_what_every_pi_decodes_with() {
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
    fn a_microcontroller_on_usb_is_a_serial_port() {
        let root = tree(&[("dev/ttyACM0", ""), ("dev/ttyAMA0", ""), ("dev/ttyUSB", "")]);
        assert_eq!(offered(root.path()), ["serial"]);
        assert_eq!(names_of(root.path(), "serial"), ["ttyACM0", "ttyAMA0"]);
    }

    #[test]
    fn the_debug_connector_of_a_pi_5_is_not_a_serial_port() {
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
    fn gpio_grants_only_the_header_of_a_pi_5() {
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
    fn a_pi_offers_gpio_only_if_the_header_has_a_driver() {
        let root = tree(&[PI_5, ("dev/null", "")]);
        let root = root.path();
        add_chip(root, "gpiochip0", "brcm,bcm7445-gpio\0brcm,brcmstb-gpio\0");
        assert!(offered(root).is_empty());
        add_chip(root, "gpiochip2", "raspberrypi,rp1-gpio\0");
        assert_eq!(offered(root), ["gpio"]);
        assert_eq!(names_of(root, "gpio"), ["gpiochip2"]);
    }

    #[test]
    fn gpio_does_not_grant_the_firmware_expander_of_a_pi_4() {
        let root = tree(&[("proc/cpuinfo", "Revision : b03114\n"), ("dev/gpiomem", "")]);
        let root = root.path();
        add_chip(root, "gpiochip0", "brcm,bcm2711-gpio\0");
        add_chip(root, "gpiochip1", "raspberrypi,firmware-gpio\0");
        assert_eq!(names_of(root, "gpio"), ["gpiochip0", "gpiomem"]);
    }

    #[test]
    fn a_machine_without_any_offers_nothing() {
        assert!(offered(tree(&[("dev/null", "")]).path()).is_empty());
        assert!(offered(tree(&[]).path()).is_empty());
    }
}
