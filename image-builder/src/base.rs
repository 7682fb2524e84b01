//! The Debian system of an image: made by mmdebstrap, and cached by the hash of its inputs.

pub mod pi_2_b;
mod voltage;

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use api::text::hex;
use sha2::{Digest, Sha256};

use crate::{
    arch::Arch,
    making,
    tools::{self, Tool},
};

/// The Debian release, set only here.
pub const SUITE: &str = "trixie";

/// The time of every file in an image. Not before the newest package's, so that none seems to come from the future.
pub const EPOCH: u64 = 1_764_547_200;

/// The year, month and day of [`EPOCH`].
pub const EPOCH_DATE: [u16; 3] = [2025, 12, 1];

/// [`EPOCH_DATE`] as YYYY-MM-DD.
pub fn epoch_date() -> String {
    let [year, month, day] = EPOCH_DATE;
    format!("{year}-{month:02}-{day:02}")
}

const MIRROR: &str = "http://deb.debian.org/debian";
const SECURITY: &str = "http://deb.debian.org/debian-security";

/// Packages besides the essential ones. Each is there for a reason, and none installs merely recommended ones.
const PACKAGES: &[&str] = &[
    // the system
    "systemd-sysv",
    "systemd-timesyncd",
    "systemd-resolved",
    "systemd-zram-generator",
    "dbus",
    "udev",
    "kmod",
    "login",
    "procps",
    "tzdata",
    // boot
    "initramfs-tools",
    "zstd",
    "raspi-firmware",
    // network
    "firmware-brcm80211",
    "wireless-regdb",
    "wpasupplicant",
    "iw",
    "iproute2",
    "iputils-ping",
    "ca-certificates",
    "openssh-server",
    // functions
    "docker.io",
    "docker-cli",
    "iptables",
    // Not only its parts: with this package, Debian compiles the whole standard library, which a read-only card could not do later.
    "python3",
    // the card
    "e2fsprogs",
    "dosfstools",
];

/// Rules for dpkg: mostly files of packages that no Pi reads. Device trees of other makers' boards alone are 55 MB.
const DPKG_RULES: &[&str] = &[
    // Settings that exist before their package are ours, and dpkg cannot ask anyone.
    "force-confold",
    // An interrupted build starts again from the beginning; see AFTER.
    "force-unsafe-io",
    "path-exclude=/usr/share/man/*",
    "path-exclude=/usr/share/locale/*",
    "path-exclude=/usr/share/info/*",
    "path-exclude=/usr/share/doc/*",
    "path-include=/usr/share/doc/*/copyright",
    "path-exclude=/usr/lib/linux-image-*/*",
    "path-include=/usr/lib/linux-image-*/broadcom/*",
    "path-include=/usr/lib/linux-image-*/bcm27*",
    "path-include=/usr/lib/linux-image-*/bcm28*",
    // Names and quirks of devices for PCs.
    "path-exclude=/usr/lib/udev/hwdb.d/*",
    // Firmware of Wi-Fi chips that no Pi has.
    "path-exclude=/usr/lib/firmware/brcm/*",
    "path-include=/usr/lib/firmware/brcm/brcmfmac434*",
    "path-exclude=/usr/lib/firmware/cypress/*",
    "path-include=/usr/lib/firmware/cypress/cyfmac434*",
    // Boot files for cameras or debuggers; with 16 MB of memory for graphics others are used.
    "path-exclude=/usr/lib/raspi-firmware/*_x.*",
    "path-exclude=/usr/lib/raspi-firmware/*4x.*",
    "path-exclude=/usr/lib/raspi-firmware/*db.*",
    // Older containerds' programs that start containers.
    "path-exclude=/usr/bin/containerd-shim",
    "path-exclude=/usr/bin/containerd-shim-runc-v1",
    "path-exclude=/usr/bin/containerd-stress",
];

/// Before the packages: a small initramfs, made once at the end instead of twice. A Pi 4 finds its card only with the
/// two regulators that power it, `fixed` and `gpio_regulator`. No Pi restarts without `bcm2835_wdt`: one that did not
/// find its root would hang until somebody pulls its plug. The virtio modules let the same image start in an emulator.
/// As their files already exist, no ssh keys are made, which takes minutes under emulation and would give all cards the
/// same ones. Nor does debconf preconfigure packages, which takes a minute under emulation.
const BEFORE: &str = r#"set -e
mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/etc/default" "$1/usr/sbin"
printf 'MODULES=list\nCOMPRESS=zstd\nCOMPRESSLEVEL=9\n' >"$1/etc/initramfs-tools/conf.d/bramble"
printf '%s\n' ext4 vfat mmc_block bcm2835 bcm2835_dma sdhci_iproc fixed gpio_regulator bcm2835_wdt pcie_brcmstb reset_raspberrypi \
  xhci_pci dwc2 usb_storage uas sd_mod virtio_mmio virtio_pci virtio_blk >"$1/etc/initramfs-tools/modules"
