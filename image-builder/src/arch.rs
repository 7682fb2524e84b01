//! Maps images to boards, with Debian's names for their parts.

use clap::ValueEnum;

use crate::base::pi_2_b;

/// A kind of processor, and with it an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Arch {
    /// 64-bit: Pi 3, 4, 400, Zero 2 W and 2 B v1.2
    Arm64,
    /// 32-bit: Pi 2 B v1.1
    Armhf,
}

impl Arch {
    /// Debian's name, which is also the one on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Arm64 => "arm64",
            Self::Armhf => "armhf",
        }
    }

    /// The folder of `make dist` with the programs for it.
    pub fn dist(self) -> &'static str {
        match self {
            Self::Arm64 => "arm64",
            Self::Armhf => "armv7",
        }
    }

    /// Debian's kernel package.
    pub fn kernel(self) -> &'static str {
        match self {
            Self::Arm64 => "linux-image-arm64",
            Self::Armhf => "linux-image-armmp",
        }
    }

    /// The program that runs this processor's programs on another computer.
    pub fn emulator(self) -> &'static str {
        match self {
            Self::Arm64 => "qemu-aarch64-static",
            Self::Armhf => "qemu-arm-static",
        }
    }

    /// The device of the boards' serial console in Linux.
    pub fn console(self) -> &'static str {
        match self {
            Self::Arm64 => "ttyS1",
            Self::Armhf => "ttyAMA0",
        }
    }

    /// The boards, in words.
    pub fn boards(self) -> &'static str {
        match self {
            Self::Arm64 => "Raspberry Pi 3, 4, 400, Zero 2 W and 2 B v1.2",
            Self::Armhf => "Raspberry Pi 2 B v1.1 (can share a bramble with 64-bit boards)",
        }
    }

    /// The boards' device trees, without which they do not start.
    pub fn trees(self) -> &'static [&'static str] {
        match self {
            Self::Arm64 => &[
                "bcm2711-rpi-4-b.dtb",
                "bcm2711-rpi-400.dtb",
                "bcm2837-rpi-3-a-plus.dtb",
                "bcm2837-rpi-3-b.dtb",
                "bcm2837-rpi-3-b-plus.dtb",
                "bcm2837-rpi-zero-2-w.dtb",
                pi_2_b::NAME,
            ],
            Self::Armhf => &["bcm2836-rpi-2-b.dtb"],
        }
    }

    /// The architecture of a kernel, by the name of Debian's file.
    pub fn of_kernel(name: &str) -> Option<Self> {
        let name = name.strip_prefix("vmlinuz-")?;
        Self::value_variants()
            .iter()
            .copied()
            .find(|arch| name.ends_with(arch.kernel().trim_start_matches("linux-image")))
    }

    /// Raspberry Pi Imager's names for the boards, and for this processor.
    pub fn imager(self) -> (&'static [&'static str], &'static str) {
        match self {
            Self::Arm64 => (&["pi5-64bit", "pi4-64bit", "pi3-64bit", "pi2-64bit"], "armv8"),
            Self::Armhf => (&["pi2-32bit"], "armhf"),
        }
    }
}
