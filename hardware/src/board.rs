//! Identifies the board.
//!
//! The sources are tried in this order: the revision in the device tree, the revision in `/proc/cpuinfo`, the device
//! tree's `compatible` list, and its model string. Kernels differ in which they provide. A machine with none of them is
//! not a Pi.

use std::{fs, path::Path};

use crate::{
    files,
    revision::{Model, Processor, Revision, model_of_compatible},
    sensors::Readings,
    system::{System, meminfo_bytes},
};

/// A board, or another kind of machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Board {
    /// The display name, such as `Raspberry Pi 3 Model B Plus`. Other machines are `PC` or `unknown board`.
    pub display_name: String,
    /// The short form used in node names, such as `pi-3b-plus` or `pc`.
    pub short: String,
    /// The revision code, if available.
    pub revision: Option<Revision>,
    /// The installed memory in MiB, which is more than the operating system reports.
    pub memory_mib: Option<u32>,
    /// The serial number.
    pub serial: Option<String>,
    /// The system on a chip, if this is a Pi.
    pub processor: Option<Processor>,
}

/// Identifies the board from the files below `root`.
pub fn read(root: &Path) -> Board {
    let tree = root.join("proc/device-tree");
    let cpuinfo = fs::read_to_string(root.join("proc/cpuinfo")).unwrap_or_default();
    let compatible = files::text(&tree.join("compatible")).unwrap_or_default();
    // Trust the revision code only on a Pi, because other manufacturers put their own numbers in the same fields.
    let may_be_pi = compatible.is_empty() || compatible.contains("raspberrypi,");
    let revision = tree_revision(&tree).or_else(|| {
        let code = cpuinfo_value(&cpuinfo, "Revision").filter(|_| may_be_pi)?;
        Revision::parse(code)
    });
    let model_text = files::text(&tree.join("model"))
        .or_else(|| cpuinfo_value(&cpuinfo, "Model").map(str::to_owned))
        .map(|text| without_version(&text));
    let serial = files::text(&tree.join("serial-number"))
        .or_else(|| cpuinfo_value(&cpuinfo, "Serial").map(str::to_owned))
        .filter(|serial| serial.bytes().any(|b| b.is_ascii_alphanumeric() && b != b'0'));

    let model = revision
        .and_then(|r| r.model)
        .or_else(|| model_of_compatible(&compatible));
    let is_pi = revision.is_some() || compatible.contains("raspberrypi,");
    let (display_name, short) = match (model, &model_text) {
        // Prefer the firmware's more specific name, because the 500 and the 500+ share a type code.
        (Some(model), Some(text)) if text.starts_with(model.words) => (text.clone(), model.short.to_owned()),
        (
            Some(Model {
                words: display_name,
                short,
                ..
            }),
            _,
        ) => ((*display_name).to_owned(), (*short).to_owned()),
        (None, Some(text)) => (text.clone(), derive_short_name(text)),
        (None, None) if is_pi => ("Raspberry Pi".to_owned(), "pi".to_owned()),
        (None, None) => non_pi_names(root),
    };
    Board {
        display_name,
        short,
        revision,
        memory_mib: revision
            .and_then(|r| r.memory_mib)
            .or_else(|| installed_mib(root).filter(|_| is_pi)),
        serial,
        processor: revision
            .map(|r| r.processor)
            .or_else(|| model.map(|m| m.processor))
            .or(is_pi.then_some(Processor::Unknown)),
    }
}

impl Board {
    /// Returns whether the board can detect undervoltage. Pi Zero models and boards older than the B+ cannot, so their
    /// firmware never reports it.
    pub fn measures_voltage(&self) -> bool {
        !matches!(
            self.short.as_str(),
            "pi-a" | "pi-b" | "pi-zero" | "pi-zero-w" | "pi-zero-2w"
        )
    }

    /// Whether this is a Pi 5 whose kernel cannot drive the fan connector.
    pub fn lacks_fan_driver(&self, readings: &Readings) -> bool {
        self.short == "pi-5" && !readings.has_fan_driver
    }

