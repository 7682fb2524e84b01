//! The parts of an image that come from Debian: the system and its kernels. Each is a tar file that mmdebstrap builds,
//! cached by the hash of its inputs, so that changing one does not rebuild the others.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use api::text::hex;
use ring::digest::{self, SHA256};

use crate::{
    arch::{Arch, Kernel},
    partial,
    tools::{self, Tool},
};

/// The Debian release, set only here.
pub const SUITE: &str = "trixie";

/// The timestamp of every file in an image. It must not predate the newest package, so that no package appears to come
/// from the future.
pub const EPOCH: u64 = 1_764_547_200;

/// The year, month and day of [`EPOCH`].
pub const EPOCH_DATE: [u16; 3] = [2025, 12, 1];

/// Returns the time of this release: `SOURCE_DATE_EPOCH`, which the build scripts set to the last commit's, or else [`EPOCH`].
///
/// # Errors
/// When that variable is not a number.
pub fn release_date() -> Result<api::Timestamp> {
    let seconds = std::env::var("SOURCE_DATE_EPOCH").map_or(Ok(EPOCH), |text| text.parse());
    let seconds = seconds.context("SOURCE_DATE_EPOCH must be a number of seconds since 1970")?;
    Ok(api::Timestamp::from_millis(seconds.saturating_mul(1000)))
}

const MIRROR: &str = "http://deb.debian.org/debian";
const SECURITY: &str = "http://deb.debian.org/debian-security";

/// The release that provides the Pi's firmware. The version in [`SUITE`] is older than the newest Pi 4 boards.
const FIRMWARE_SUITE: &str = "forky";

/// The packages besides the essential ones. Recommended packages are not installed.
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
    // the initramfs
    "busybox-static",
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
    "crun",
    "iptables",
    // With this package, Debian compiles the whole standard library, which a read-only card could not do later.
    "python3",
    // downloads the packages in a function's requirements.txt
    "python3-pip",
    // the store's broker, which must work offline
    "mosquitto",
    // the card, and USB disks for volumes
    "e2fsprogs",
    "dosfstools",
];

/// The packages of the Python kit, one per line. `scripts/test-needs` installs the same ones for the tests.
const KIT_PACKAGES: &str = include_str!("base/kit-packages.txt");

/// Options for dpkg. Most exclude files that no Pi reads.
const DPKG_RULES: &[&str] = &[
    // Keep the configuration files that exist before their package, because nobody can answer dpkg's questions.
    "force-confold",
    // An interrupted build starts again from the beginning.
    "force-unsafe-io",
    "path-exclude=/usr/share/man/*",
    "path-exclude=/usr/share/locale/*",
    "path-exclude=/usr/share/info/*",
    "path-exclude=/usr/share/doc/*",
    "path-include=/usr/share/doc/*/copyright",
    // Names and quirks of devices for PCs.
    "path-exclude=/usr/lib/udev/hwdb.d/*",
    // Firmware for Wi-Fi chips that no Pi has.
    "path-exclude=/usr/lib/firmware/brcm/*",
    "path-include=/usr/lib/firmware/brcm/brcmfmac434*",
    "path-exclude=/usr/lib/firmware/cypress/*",
    "path-include=/usr/lib/firmware/cypress/cyfmac434*",
    // Firmware for cameras and debuggers, which needs more than 16 MB of graphics memory.
    "path-exclude=/usr/lib/raspi-firmware/*_x.*",
    "path-exclude=/usr/lib/raspi-firmware/*4x.*",
    "path-exclude=/usr/lib/raspi-firmware/*db.*",
    // Shims for older versions of containerd.
    "path-exclude=/usr/bin/containerd-shim",
    "path-exclude=/usr/bin/containerd-shim-runc-v1",
    "path-exclude=/usr/bin/containerd-stress",
    // Headers and static libraries for compiling against numpy. Python files cannot be excluded here, because compiling
    // a package stops at its first missing file; prune-kit.sh removes them.
    "path-exclude=/usr/lib/*/python3-numpy/*.h",
    "path-exclude=/usr/lib/*/python3-numpy/*.a",
    // gpiozero depends on RPi.GPIO, whose rules would hand the pins to the group dialout.
    "path-exclude=*/udev/rules.d/*rpi.gpio*",
];

