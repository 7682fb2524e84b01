//! Builds the initramfs from BusyBox, a script with its status texts, and the drivers that a board needs to mount its system.
//! This initramfs needs no emulation to build and no udev to run, so it builds and boots faster than one from Debian's
//! initramfs-tools.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result, ensure};
use appliance::status::{
    Failure, Stage,
    card::{self, REPORT, STATUS},
};

use crate::{arch::Kernel, tools};

/// The drivers for every board, in groups. `scripts/check-boards` compares them with the device trees.
const DRIVERS: &[&str] = &[
    // No Pi can reboot without the watchdog's driver.
    "squashfs bcm2835_wdt",
    // The SD card, and the regulators that power it.
    "fixed gpio_regulator mmc_block",
    "xhci_pci usb_storage uas sd_mod nvme",
    // The status file on the boot partition, and the LED. A default trigger is only applied if its driver is loaded.
    "vfat nls_cp437 nls_ascii ledtrig_heartbeat ledtrig_default_on ledtrig_pattern leds_gpio",
    // Virtual disks in emulators.
    "virtio_mmio virtio_blk",
];

/// The SD card and USB drivers for boards up to the Pi 4. `onboard_usb_dev` must be loaded before `dwc2`, because it
/// takes over the USB hubs of a Pi 3 B+, and doing that later would disconnect a USB disk.
const OLDER_BOARDS: &str = "bcm2835 sdhci_iproc phy_generic onboard_usb_dev dwc2 reset_raspberrypi";

/// The Pi 5's drivers for the SD card controller and its pins, for PCIe interrupts, and for the RP1 chip that provides
/// the USB ports.
const PI_5: &str = "pinctrl_brcmstb_bcm2712 gpio_brcmstb sdhci_brcmstb \
                    irq_bcm2712_mip rp1_pci clk_rp1 pinctrl_rp1 dwc3 xhci_plat_hcd";

/// Writes the initramfs for `kernel` to `out`, with the modules in the folder `modules`.
pub(super) fn write(kernel: Kernel, busybox: &Path, modules: &Path, out: &Path) -> Result<()> {
    let read = |path: &Path| fs::read(path).with_context(|| format!("cannot read {}", path.display()));
    let list = |name| read(&modules.join(name)).map(|list| String::from_utf8_lossy(&list).into_owned());
    let mut archive = Archive::default();
    for folder in [
        "bin", "card", "dev", "modules", "proc", "root", "run", "status", "sys",
    ] {
        archive.add(folder, 0o040_755, &[]);
    }
    archive.add("init", 0o100_755, include_bytes!("init.sh"));
    archive.add("bin/busybox", 0o100_755, &read(busybox)?);
    let light = include_bytes!("../../appliance/files/usr/lib/bramble/stage-light");
    archive.add("stage-light", 0o100_644, light);
    for (name, stage, failure) in [
        ("2", Stage::Linux, None),
        ("3", Stage::System, None),
        ("missing", Stage::Linux, Some(Failure::MissingSystem)),
        ("damaged", Stage::Linux, Some(Failure::DamagedSystem)),
    ] {
        let text = STATUS.fill(&card::early(stage, failure));
        archive.add(&format!("status/{name}"), 0o100_644, &text);
    }
    archive.add("status/report", 0o100_644, &REPORT.fill(""));

    // Always include the older boards' drivers, so that the Pi 5's kernel can be tested on an emulated Pi 3.
    let mut groups = [DRIVERS, &[OLDER_BOARDS]].concat();
    groups.extend((kernel == Kernel::Pi5).then_some(PI_5));
    let drivers: Vec<&str> = groups.iter().flat_map(|group| group.split(' ')).collect();
    let dependencies = list("modules.dep")?;
    let paths = load_order(&drivers, &dependencies, &list("modules.builtin")?)?;
    for (number, path) in paths.iter().enumerate() {
        // --force passes an uncompressed module through.
        let mut unpack = tools::command("xz");
        unpack.args(["--decompress", "--force", "--stdout"]);
        let module = tools::output(unpack.arg(modules.join(path)))?;
        // Number the modules, because the init script loads them in alphabetical order.
        archive.add(
            &format!("modules/{number:02}-{}.ko", name(path)),
            0o100_644,
            &module,
        );
    }
    fs::write(out, archive.finish())?;
    tools::gzip(out)
}

/// Returns the name of the module at `path`.
fn name(path: &str) -> String {
    let file = path.rsplit('/').next().unwrap_or(path);
    file.split('.').next().unwrap_or(file).replace('-', "_")
}

/// Returns the paths of `drivers` and their dependencies, with each dependency before the modules that need it.
fn load_order<'a>(drivers: &[&str], modules_dep: &'a str, built_in: &str) -> Result<Vec<&'a str>> {
    let lines = modules_dep.lines().filter_map(|line| line.split_once(':'));
    let modules: BTreeMap<String, _> = lines.map(|line| (name(line.0), line)).collect();
    let mut order = Vec::new();
    for driver in drivers {
        let Some((path, dependencies)) = modules.get(*driver) else {
            ensure!(
                built_in.lines().any(|path| name(path) == *driver),
                "the kernel has no driver named {driver}; update the list in image-builder/src/boot/initramfs.rs"
            );
            continue;
        };
        // depmod lists indirect dependencies too, with the most basic one last.
        for path in dependencies.split_whitespace().rev().chain([*path]) {
            if !order.contains(&path) {
                order.push(path);
            }
        }
    }
    Ok(order)
}

/// A cpio archive in the "newc" format. Everything in it belongs to root and has no timestamp.
#[derive(Default)]
struct Archive(Vec<u8>);

impl Archive {
    fn add(&mut self, path: &str, mode: usize, content: &[u8]) {
        // Inode, mode, owner, group, links, time, size, four device numbers, length of the name, checksum.
        let fields = [0, mode, 0, 0, 1, 0, content.len(), 0, 0, 0, 0, path.len() + 1, 0];
        let header = fields.map(|field| format!("{field:08x}")).concat();
        for part in [format!("070701{header}{path}\0").as_bytes(), content] {
            self.0.extend(part);
            self.0.resize(self.0.len().next_multiple_of(4), 0);
        }
    }

    fn finish(mut self) -> Vec<u8> {
        self.add("TRAILER!!!", 0, &[]);
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MODULES: &str = "usb/uas.ko.xz: usb/usb-storage.ko.xz usb/usbcore.ko.xz\n\
                           usb/usb-storage.ko.xz: usb/usbcore.ko.xz\nusb/usbcore.ko.xz:\nfs/xfs.ko.xz:\n";

    #[test]
    fn each_module_is_loaded_once_after_its_dependencies() {
        let order = load_order(
            &["uas", "mmc_block", "usb_storage"],
            MODULES,
            "mmc/mmc_block.ko\n",
        );
        let expected = ["usb/usbcore.ko.xz", "usb/usb-storage.ko.xz", "usb/uas.ko.xz"];
        assert_eq!(order.unwrap(), expected);
    }

    #[test]
    fn build_fails_if_the_kernel_lacks_a_driver() {
        let error = load_order(&["rp1_pci"], MODULES, "").unwrap_err().to_string();
        assert!(error.contains("no driver named rp1_pci"), "{error}");
    }
}