    /// Returns the Docker platforms that this board can run under `system`, best first.
    ///
    /// The kernel may support fewer platforms than the processor. A 32-bit kernel cannot run 64-bit programs, and
    /// 32-bit programs need 4 KiB pages.
    pub fn platforms(&self, system: &System) -> Vec<String> {
        let supported: &[&str] = match system.machine.as_str() {
            "x86_64" => &["linux/amd64"],
            "i386" | "i486" | "i586" | "i686" => &["linux/386"],
            "riscv64" => &["linux/riscv64"],
            "aarch64" => match self.processor {
                // The device tree may not distinguish the two versions of the Pi 2 B. A 64-bit kernel means that this
                // is the later version, which has a BCM2837.
                Some(Processor::Bcm2836) => Processor::Bcm2837.platforms(),
                Some(processor) => processor.platforms(),
                None => &["linux/arm64"],
            },
            "armv6l" => Processor::Bcm2835.platforms(),
            "armv7l" | "armv8l" => Processor::Bcm2836.platforms(),
            other => return vec![format!("linux/{other}")],
        };
        let is_arm_32 = |platform: &str| platform.starts_with("linux/arm/");
        supported
            .iter()
            .filter(|platform| !is_arm_32(platform) || system.page_bytes == 4096)
            .map(|&platform| platform.to_owned())
            .collect()
    }
}

fn tree_revision(tree: &Path) -> Option<Revision> {
    let bytes = fs::read(tree.join("system/linux,revision")).ok()?;
    Revision::decode(u32::from_be_bytes(bytes.try_into().ok()?))
}

fn cpuinfo_value<'a>(cpuinfo: &'a str, key: &str) -> Option<&'a str> {
    let line = cpuinfo
        .lines()
        .find_map(|line| line.strip_prefix(key)?.trim_start().strip_prefix(':'))?;
    Some(line.trim()).filter(|value| !value.is_empty())
}

/// Strips the board version from a model name. The firmware appends ` Rev 1.4`, and a device tree may use ` rev 1.2`.
/// The revision code holds the same information.
fn without_version(text: &str) -> String {
    let before = |text: &str, version| text.split(version).next().unwrap_or_default().trim().to_owned();
    before(&before(text, " Rev "), " rev ")
}

/// Derives a short name for an unknown model. For example, `Orange Pi Zero3` becomes `orange-pi-zero3`.
fn derive_short_name(text: &str) -> String {
    let text = text.replace("Raspberry Pi", "pi").to_lowercase();
    let words: Vec<&str> = text
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    let mut short = words.join("-");
    short.truncate(24);
    let short = short.trim_end_matches('-');
    if short.is_empty() {
        "board".to_owned()
    } else {
        short.to_owned()
    }
}

fn non_pi_names(root: &Path) -> (String, String) {
    let product_name = files::text(&root.join("sys/class/dmi/id/product_name")).filter(|name| {
        !matches!(
            name.as_str(),
            "To Be Filled By O.E.M." | "System Product Name" | "None"
        )
    });
    let has_dmi = root.join("sys/class/dmi/id").exists();
    let is_x86 = fs::read_to_string(root.join("proc/cpuinfo")).is_ok_and(|text| text.contains("vendor_id"));
    match product_name {
        Some(name) => (format!("PC ({name})"), "pc".to_owned()),
        None if has_dmi || is_x86 => ("PC".to_owned(), "pc".to_owned()),
        None => ("unknown board".to_owned(), "board".to_owned()),
    }
}