/// One cached part of an image.
#[derive(Clone, Debug)]
pub struct Layer {
    /// The architecture.
    pub arch: Arch,
    /// The kernel in this layer, or `None` for the system.
    pub kernel: Option<Kernel>,
    /// Whether to include Debian's updates since the release.
    pub updates: bool,
}

impl Layer {
    /// Returns the layers of an image, in the order in which they are unpacked.
    pub fn all(arch: Arch, updates: bool) -> Vec<Self> {
        let kernels = arch.kernels().iter().copied().map(Some);
        let layers = [None].into_iter().chain(kernels);
        layers
            .map(|kernel| Self {
                arch,
                kernel,
                updates,
            })
            .collect()
    }

    /// Returns the programs that are needed to build it.
    pub fn tools(&self) -> Vec<Tool> {
        vec![
            ("mmdebstrap", "mmdebstrap"),
            (self.arch.emulator(), "qemu-user-static"),
            ("arch-test", "arch-test"),
            ("depmod", "kmod"),
        ]
    }

    fn name(&self) -> String {
        self.kernel.map_or_else(
            || "system".to_owned(),
            |kernel| format!("kernel-{}", kernel.name()),
        )
    }

    /// Returns mmdebstrap's arguments for writing the layer to `out`.
    fn arguments(&self, out: &str) -> Vec<String> {
        let mut arguments = vec![
            format!("--arch={}", self.arch.name()),
            "--aptopt=APT::Install-Recommends \"false\"".to_owned(),
        ];
        let components = "main non-free-firmware";
        let mut sources = vec![format!("deb {MIRROR} {SUITE} {components}")];
        if self.updates {
            sources.push(format!("deb {MIRROR} {SUITE}-updates {components}"));
            sources.push(format!("deb {SECURITY} {SUITE}-security {components}"));
        }
        match self.kernel {
            None => {
                let packages = Vec::from_iter(PACKAGES.iter().copied().chain(KIT_PACKAGES.lines()));
                arguments.extend([
                    "--variant=apt".to_owned(),
                    "--format=tar".to_owned(),
                    format!("--aptopt=APT::Default-Release \"/^{SUITE}(|-security|-updates)$/\""),
                    format!("--include={},raspi-firmware/{FIRMWARE_SUITE}", packages.join(",")),
                    format!("--essential-hook={}", include_str!("base/system-before.sh")),
                    format!("--customize-hook={}", include_str!("base/system-after.sh")),
                    format!("--customize-hook={}", include_str!("base/prune-kit.sh")),
                ]);
                arguments.extend(DPKG_RULES.iter().map(|rule| format!("--dpkgopt={rule}")));
                arguments.extend([SUITE.to_owned(), out.to_owned()]);
                sources.push(format!("deb {MIRROR} {FIRMWARE_SUITE} non-free-firmware"));
            }
            Some(kernel) => {
                let (flavour, mut suite) = (self.arch.kernel_flavour(), String::new());
                if kernel == Kernel::Pi5 {
                    suite = format!("/{SUITE}-backports");
                    sources.push(format!("deb {MIRROR} {SUITE}-backports main"));
                }
                // The hook writes the layer. tiny-initramfs is the smallest package that satisfies the kernel's
                // dependencies.
                arguments.extend([
                    "--variant=extract".to_owned(),
                    "--format=null".to_owned(),
                    "--include=?essential".to_owned(),
                    "--include=make,mawk,binutils,tiny-initramfs".to_owned(),
                    format!(
                        "--include=linux-image-{flavour}{suite},linux-headers-{flavour}{suite},linux-source{suite}"
                    ),
                    format!("--extract-hook={}", include_str!("base/kernel.sh")),
                    SUITE.to_owned(),
                    "-".to_owned(),
                ]);
            }
        }
        arguments.extend(sources);
        arguments
    }

    /// Returns the environment of mmdebstrap and its hooks.
    fn environment(&self, out: &str) -> Vec<(&'static str, String)> {
        // This also makes Python's compiled library independent of modification times, which the image replaces.
        let mut environment = vec![("SOURCE_DATE_EPOCH", EPOCH.to_string())];
        if self.arch == Arch::Arm64 {
            // QEMU's default processor has pointer authentication, which makes Debian's programs several times slower.
            environment.push(("QEMU_CPU", "cortex-a53".to_owned()));
        }
        if let Some(kernel) = self.kernel {
            environment.extend([
                ("OUT", out.to_owned()),
                ("NAME", kernel.name().to_owned()),
                ("TRYBOOT_SOURCE", include_str!("base/tryboot.c").to_owned()),
            ]);
        }
        environment
    }

