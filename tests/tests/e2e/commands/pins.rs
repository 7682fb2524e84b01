//! Lights on GPIO pins. The real binary runs with a private `/dev`, where `preload/gpio.c` imitates the kernel's GPIO
//! character devices.

use std::{
    fs,
    path::PathBuf,
    process::{Command, Output},
};

use hardware::light::{
    Frame,
    lamp::{END_CLOCKS, encode},
};
use tests::{demo::program, preload};

/// A machine with fake GPIO chips. Each chip is a file that contains the chip's label, its number of pins and,
/// optionally, a pin that is already in use.
struct Machine {
    folder: tempfile::TempDir,
    fake: tempfile::TempPath,
}

impl Machine {
    fn with_chips(chips: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let fake = preload::library("gpio");
        fs::create_dir(folder.path().join("dev")).unwrap();
        let machine = Self { folder, fake };
        for (chip, text) in chips {
            fs::write(machine.dev(chip), text).unwrap();
        }
        machine
    }

    fn dev(&self, file: &str) -> PathBuf {
        self.folder.path().join("dev").join(file)
    }

    /// Plays every status light signal on `light`, with this machine's fake `/dev` mounted over the real one.
    fn play_demo(&self, light: &str) -> Output {
        Command::new("unshare")
            .args(["--mount", "sh", "-c"])
            .arg(r#"mount --bind "$1" /dev && shift && LD_PRELOAD="$1" && export LD_PRELOAD && shift && exec "$@""#)
            .arg("sh")
            .args([&*self.dev(""), &*self.fake, &*program()])
            .args(["lights", "--demo", "--light", light, "--each", "0.6"])
            .output()
            .unwrap()
    }

    /// Reads the fake chip's log. Returns the request line, which names the program and its pins, and each set of pin
    /// levels written since that request.
    fn chip_log(&self, chip: &str) -> (String, Vec<Vec<bool>>) {
        let text = fs::read_to_string(self.dev(&format!("{chip}.log"))).unwrap();
        let (request, rest) = text.split_once('\n').unwrap();
        let level = |line: &str| {
            let levels = line.strip_prefix("set ").unwrap_or_else(|| panic!("{line}"));
            levels.split(' ').map(|level| level == "1").collect()
        };
        (request.to_owned(), rest.lines().map(level).collect())
    }
}

fn assert_success(output: &Output) {
    assert!(output.status.success(), "{output:?}");
    assert!(output.stderr.is_empty(), "{output:?}");
}

const HEADER_CHIP: &str = "pinctrl-bcm2835 54\n";

#[test]
fn gpio_chip_is_found_by_its_label() {
    let machine = Machine::with_chips(&[
        ("gpiochip0", "raspberrypi-exp-gpio 8\n"),
        ("gpiochip4", "pinctrl-rp1 54\n"),
    ]);
    assert_success(&machine.play_demo("gpio:17"));
    assert!(!machine.dev("gpiochip0.log").exists());
    let (request, levels) = machine.chip_log("gpiochip4");
    assert_eq!(request, "request bramble 17");
    assert!(levels.iter().all(|levels| levels.len() == 1));
    let changes = levels.windows(2).filter(|pair| pair[0] != pair[1]).count();
    // The demo plays 14 signals for 0.6 s each. All but the slowest signal switch the LED off within that time.
    assert!(changes > 14, "{changes}");
    assert_eq!(levels.last().unwrap(), &[false], "off at exit");
}

#[test]
fn three_pins_drive_an_rgb_led() {
    let machine = Machine::with_chips(&[("gpiochip0", HEADER_CHIP)]);
    assert_success(&machine.play_demo("rgb:27,17,22"));
    let (request, levels) = machine.chip_log("gpiochip0");
    assert_eq!(request, "request bramble 17 22 27");
    // Sorted by pin number, the channels are green, blue and red. The LED is blue for a joined node, white for a
    // starting node, and off at exit.
    for colour in [[false, true, false], [true, true, true]] {
        assert!(levels.contains(&colour.to_vec()), "{colour:?}");
    }
    assert_eq!(levels.last().unwrap(), &[false; 3]);
}

#[test]
fn active_low_leds_are_switched_off_at_exit() {
    let machine = Machine::with_chips(&[("gpiochip0", HEADER_CHIP)]);
    assert_success(&machine.play_demo("gpio:17,inverted"));
    let (_, levels) = machine.chip_log("gpiochip0");
    assert_eq!(levels[0], [true], "initially off");
    assert!(levels.contains(&vec![false]), "on at least once");
    assert_eq!(levels.last().unwrap(), &[true]);
    fs::remove_file(machine.dev("gpiochip0.log")).unwrap();

    assert_success(&machine.play_demo("rgb:17,27,22,inverted"));
    let (_, levels) = machine.chip_log("gpiochip0");
    assert_eq!(levels.last().unwrap(), &[true; 3]);
}

#[test]
fn led_strip_receives_only_complete_frames() {
    let machine = Machine::with_chips(&[("gpiochip0", HEADER_CHIP)]);
    assert_success(&machine.play_demo("blinkt"));
    let (request, levels) = machine.chip_log("gpiochip0");
    assert_eq!(request, "request bramble 23 24");
    let bits: Vec<bool> = levels
        .windows(2)
        .filter(|pair| !pair[0][1] && pair[1][1])
        .map(|pair| pair[1][0])
        .collect();
    let dark = encode(&Frame::DARK.strip, 7);
    let frame_bits = dark.len() * 8 + END_CLOCKS;
    assert_eq!(bits.len() % frame_bits, 0, "only whole frames");
    let frames: Vec<Vec<u8>> = bits.chunks(frame_bits).map(pack_bits).collect();
    assert!(frames.len() > 14, "{}", frames.len());
    for frame in &frames {
        assert_eq!(frame[..4], [0; 4], "a frame begins with zeros");
        let (pixels, end) = frame[4..].split_at(32);
        assert!(pixels.chunks(4).all(|pixel| pixel[0] == 0xe7), "{frame:02x?}");
        assert!(end.iter().all(|byte| *byte == 0), "{frame:02x?}");
    }
    let lit = |frame: &&Vec<u8>| frame[4..36].chunks(4).any(|pixel| pixel[1..] != [0; 3]);
    assert!(frames.iter().filter(lit).count() > 7);
    assert_eq!(frames.last().unwrap()[..36], dark, "off at exit");
}

/// Packs bits into bytes, most significant bit first, and pads the last byte with zeros.
fn pack_bits(bits: &[bool]) -> Vec<u8> {
    bits.chunks(8)
        .map(|bits| {
            let byte = bits.iter().fold(0, |byte, bit| byte << 1 | u8::from(*bit));
            byte << (8 - bits.len())
        })
        .collect()
}

#[test]
fn error_for_a_busy_gpio_pin_suggests_a_fix() {
    let machine = Machine::with_chips(&[("gpiochip0", "pinctrl-bcm2711 58\n22\n")]);
    let output = machine.play_demo("rgb:17,27,22");
    assert!(!output.status.success());
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(
        stderr.contains("GPIO 17,27,22 is in use by another program or overlay: stop it, or use other pins"),
        "{stderr}"
    );
}

#[test]
fn machine_without_a_gpio_header_chip_has_no_usable_pins() {
    let machine = Machine::with_chips(&[("gpiochip0", "gpio-mockup-A 32\n")]);
    let output = machine.play_demo("gpio:17");
    assert!(!output.status.success());
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains("no usable GPIO pins"), "{stderr}");
}