/// Estimates the installed memory by rounding the kernel's total up to the next size that Pis come in.
fn installed_mib(root: &Path) -> Option<u32> {
    let reported_mib = meminfo_bytes(root, "MemTotal")? / (1024 * 1024);
    [256, 512, 1024, 2048, 3072, 4096, 8192, 16_384]
        .into_iter()
        .find(|size| u64::from(*size) >= reported_mib)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Creates a temporary root directory containing `files`.
    pub(crate) fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    fn system(machine: &str, page_bytes: u32) -> System {
        System {
            machine: machine.to_owned(),
            os: String::new(),
            cores: 4,
            page_bytes,
            memory_bytes: 0,
        }
    }

    #[test]
    fn pi_with_a_vendor_kernel_is_identified_by_cpuinfo() {
        let root = tree(&[(
            "proc/cpuinfo",
            "processor\t: 0\n\nRevision\t: a020d3\nSerial\t\t: 00000000abcdef12\nModel\t\t: Raspberry Pi 3 Model B Plus Rev 1.3\n",
        )]);
        let board = read(root.path());
        assert_eq!(
            (board.display_name.as_str(), board.short.as_str()),
            ("Raspberry Pi 3 Model B Plus", "pi-3b-plus")
        );
        assert_eq!(board.memory_mib, Some(1024));
        assert_eq!(board.serial.as_deref(), Some("00000000abcdef12"));
        assert_eq!(
            board.platforms(&system("aarch64", 4096)),
            ["linux/arm64", "linux/arm/v7", "linux/arm/v6"]
        );
    }

    #[test]
    fn pi_with_a_mainline_kernel_is_identified_by_its_device_tree() {
        let root = tree(&[
            ("proc/cpuinfo", "processor\t: 0\n"),
            ("proc/device-tree/model", "Raspberry Pi 4 Model B Rev 1.4\0"),
            (
                "proc/device-tree/compatible",
                "raspberrypi,4-model-b\0brcm,bcm2711\0",
            ),
            ("proc/meminfo", "MemTotal:        3884332 kB\n"),
        ]);
        let board = read(root.path());
        assert_eq!(
            (board.display_name.as_str(), board.short.as_str()),
            ("Raspberry Pi 4 Model B", "pi-4b")
        );
        assert_eq!((board.memory_mib, board.revision), (Some(4096), None));
    }

    #[test]
    fn both_pi_2b_device_trees_are_recognised() {
        for (compatible, model) in [
            (
                "raspberrypi,2-model-b\0brcm,bcm2836\0",
                "Raspberry Pi 2 Model B\0",
            ),
            (
                "raspberrypi,2-model-b-rev2\0brcm,bcm2837\0",
                "Raspberry Pi 2 Model B rev 1.2\0",
            ),
        ] {
            let root = tree(&[
                ("proc/device-tree/compatible", compatible),
                ("proc/device-tree/model", model),
            ]);
            let board = read(root.path());
            assert_eq!(
                (board.display_name.as_str(), board.short.as_str()),
                ("Raspberry Pi 2 Model B", "pi-2b")
            );
        }
    }

    #[test]
    fn device_tree_revision_is_big_endian() {
        let root = tree(&[("proc/device-tree/system/x", "")]);
        fs::write(
            root.path().join("proc/device-tree/system/linux,revision"),
            0x00c0_3130_u32.to_be_bytes(),
        )
        .unwrap();
        assert_eq!(read(root.path()).short, "pi-400");
    }

    #[test]
    fn device_tree_takes_precedence_over_cpuinfo() {
        let root = tree(&[
            (
                "proc/cpuinfo",
                "Revision : a02082\nSerial : 00000000aaaaaaaa\nModel : Raspberry Pi 3 Model B Rev 1.2\n",
            ),
            ("proc/device-tree/serial-number", "10000000bbbbbbbb\0"),
            ("proc/device-tree/system/x", ""),
        ]);
        let revision = 0x00d0_4170_u32.to_be_bytes();
        fs::write(
            root.path().join("proc/device-tree/system/linux,revision"),
            revision,
        )
        .unwrap();
        let board = read(root.path());
        assert_eq!((board.short.as_str(), board.memory_mib), ("pi-5", Some(8192)));
        assert_eq!(board.serial.as_deref(), Some("10000000bbbbbbbb"));
    }

    #[test]
    fn unknown_memory_size_is_rounded_up_from_meminfo() {
        let installed = |code: &str, reported_kib: u32| {
            let root = tree(&[
                ("proc/cpuinfo", &format!("Revision : {code}\n")),
                ("proc/meminfo", &format!("MemTotal: {reported_kib} kB\n")),
            ]);
            read(root.path()).memory_mib
        };
        assert_eq!(installed("f03111", 3_884_332), Some(4096));
        assert_eq!(installed("f04170", 8_252_416), Some(8192));
        assert_eq!(installed("0015", 240_000), Some(256));
        assert_eq!(installed("0015", 496_000), Some(512));
        assert_eq!(installed("902120", 430_000), Some(512));
    }

    #[test]
    fn pi_500_plus_is_identified_by_its_model_string() {
        let root = tree(&[(
            "proc/cpuinfo",
            "Revision : e04190\nModel : Raspberry Pi 500+ Rev 1.0\n",
        )]);
        let board = read(root.path());
        assert_eq!(
            (board.display_name.as_str(), board.short.as_str()),
            ("Raspberry Pi 500+", "pi-500")
        );
        assert_eq!(board.memory_mib, Some(16_384));
    }

    #[test]
    fn truncated_revision_is_ignored() {
        let root = tree(&[
            ("proc/cpuinfo", "Revision : a020d3\n"),
            ("proc/device-tree/system/linux,revision", "ab"),
        ]);
        assert_eq!(read(root.path()).short, "pi-3b-plus");
    }

    #[test]
    fn only_the_later_pi_2b_revision_runs_64_bit_images() {
        let board = |code: &str| read(tree(&[("proc/cpuinfo", &format!("Revision : {code}\n"))]).path());
        assert_eq!(
            board("a01041").platforms(&system("armv7l", 4096)),
            ["linux/arm/v7", "linux/arm/v6"]
        );
        assert_eq!(
            board("a02042").platforms(&system("armv7l", 4096)),
            ["linux/arm/v7", "linux/arm/v6"]
        );
        assert_eq!(
            board("a02042").platforms(&system("aarch64", 4096))[0],
            "linux/arm64"
        );
    }

    #[test]
    fn kernel_with_16_kib_pages_cannot_run_32_bit_images() {
        let board = read(tree(&[("proc/cpuinfo", "Revision : c04170\n")]).path());
        assert_eq!(board.platforms(&system("aarch64", 16_384)), ["linux/arm64"]);
        assert_eq!(board.platforms(&system("aarch64", 4096)).len(), 3);
    }

    #[test]
    fn unknown_pi_model_is_named_from_its_device_tree() {
        let root = tree(&[
            ("proc/device-tree/model", "Raspberry Pi 7 Model B Rev 1.0\0"),
            (
                "proc/device-tree/compatible",
                "raspberrypi,7-model-b\0brcm,bcm2799\0",
            ),
            ("proc/cpuinfo", "Revision : d06250\n"),
        ]);
        let board = read(root.path());
        assert_eq!(
            (board.display_name.as_str(), board.short.as_str()),
            ("Raspberry Pi 7 Model B", "pi-7-model-b")
        );
        assert_eq!(board.memory_mib, Some(8192));
        assert_eq!(board.platforms(&system("aarch64", 4096)), ["linux/arm64"]);
    }

    #[test]
    fn revision_code_of_a_non_pi_board_is_ignored() {
        let root = tree(&[
            ("proc/cpuinfo", "Revision : 0010\nSerial : 00000000abcdef12\n"),
            ("proc/device-tree/model", "Hardkernel ODROID-C2\0"),
            (
                "proc/device-tree/compatible",
                "hardkernel,odroid-c2\0amlogic,meson-gxbb\0",
            ),
            ("proc/meminfo", "MemTotal: 1900000 kB\n"),
        ]);
        let board = read(root.path());
        assert_eq!(
            (board.display_name.as_str(), board.short.as_str()),
            ("Hardkernel ODROID-C2", "hardkernel-odroid-c2")
        );
        assert_eq!(
            (board.revision, board.processor, board.memory_mib),
            (None, None, None)
        );
        assert_eq!(board.platforms(&system("aarch64", 4096)), ["linux/arm64"]);
    }

    #[test]
    fn non_pi_machines_are_reported_as_pc_or_unknown_board() {
        let named = tree(&[("sys/class/dmi/id/product_name", "ThinkPad X220\n")]);
        let board = read(named.path());
        assert_eq!(
            (board.display_name.as_str(), board.short.as_str()),
            ("PC (ThinkPad X220)", "pc")
        );
        assert_eq!(board.platforms(&system("x86_64", 4096)), ["linux/amd64"]);

        let board = read(tree(&[]).path());
        assert_eq!(
            (board.display_name.as_str(), board.short.as_str()),
            ("unknown board", "board")
        );
        assert_eq!((board.memory_mib, board.serial), (None, None));
    }
}
