//! Generates the firmware's configuration and the kernel's command line, without I/O.

use super::pi_2_b;
use crate::{
    arch::{Arch, Kernel},
    layout::LABEL_ID,
};

/// Returns `config.txt` for an image with these kernels.
///
/// A system update changes only the letter after `os_prefix`, so no other line may name a slot.
pub(super) fn config(arch: Arch, kernels: &[Kernel]) -> String {
    let mut config = "# System updates switch between the slots a and b. Do not edit the next line.\n\
                      os_prefix=a/\n\n\
                      enable_uart=1\nupstream_kernel=1\ngpu_mem=16\ndisable_splash=1\nboot_delay=0\n"
        .to_owned();
    if arch == Arch::Arm64 {
        config += "arm_64bit=1\n";
    }
    for kernel in kernels {
        if *kernel == Kernel::Pi5 {
            config += "\n[pi5]\n";
        }
        let suffix = kernel.suffix();
        config += &format!(
            "kernel=vmlinuz{suffix}\ninitramfs initrd{suffix}.img followkernel\ncmdline=cmdline{suffix}.txt\n"
        );
    }
    if arch == Arch::Arm64 && !kernels.is_empty() {
        config += &format!("\n{}", pi_2_b::CONFIG);
    }
    config += "\n# To enable SPI on GPIO 7 to 11, remove the # from the next line.\n#dtoverlay=spi\n";
    if kernels.contains(&Kernel::Pi5) {
        config += "# On a Pi 5, use this line instead.\n#dtoverlay=spi-pi5\n";
    }
    config
}

/// Returns the command line for booting `kernel` from system slot `a`. `systemd.ssh_auto=no` stops systemd from adding
/// its own SSH listeners, so only the card's settings can enable SSH.
pub(super) fn command_line(arch: Arch, kernel: Kernel, version: &str) -> String {
    let (console, more) = match kernel {
        Kernel::Main => (arch.console(), ""),
        // An NVMe drive's buffer could take all the contiguous memory that the screen needs (raspberrypi/linux#6844).
        Kernel::Pi5 => ("ttyAMA10", " nvme.max_host_mem_size_mb=0"),
    };
    format!(
        "console={console},115200 console=tty1 root=PARTUUID={LABEL_ID:08x}-02 ro bramble.system={version} \
         fsck.repair=yes net.ifnames=0 cgroup_enable=memory systemd.ssh_auto=no panic=10 quiet loglevel=4{more}\n"
    )
}