    /// Returns the layer's file in `cache`. Its name depends on all inputs except the versions of Debian's packages;
    /// `--fresh` fetches newer ones.
    pub fn file(&self, cache: &Path) -> PathBuf {
        let mut hash = digest::Context::new(&SHA256);
        let values = self.environment("").into_iter().map(|(_, value)| value);
        for input in self.arguments("").into_iter().chain(values) {
            hash.update(input.as_bytes());
            hash.update(&[0]);
        }
        let key = hex(&hash.finish().as_ref()[..6]);
        cache.join(format!("{}-{}-{key}.tar", self.name(), self.arch.name()))
    }

    /// Checks that this computer can run the layer's programs.
    ///
    /// # Errors
    /// When it cannot. The error explains how to enable the emulator.
    pub fn check_runnable(&self) -> Result<()> {
        let arch = self.arch.name();
        tools::run(tools::command("arch-test").arg(arch)).map(drop).with_context(|| {
            format!(
                "this computer cannot run {arch} programs yet. To enable this until the next reboot, run in \
                 the repository folder: sudo scripts/dist-emulate true"
            )
        })
    }

    /// Builds the layer in the cache, and passes mmdebstrap's progress to `report`.
    ///
    /// # Errors
    /// When another program is building it, or mmdebstrap fails.
    pub fn build(&self, cache: &Path, mut report: impl FnMut(&str)) -> Result<()> {
        fs::create_dir_all(cache).with_context(|| format!("cannot create {}", cache.display()))?;
        // The path is absolute because the kernel's hook changes its directory.
        let file = self.file(&cache.canonicalize()?);
        // The file has a temporary name until it is complete.
        let part = partial::file(&file)?;
        let out = part.path().to_string_lossy();
        let mut command = tools::command("mmdebstrap");
        command
            .args(mirror_options())
            .args(self.arguments(&out))
            .envs(self.environment(&out));
        tools::follow(&mut command, |line| {
            // mmdebstrap prints each hook's source after the colon.
            if let Some(step) = line
                .strip_prefix("I: ")
                .and_then(|step| step.split(" in shell:").next())
            {
                report(&format!("{}: {step}", self.name()));
            }
        })
        .context(
            "cannot build the Debian system. If the error reports mismatched files on a mirror, try again \
             tomorrow, or use --without-updates to build Debian as released",
        )?;
        // The layer contains no secrets, and users other than root may build with it too.
        let output = part.as_file();
        output.set_permissions(PermissionsExt::from_mode(0o644))?;
        output.sync_all()?;
        part.persist(&file)?;
        Ok(())
    }
}

/// Returns the option that snapshot mirrors need, if this computer's own apt is configured with it. mmdebstrap does not
/// read that configuration.
fn mirror_options() -> Option<String> {
    let mut query = tools::command("apt-config");
    let setting = tools::run(query.args(["dump", "Acquire::Check-Valid-Until"])).ok()?;
    Some(format!("--aptopt={}", setting.lines().next()?))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_epoch_and_its_date_agree() {
        let epoch = api::Timestamp::from_millis(EPOCH * 1000);
        let [year, month, day] = EPOCH_DATE;
        assert_eq!(
            epoch.to_rfc3339(),
            format!("{year}-{month:02}-{day:02}T00:00:00Z")
        );
    }

    #[test]
    fn layers_with_different_inputs_have_different_files() {
        let images = [(Arch::Arm64, true), (Arch::Arm64, false), (Arch::Armhf, true)];
        let layers = images
            .into_iter()
            .flat_map(|(arch, updates)| Layer::all(arch, updates));
        let files: BTreeSet<_> = layers.map(|layer| layer.file(Path::new(""))).collect();
        assert_eq!(files.len(), 3 + 3 + 2);
    }

    #[test]
    fn every_layer_has_security_updates_unless_they_are_turned_off() {
        for updates in [true, false] {
            for layer in Layer::all(Arch::Arm64, updates) {
                let has_security = layer.arguments("").iter().any(|source| source.contains(SECURITY));
                assert_eq!(has_security, updates, "{layer:?}");
            }
        }
    }
}
