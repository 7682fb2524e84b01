//! Detects undervoltage and firmware throttling.
//!
//! The `rpi_volt` sensor exists on both mainline and Raspberry Pi kernels, but reports only undervoltage. It is found
//! by name, because its number varies. The firmware's `get_throttled` file also reports throttling, but exists only on
//! Raspberry Pi kernels. That file is deprecated, so the first read after boot logs a harmless kernel warning.

use std::path::Path;

use crate::files;

/// The current state of the power supply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Power {
    /// Whether the kernel's sensor detected undervoltage in roughly the last two seconds.
    pub alarm: Option<bool>,
    /// The firmware's report.
    pub throttled: Option<Throttled>,
}

/// The firmware's undervoltage and throttling flags, both current and since boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Throttled(u32);

impl Throttled {
    /// Wraps the firmware's raw flags.
    pub const fn from_bits(bits: u32) -> Self {
        Self(bits)
    }

    /// Parses `throttled=0x50005`, `0x50005` or `50005`.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        files::hexadecimal(text.strip_prefix("throttled=").unwrap_or(text)).map(Self)
    }

    /// Returns whether the voltage is too low.
    pub const fn under_voltage(self) -> bool {
        self.0 & 0x1 != 0
    }

    /// Returns whether the CPU is throttled because of low voltage or heat.
    pub const fn slowed(self) -> bool {
        self.0 & 0x6 != 0
    }

    /// Returns whether a Pi 3 B+ or 3 A+ has reached its soft temperature limit. That limit causes a slight, harmless
    /// slowdown.
    pub const fn soft_limit(self) -> bool {
        self.0 & 0x8 != 0
    }

    /// Returns whether undervoltage has occurred since boot, or since the kernel last polled the firmware.
    pub const fn was_under_voltage(self) -> bool {
        self.0 & 0x1_0000 != 0
    }

    /// Returns whether throttling has occurred since boot, or since the kernel last polled the firmware.
    pub const fn was_slowed(self) -> bool {
        self.0 & 0x6_0000 != 0
    }
}

impl Power {
    /// Reads the power state under `root`. This is cheap enough to call every second.
    pub fn read(root: &Path) -> Self {
        let alarm = files::entries(&root.join("sys/class/hwmon"))
            .into_iter()
            .filter(|(_, chip)| files::text(&chip.join("name")).as_deref() == Some("rpi_volt"))
            .filter_map(|(_, chip)| files::number::<u8>(&chip.join("in0_lcrit_alarm")))
            .map(|alarm| alarm != 0)
            .reduce(|one, other| one || other);
        // Find the firmware device through its driver, because its parent differs between board families.
        let by_driver = files::entries(&root.join("sys/bus/platform/drivers/raspberrypi-firmware"));
        let throttled = by_driver
            .into_iter()
            .map(|(_, device)| device)
            .chain([root.join("sys/devices/platform/soc/soc:firmware")])
            .find_map(|device| Throttled::parse(&files::text(&device.join("get_throttled"))?));
        Self { alarm, throttled }
    }

    /// Whether the voltage is too low.
    pub fn is_low(self) -> bool {
        self.alarm == Some(true) || self.throttled.is_some_and(Throttled::under_voltage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    /// Returns the flags for undervoltage, throttling, the soft limit, past undervoltage and past throttling.
    fn flags(text: &str) -> [bool; 5] {
        let bits = Throttled::parse(text).unwrap();
        [
            bits.under_voltage(),
            bits.slowed(),
            bits.soft_limit(),
            bits.was_under_voltage(),
            bits.was_slowed(),
        ]
    }

    #[test]
    fn throttled_bits_are_decoded_as_documented() {
        assert_eq!(flags("throttled=0x0"), [false; 5]);
        assert_eq!(flags("0x50000"), [false, false, false, true, true]);
        assert_eq!(flags("throttled=0x50005\n"), [true, true, false, true, true]);
        assert_eq!(flags("80008"), [false, false, true, false, false]);
        assert_eq!(flags("0xe0008"), [false, false, true, false, true]);
        assert_eq!(Throttled::parse("error"), None);
    }

    #[test]
    fn voltage_sensor_is_found_by_name() {
        for number in [0, 2, 7] {
            let chip = format!("sys/class/hwmon/hwmon{number}");
            let root = tree(&[
                ("sys/class/hwmon/hwmon1/name", "cpu_thermal\n"),
                (&format!("{chip}/name"), "rpi_volt\n"),
                (&format!("{chip}/in0_lcrit_alarm"), "1\n"),
            ]);
            let power = Power::read(root.path());
            assert_eq!((power.alarm, power.is_low()), (Some(true), true));
        }
    }

    #[test]
    fn firmware_flags_are_found_at_either_sysfs_path() {
        for device in [
            "sys/bus/platform/drivers/raspberrypi-firmware/soc@107c000000:firmware",
            "sys/devices/platform/soc/soc:firmware",
        ] {
            let root = tree(&[(&format!("{device}/get_throttled"), "50005\n")]);
            assert!(Power::read(root.path()).is_low(), "{device}");
        }
    }
}
