//! Maps each architecture to its boards, kernels and Debian names.

use clap::ValueEnum;

/// The file name of the device tree that `boot::pi_2_b` creates.
pub const PI_2_B_TREE: &str = "bcm2837-rpi-2-b.dtb";

/// One of an image's kernels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kernel {
    /// Debian's stable kernel, for all boards up to the Pi 4.
    Main,
    /// The newer kernel from Debian's backports, which the Pi 5 needs.
    Pi5,
}

impl Kernel {
    /// Returns the kernel's name in the cache.
    pub fn name(self) -> &'static str {
        match self {
            Self::Main => "main",
            Self::Pi5 => "pi5",
        }
    }

    /// Returns the suffix of this kernel's file names in the boot folder of a system slot (`a/` or `b/`).
    pub fn suffix(self) -> &'static str {
        match self {
            Self::Main => "",
            Self::Pi5 => "-pi5",
        }
    }
}

/// The processor architecture of an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Arch {
    /// 64-bit: Pi 3, 4, 400, 5, Zero 2 W and 2 B v1.2
    Arm64,
    /// 32-bit: Pi 2 B v1.1
    Armhf,
}

impl Arch {
    /// Returns Debian's name for the architecture, which the command line also uses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Arm64 => "arm64",
            Self::Armhf => "armhf",
        }
    }

    /// Returns the folder in which `make dist` puts this architecture's binaries.
    pub fn dist(self) -> &'static str {
        match self {
            Self::Arm64 => "arm64",
            Self::Armhf => "armv7",
        }
    }

    /// Returns the suffix of Debian's kernel packages.
    pub fn kernel_flavour(self) -> &'static str {
        match self {
            Self::Arm64 => "arm64",
            Self::Armhf => "armmp",
        }
    }

    /// Returns the kernels that the image includes.
    pub fn kernels(self) -> &'static [Kernel] {
        match self {
            Self::Arm64 => &[Kernel::Main, Kernel::Pi5],
            Self::Armhf => &[Kernel::Main],
        }
    }

    /// Returns the QEMU binary that emulates this architecture.
    pub fn emulator(self) -> &'static str {
        match self {
            Self::Arm64 => "qemu-aarch64-static",
            Self::Armhf => "qemu-arm-static",
        }
    }

    /// Returns the Linux device name of the serial console.
    pub fn console(self) -> &'static str {
        match self {
            Self::Arm64 => "ttyS1",
            Self::Armhf => "ttyAMA0",
        }
    }

    /// Returns a human-readable list of the supported boards.
    pub fn boards(self) -> &'static str {
        match self {
            Self::Arm64 => "Raspberry Pi 3, 4, 400, 5, Zero 2 W and 2 B v1.2",
            Self::Armhf => "Raspberry Pi 2 B v1.1 (can share a bramble with 64-bit boards)",
        }
    }

    /// Returns the device trees of the boards that run the main kernel.
    pub fn device_trees(self) -> &'static [&'static str] {
        match self {
            Self::Arm64 => &[
                "bcm2711-rpi-4-b.dtb",
                "bcm2711-rpi-400.dtb",
                "bcm2837-rpi-3-a-plus.dtb",
                "bcm2837-rpi-3-b.dtb",
                "bcm2837-rpi-3-b-plus.dtb",
                "bcm2837-rpi-zero-2-w.dtb",
                PI_2_B_TREE,
            ],
            Self::Armhf => &["bcm2836-rpi-2-b.dtb"],
        }
    }

    /// Returns the architecture for a Debian kernel's file name. Such files are found on cards that have no A/B system
    /// slots.
    pub fn from_kernel_name(name: &str) -> Option<Self> {
        let name = name.strip_prefix("vmlinuz-")?;
        Self::value_variants()
            .iter()
            .copied()
            .find(|arch| name.ends_with(arch.kernel_flavour()))
    }

    /// Returns Raspberry Pi Imager's names for the boards and the architecture.
    pub fn imager(self) -> (&'static [&'static str], &'static str) {
        match self {
            Self::Arm64 => (&["pi5-64bit", "pi4-64bit", "pi3-64bit", "pi2-64bit"], "armv8"),
            Self::Armhf => (&["pi2-32bit"], "armhf"),
        }
    }
}
