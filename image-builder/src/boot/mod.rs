//! Prepares the files that a board boots from.
//!
//! ```text
//! bootcode.bin, start*.elf, fixup*.dat   the firmware, shared by both slots
//! config.txt                             selects the slot, and the kernel for the board
//! a/, b/                                 each slot's kernels, initramfs, command lines, device trees and overlays
//! ```

mod config;
mod initramfs;
mod pi_2_b;

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};

use crate::{
    arch::{Arch, Kernel},
    tools,
};

/// The boot folder of the A/B system slot that a new card boots from.
pub const FIRST_SLOT: &str = "a";

/// The Pi 5's device tree.
pub const PI_5_TREE: &str = "bcm2712-rpi-5-b.dtb";

/// The folder in which the kernel layers leave their files.
const KERNELS: &str = "usr/lib/kernels";

/// Moves the kernels from the system in `root` to the firmware folder `boot`, and adds the other files needed to boot
/// them. Returns the kernels' packages in the format of dpkg's status file.
///
/// # Errors
/// When a file or a driver is missing, or a tool fails.
pub fn fill(arch: Arch, version: &str, root: &Path, boot: &Path) -> Result<String> {
    let mut names = fs::read_dir(boot)?.flatten().map(|entry| entry.file_name());
    ensure!(
        !names.any(|name| Arch::from_kernel_name(&name.to_string_lossy()).is_some()),
        "this Debian system was built for cards without system slots; omit --base to build a new one"
    );
    let slot = boot.join(FIRST_SLOT);
    fs::create_dir(&slot)?;
    add_overlays(boot, &slot)?;
    let source = |kernel: Kernel| root.join(KERNELS).join(kernel.name());
    let mut kernels = arch.kernels().to_vec();
    kernels.retain(|kernel| source(*kernel).exists());
    let mut packages = String::new();
    for &kernel in &kernels {
        let (source, suffix) = (source(kernel), kernel.suffix());
        let release = fs::read_to_string(source.join("version"))?;
        initramfs::write(
            kernel,
            &root.join("usr/bin/busybox"),
            &root.join("usr/lib/modules").join(release.trim()),
            &slot.join(format!("initrd{suffix}.img")),
        )?;
        let image = slot.join(format!("vmlinuz{suffix}"));
        fs::rename(source.join("vmlinuz"), &image)?;
        match kernel {
            Kernel::Main => add_main_trees(arch, &source, &slot)?,
            Kernel::Pi5 => {
                // Compress this kernel, because an uncompressed copy for each system slot would nearly fill the boot
                // partition.
                tools::gzip(&image)?;
                add_pi_5_trees(&source, &slot)?;
            }
        }
        packages += &format!("\n{}", fs::read_to_string(source.join("status"))?);
        fs::remove_dir_all(source)?;
    }
    for &kernel in arch.kernels() {
        let name = format!("cmdline{}.txt", kernel.suffix());
        fs::write(slot.join(name), config::command_line(arch, kernel, version))?;
    }
    fs::write(boot.join("config.txt"), config::config(arch, &kernels))?;
    Ok(packages)
}

/// Moves the firmware package's device tree overlays into the system slot's folder, because overlays must match the
/// kernel's device trees.
fn add_overlays(boot: &Path, slot: &Path) -> Result<()> {
    let overlays = slot.join("overlays");
    fs::create_dir_all(boot.join("overlays"))?;
    fs::rename(boot.join("overlays"), &overlays)?;
    // This file's instructions apply only to a writable Debian system.
    _ = fs::remove_file(overlays.join("README.md"));
    fs::write(
        overlays.join("README"),
        "The firmware looks for overlays in this folder only if this file exists.\n",
    )?;
    // The firmware loads these names when it detects a PoE HAT. Both HATs have the same fan controller.
    let fan = overlays.join("rpi-poe-plus-hat.dtbo");
    if fan.exists() {
        for name in ["rpi-poe.dtbo", "rpi-poe-plus.dtbo"] {
            fs::copy(&fan, overlays.join(name))?;
        }
    }
    Ok(())
}

fn add_main_trees(arch: Arch, source: &Path, slot: &Path) -> Result<()> {
    for name in trees_in(source)? {
        let tree = slot.join(&name);
        fs::copy(source.join(&name), &tree)?;
        // Programs expect the header's I²C bus at /dev/i2c-1. Without an alias, buses are numbered as they are found.
        let mut alias = tools::command("fdtput");
        alias.args(["-p", "-t", "s"]).arg(&tree);
        tools::run(alias.args(["/aliases", "i2c1", "/soc/i2c@7e804000"]))?;
    }
    if arch == Arch::Arm64 {
        tools::run(tools::command("sh").args(["-c", pi_2_b::SCRIPT, "sh"]).arg(slot))?;
    }
    // Also copy each device tree to Raspberry Pi's own name for it. The firmware may look for that name, and ignores a
    // system slot that lacks the board's tree.
    for name in trees_in(slot)? {
        let vendor_name = name.replace("bcm2837", "bcm2710").replace("bcm2836", "bcm2709");
        if vendor_name != name {
            fs::copy(slot.join(name), slot.join(vendor_name))?;
        }
    }
    compile(include_str!("spi.dts"), source, &slot.join("overlays/spi.dtbo"))
}

/// Returns the names of the device trees in `folder`. The Pi 5's tree is left out, because the main kernel has only a
/// stub for it.
fn trees_in(folder: &Path) -> Result<Vec<String>> {
    let entries = fs::read_dir(folder)?.collect::<Result<Vec<_>, _>>()?;
    let names = entries
        .iter()
        .map(|entry| entry.file_name().to_string_lossy().into_owned());
    Ok(names
        .filter(|name| name.starts_with("bcm2") && !name.starts_with("bcm2712"))
        .collect())
}

/// Compiles the source of an overlay, through a temporary file in `work`.
fn compile(text: &str, work: &Path, overlay: &Path) -> Result<()> {
    let input = work.join("overlay.dts");
    fs::write(&input, text)?;
    let mut dtc = tools::command("dtc");
    tools::run(dtc.args(["-q", "-O", "dtb", "-o"]).args([overlay, &input])).map(drop)
}

fn add_pi_5_trees(source: &Path, slot: &Path) -> Result<()> {
    for (name, text) in [
        ("bcm2712d0", include_str!("bcm2712d0.dts")),
        ("spi-pi5", include_str!("spi-pi5.dts")),
    ] {
        compile(text, source, &slot.join(format!("overlays/{name}.dtbo")))?;
    }
    let additions = source.join("additions.dtbo");
    compile(include_str!("pi5.dts"), source, &additions)?;
    let mut apply = tools::command("fdtoverlay");
    apply.arg("-i").arg(source.join(PI_5_TREE));
    apply.arg("-o").arg(slot.join(PI_5_TREE)).arg(additions);
    tools::run(&mut apply)
        .context("image-builder/src/boot/pi5.dts does not fit this kernel's device tree")?;
    Ok(())
}
