//! Drives an LED in `/sys/class/leds`, either onboard or configured with `dtoverlay=gpio-led`.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::{Lamp, LightError, polarity};
use crate::{files, light::Frame};

/// The names of onboard LEDs, in order of preference. Older kernels use `led0` and `led1`, and the Pi 400 has only a
/// power LED.
const ONBOARD: &[&str] = &["ACT", "led0", "PWR", "led1"];
/// The group that may use LEDs on Raspberry Pi OS.
const GROUP: &str = "gpio";

/// An LED controlled through sysfs.
#[derive(Debug)]
pub struct Led {
    name: String,
    directory: PathBuf,
    /// The value for full brightness, which is 1 if the LED cannot be dimmed.
    max_brightness: u32,
    inverted: bool,
    /// The file that stores the LED's original kernel trigger, so that the trigger can be restored even after a crash.
    trigger_backup: PathBuf,
    original_trigger: String,
    /// The file that exists while the LED flashes the boot's stage. See `stage-light` in `image-builder/appliance/files`.
    stage_file: PathBuf,
    /// Whether the LED has been taken over from the kernel.
    is_ours: bool,
}

impl Led {
    /// Opens the onboard LED.
    pub(super) fn onboard(root: &Path, inverted: bool) -> Result<Self, LightError> {
        let leds = root.join("sys/class/leds");
        match ONBOARD
            .iter()
            .find(|name| leds.join(name).join("brightness").exists())
        {
            Some(name) => Self::named(root, name, inverted),
            None => Err(no_led("ACT or led0".to_owned(), &leds)),
        }
    }

    /// Opens the LED called `name`. If `inverted` is set, writing 0 turns it on, regardless of the device tree.
    pub(super) fn named(root: &Path, name: &str, inverted: bool) -> Result<Self, LightError> {
        let leds = root.join("sys/class/leds");
        let directory = leds.join(name);
        if !directory.join("brightness").exists() {
            return Err(no_led(format!("`{name}`"), &leds));
        }
        let trigger_backup = root.join("run/bramble").join(format!("light-{name}"));
        let triggers = files::text(&directory.join("trigger")).unwrap_or_default();
        let current_trigger = triggers
            .split_whitespace()
            .find_map(|word| word.strip_prefix('[')?.strip_suffix(']'))
            .unwrap_or("none");
        // Prefer the saved trigger. After a crash, the current trigger is the one that Bramble set, not the original.
        let original_trigger = files::text(&trigger_backup).unwrap_or_else(|| current_trigger.to_owned());
        let mut led = Self {
            name: name.to_owned(),
            max_brightness: files::number(&directory.join("max_brightness")).unwrap_or(1),
            directory,
            inverted: inverted || polarity::is_reversed(root, name),
            stage_file: root.join("run/bramble").join(format!("stage-{name}")),
            is_ours: false,
            trigger_backup,
            original_trigger,
        };
        // Ignore errors, because the light works without the backup.
        let _ = fs::create_dir_all(root.join("run/bramble"))
            .and_then(|()| fs::write(&led.trigger_backup, &led.original_trigger));
        led.show(&Frame::DARK)?;
        Ok(led)
    }

    fn write(&self, file: &str, text: &str) -> Result<(), LightError> {
        // Never create the file. If it is missing, the LED has been removed.
        fs::OpenOptions::new()
            .write(true)
            .open(self.directory.join(file))
            .and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()))
            .map_err(|source| LightError::from_io(format!("the LED `{}`", self.name), GROUP, source))
    }

    fn write_level(&self, level: u8) -> Result<(), LightError> {
        let brightness = (u64::from(self.max_brightness) * u64::from(level)).div_ceil(255);
        let brightness = if self.inverted {
            u64::from(self.max_brightness).saturating_sub(brightness)
        } else {
            brightness
        };
        self.write("brightness", &brightness.to_string())
    }
}

impl Lamp for Led {
    fn show(&mut self, frame: &Frame) -> Result<(), LightError> {
        if self.stage_file.exists() {
            self.is_ours = false;
            return Ok(());
        }
        if !self.is_ours && self.directory.join("trigger").exists() {
            self.write("trigger", "none")?;
        }
        self.is_ours = true;
        self.write_level(frame.level)
    }