printf '%s\n' "$FIRMWARE" >"$1/etc/default/raspi-firmware"
printf '%s\n' "$FIRMWARE_CUSTOM" >"$1/etc/default/raspi-firmware-custom"
printf '%s\n' "$CMDLINE" >"$1/etc/default/raspi-extra-cmdline"
chroot "$1" dpkg-divert --local --rename --divert /usr/sbin/update-initramfs.real --add /usr/sbin/update-initramfs
ln -s /bin/true "$1/usr/sbin/update-initramfs"
mv "$1/etc/apt/apt.conf.d/70debconf" "$1/etc/apt/70debconf"
mkdir -p "$1/etc/ssh"
touch "$1/etc/ssh/ssh_host_rsa_key" "$1/etc/ssh/ssh_host_ecdsa_key" "$1/etc/ssh/ssh_host_ed25519_key""#;

/// After the packages. Kernel and initramfs were copied to the first partition, from which a Pi starts: their originals
/// would only waste space in the root. On a Pi, dpkg writes safely again.
const AFTER: &str = r#"set -e
rm "$1/usr/sbin/update-initramfs"
chroot "$1" dpkg-divert --local --rename --remove /usr/sbin/update-initramfs
chroot "$1" update-initramfs -c -k all
mv "$1/etc/apt/70debconf" "$1/etc/apt/apt.conf.d/70debconf"
sed -i /force-unsafe-io/d "$1/etc/dpkg/dpkg.cfg.d/99mmdebstrap"
rm -f "$1"/boot/vmlinuz-* "$1"/boot/initrd.img-* "$1"/boot/System.map-*
rm -f "$1"/etc/ssh/ssh_host_* "$1/etc/hostname" "$1/etc/resolv.conf" "$1"/var/log/*.log "$1"/var/log/apt/*"#;

/// The inputs of a base.
#[derive(Clone, Debug)]
pub struct Base {
    /// Its processor.
    pub arch: Arch,
    /// Contents of `/etc/default/raspi-firmware`, `-custom` and `raspi-extra-cmdline`, which the kernel's installation reads.
    pub firmware: [String; 3],
    /// Whether to include Debian's updates since the release.
    pub updates: bool,
}

impl Base {
    /// The tools that mmdebstrap needs here.
    pub fn tools(&self) -> Vec<Tool> {
        let mut tools = vec![
            ("mmdebstrap", "mmdebstrap"),
            (self.arch.emulator(), "qemu-user-static"),
            ("arch-test", "arch-test"),
        ];
        if self.arch == Arch::Arm64 {
            tools.push(pi_2_b::TOOL);
        }
        tools
    }

    /// The arguments of mmdebstrap, for a result at `out`.
    pub fn arguments(&self, out: &str) -> Vec<String> {
        let mut packages = PACKAGES.to_vec();
        packages.push(self.arch.kernel());
        let mut arguments = vec![
            "--variant=apt".to_owned(),
            "--format=tar".to_owned(),
            format!("--arch={}", self.arch.name()),
            "--components=main,non-free-firmware".to_owned(),
            "--aptopt=APT::Install-Recommends \"false\"".to_owned(),
            format!("--include={}", packages.join(",")),
            format!("--essential-hook={BEFORE}"),
            format!("--customize-hook={}", voltage::HOOK),
            format!("--customize-hook={AFTER}"),
        ];
        if self.arch == Arch::Arm64 {
            arguments.push(format!("--customize-hook={}", pi_2_b::HOOK));
        }
        arguments.extend(DPKG_RULES.iter().map(|rule| format!("--dpkgopt={rule}")));
        arguments.extend([SUITE.to_owned(), out.to_owned()]);
        let components = "main non-free-firmware";
        arguments.push(format!("deb {MIRROR} {SUITE} {components}"));
        if self.updates {
            arguments.push(format!("deb {MIRROR} {SUITE}-updates {components}"));
            arguments.push(format!("deb {SECURITY} {SUITE}-security {components}"));
        }
        arguments
    }

    /// The name of the base, derived from all its inputs: equal inputs, equal name. Newer packages of the same suite do
    /// not change it; `--fresh` fetches them.
    pub fn key(&self) -> String {
        let mut hash = Sha256::new();
        for input in self.arguments("").iter().chain(&self.firmware) {
            hash.update(input.as_bytes());
            hash.update([0]);
        }
        hash.update(EPOCH.to_le_bytes());
        hex(&hash.finalize()[..6])
    }

    /// The base's file below `cache`: a tar file.
    pub fn file(&self, cache: &Path) -> PathBuf {
        cache.join(format!("base-{}-{}.tar", self.arch.name(), self.key()))
    }

    /// Checks beforehand whether mmdebstrap can run the system that it makes.
    ///
    /// # Errors
    /// When this computer does not run its programs: with what helps.
    pub fn runs_here(&self) -> Result<()> {
        let arch = self.arch.name();
        tools::run(tools::command("arch-test").arg(arch)).map(drop).with_context(|| {
            format!(
                "this computer cannot run {arch} programs yet. To enable this until the next reboot, run in \
                 the repository folder: sudo scripts/dist-emulate true"
            )
        })
    }

    /// Makes the base in the cache. `say` receives mmdebstrap's progress.
    ///
    /// # Errors
    /// When another program makes it at this moment, or mmdebstrap fails: with its last words.
    pub fn make(&self, cache: &Path, mut say: impl FnMut(&str)) -> Result<()> {
        let file = self.file(cache);
        fs::create_dir_all(cache).with_context(|| format!("cannot create {}", cache.display()))?;
        // Under another name until it is complete.
        let part = making::file(&file)?;
        let [firmware, custom, cmdline] = &self.firmware;
        let mut command = tools::command("mmdebstrap");
        command
            .args(self.arguments(&part.path().to_string_lossy()))
            // Python, too, compiles its library so that no times matter, which `ext4::make` changes.
            .env("SOURCE_DATE_EPOCH", EPOCH.to_string())
            .env("FIRMWARE", firmware)
            .env("FIRMWARE_CUSTOM", custom)
            .env("CMDLINE", cmdline);
        tools::follow(&mut command, |line| {
            if let Some(step) = line.strip_prefix("I: ") {
                say(step);
            }
        })
        .context(
            "cannot build the Debian system. If the error reports mismatched files on a mirror, try again \
             tomorrow, or use --without-updates to build Debian as released",
        )?;
        // It contains no secrets, and users other than root may build with it too.
        let made = part.as_file();
        made.set_permissions(PermissionsExt::from_mode(0o644))?;
        made.sync_all()?;
        part.persist(&file)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn base(arch: Arch, firmware: &str) -> Base {
        Base {
            arch,
            firmware: [firmware.to_owned(), String::new(), String::new()],
            updates: true,
        }
    }

    #[test]
    fn both_forms_of_the_time_are_the_same() {
        let epoch = api::Timestamp::from_millis(EPOCH * 1000);
        assert_eq!(epoch.to_rfc3339(), format!("{}T00:00:00Z", epoch_date()));
    }

    #[test]
    fn a_base_is_kept_by_all_that_it_is_made_from() {
        let one = base(Arch::Arm64, "ROOTPART=a");
        assert_eq!(one.key(), one.key());
        assert_ne!(one.key(), base(Arch::Armhf, "ROOTPART=a").key());
        assert_ne!(one.key(), base(Arch::Arm64, "ROOTPART=b").key());
    }

    #[test]
    fn what_debian_mended_is_left_out_only_when_asked() {
        let with = base(Arch::Armhf, "");
        let without = Base {
            updates: false,
            ..with.clone()
        };
        let sources = |base: &Base| {
            let all = base.arguments("");
            all.iter().filter(|one| one.starts_with("deb ")).count()
        };
        assert_eq!((sources(&with), sources(&without)), (3, 1));
        assert_ne!(with.key(), without.key());
    }

    #[test]
    fn each_processor_has_its_own_kernel() {
        let includes = |arch| {
            let all = base(arch, "").arguments("out.tar");
            all.into_iter()
                .find(|argument| argument.starts_with("--include="))
                .unwrap()
        };
        assert!(includes(Arch::Arm64).ends_with(",linux-image-arm64"));
        assert!(includes(Arch::Armhf).ends_with(",linux-image-armmp"));
    }
}