    fn keeps_frame(&self) -> bool {
        self.is_ours && !self.stage_file.exists()
    }
}

/// Turns the LED off and restores its original trigger.
impl Drop for Led {
    fn drop(&mut self) {
        if self.stage_file.exists() {
            return;
        }
        let restored = self.write_level(0).and_then(|()| {
            if self.directory.join("trigger").exists() {
                self.write("trigger", &self.original_trigger)
            } else {
                Ok(())
            }
        });
        if restored.is_ok() {
            let _ = fs::remove_file(&self.trigger_backup);
        }
    }
}

fn no_led(wanted: String, leds: &Path) -> LightError {
    let there: Vec<String> = files::entries(leds).into_iter().map(|(name, _)| name).collect();
    LightError::NoLed {
        wanted,
        there: if there.is_empty() {
            "none".to_owned()
        } else {
            there.join(", ")
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    fn leds(names: &[&str], max_brightness: &str) -> tempfile::TempDir {
        let root = tree(&[]);
        for name in names {
            let directory = root.path().join("sys/class/leds").join(name);
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("brightness"), "1").unwrap();
            fs::write(directory.join("max_brightness"), max_brightness).unwrap();
            fs::write(directory.join("trigger"), "none timer [mmc0] heartbeat").unwrap();
        }
        root
    }

    /// Reads a fake sysfs attribute. Writes do not truncate the file, so the result may end with leftovers of a longer,
    /// earlier value.
    fn attribute(root: &tempfile::TempDir, led: &str, file: &str) -> String {
        fs::read_to_string(root.path().join("sys/class/leds").join(led).join(file)).unwrap()
    }

    fn show(led: &mut Led, level: u8) {
        led.show(&Frame { level, ..Frame::DARK }).unwrap();
    }

    #[test]
    fn activity_led_is_preferred_to_the_power_led() {
        for (names, expected) in [
            (&["ACT", "PWR", "led0", "mmc0::"][..], "ACT"),
            (&["default-on", "led0", "led1"], "led0"),
            (&["PWR", "mmc0::"], "PWR"),
        ] {
            let root = leds(names, "255");
            assert_eq!(Led::onboard(root.path(), false).unwrap().name, expected);
        }
    }

    #[test]
    fn missing_led_error_lists_the_available_leds() {
        let root = leds(&["mmc0::", "r8169-0::lan"], "1");
        let error = Led::onboard(root.path(), false).unwrap_err().to_string();
        assert!(error.contains("available: mmc0::, r8169-0::lan"), "{error}");
        let error = Led::named(root.path(), "bramble", false).unwrap_err().to_string();
        assert!(error.contains("no LED named `bramble`"), "{error}");
    }

    #[test]
    fn opening_an_led_disables_its_kernel_trigger() {
        let root = leds(&["ACT"], "1");
        let _led = Led::onboard(root.path(), false).unwrap();
        assert!(attribute(&root, "ACT", "trigger").starts_with("none"));
    }

    #[test]
    fn led_is_left_alone_while_it_flashes_the_boot_stage() {
        let root = leds(&["ACT"], "1");
        let stage_file = root.path().join("run/bramble/stage-ACT");
        fs::create_dir_all(root.path().join("run/bramble")).unwrap();
        fs::write(&stage_file, "4").unwrap();
        let state = || ["trigger", "brightness"].map(|file| attribute(&root, "ACT", file));
        fs::write(root.path().join("sys/class/leds/ACT/trigger"), "[pattern]").unwrap();
        drop(Led::onboard(root.path(), false).unwrap());
        let mut led = Led::onboard(root.path(), false).unwrap();
        show(&mut led, 0);
        assert_eq!(state(), ["[pattern]", "1"]);
        fs::remove_file(stage_file).unwrap();
        assert!(!led.keeps_frame());
        show(&mut led, 0);
        assert!(state()[0].starts_with("none") && state()[1] == "0" && led.keeps_frame());
    }

    #[test]
    fn levels_are_scaled_to_max_brightness() {
        let root = leds(&["ACT"], "100");
        let mut led = Led::onboard(root.path(), false).unwrap();
        for (level, written) in [(255, "100"), (128, "510"), (1, "110"), (0, "010")] {
            show(&mut led, level);
            assert_eq!(attribute(&root, "ACT", "brightness"), written);
        }
    }

    #[test]
    fn non_dimmable_led_is_on_at_any_nonzero_level() {
        let root = leds(&["ACT"], "1");
        let mut led = Led::onboard(root.path(), false).unwrap();
        for (level, written) in [(255, "1"), (3, "1"), (0, "0")] {
            show(&mut led, level);
            assert_eq!(attribute(&root, "ACT", "brightness"), written);
        }
    }

    #[test]
    fn inverted_led_is_turned_on_by_writing_zero() {
        let root = leds(&["ACT"], "1");
        let mut led = Led::onboard(root.path(), true).unwrap();
        assert_eq!(attribute(&root, "ACT", "brightness"), "1");
        show(&mut led, 255);
        assert_eq!(attribute(&root, "ACT", "brightness"), "0");
    }

    #[test]
    fn wrong_led_polarity_in_the_device_tree_is_corrected() {
        const HIGH: u8 = 0;
        const LOW: u8 = 1;
        // Each case lists the board, the LED's GPIO line and polarity in the device tree, the `inverted` setting, and
        // the value that turns the LED on.
        for (board, line, flag, inverted, lit) in [
            ("5-model-b", 9, LOW, false, "0"),
            ("5-model-b", 9, LOW, true, "0"),
            ("5-model-b", 9, HIGH, false, "1"),
            ("5-model-b", 9, HIGH, true, "0"),
            // An overlay has moved the LED to a header pin.
            ("5-model-b", 17, LOW, false, "1"),
            ("model-zero-2-w", 29, LOW, false, "1"),
            ("model-zero-2-w", 29, HIGH, false, "0"),
            ("3-model-b-plus", 29, HIGH, false, "1"),
            ("4-model-b", 42, HIGH, false, "1"),
            ("4-model-b", 42, HIGH, true, "0"),
        ] {
            let root = leds(&["ACT"], "1");
            let device_tree = root.path().join("proc/device-tree");
            let node = device_tree.join("leds/led-act");
            fs::create_dir_all(&node).unwrap();
            fs::write(device_tree.join("compatible"), format!("raspberrypi,{board}\0")).unwrap();
            fs::write(node.join("label"), "ACT\0").unwrap();
            fs::write(node.join("gpios"), [0, 0, 0, 7, 0, 0, 0, line, 0, 0, 0, flag]).unwrap();
            let mut led = Led::onboard(root.path(), inverted).unwrap();
            show(&mut led, 255);
            assert_eq!(
                attribute(&root, "ACT", "brightness"),
                lit,
                "{board} {line} {flag} {inverted}"
            );
        }
    }

    #[test]
    fn original_led_trigger_is_restored_after_a_crash() {
        let root = leds(&["ACT"], "1");
        let mut led = Led::onboard(root.path(), false).unwrap();
        show(&mut led, 255);
        // Simulate a crash, which leaves the trigger set to `none`.
        std::mem::forget(led);
        fs::write(
            root.path().join("sys/class/leds/ACT/trigger"),
            "[none] timer mmc0",
        )
        .unwrap();
        drop(Led::onboard(root.path(), false).unwrap());
        assert!(attribute(&root, "ACT", "trigger").starts_with("mmc0"));
        assert_eq!(attribute(&root, "ACT", "brightness"), "0");
        assert!(!root.path().join("run/bramble/light-ACT").exists());
    }

    #[test]
    fn led_without_a_trigger_file_works() {
        let root = leds(&["ACT"], "1");
        fs::remove_file(root.path().join("sys/class/leds/ACT/trigger")).unwrap();
        let mut led = Led::onboard(root.path(), false).unwrap();
        show(&mut led, 255);
        assert_eq!(attribute(&root, "ACT", "brightness"), "1");
        drop(led);
        assert_eq!(attribute(&root, "ACT", "brightness"), "0");
        assert!(!root.path().join("sys/class/leds/ACT/trigger").exists());
    }

    #[test]
    fn writing_to_a_removed_led_fails_without_creating_a_file() {
        let root = leds(&["ACT"], "1");
        let mut led = Led::onboard(root.path(), false).unwrap();
        fs::remove_file(root.path().join("sys/class/leds/ACT/brightness")).unwrap();
        assert!(led.show(&Frame::DARK).is_err());
        assert!(!root.path().join("sys/class/leds/ACT/brightness").exists());
    }
}
