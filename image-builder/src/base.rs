//! The layers of an image that come from Debian: the system and its kernels. Each layer is a tar file that mmdebstrap
//! builds. Layers are cached by the hash of their inputs, so changing one does not rebuild the others.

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

/// The Debian release that images are based on. This is the only place that sets it.
pub const SUITE: &str = "trixie";

/// The timestamp of every file in an image. It must not predate the newest package, so that no package appears to come
/// from the future.
pub const EPOCH: u64 = 1_764_547_200;

/// The year, month and day of [`EPOCH`].
pub const EPOCH_DATE: [u16; 3] = [2025, 12, 1];

/// Returns this release's date from `SOURCE_DATE_EPOCH`, or [`EPOCH`] if that variable is unset. The build scripts set
/// the variable to the time of the last commit.
///
/// # Errors
/// When the variable is not a number.
pub fn release_date() -> Result<api::Timestamp> {
    let seconds = std::env::var("SOURCE_DATE_EPOCH").map_or(Ok(EPOCH), |text| text.parse());
    let seconds = seconds.context("SOURCE_DATE_EPOCH must be a number of seconds since 1970")?;
    Ok(api::Timestamp::from_millis(seconds.saturating_mul(1000)))
}

const MIRROR: &str = "http://deb.debian.org/debian";
const SECURITY: &str = "http://deb.debian.org/debian-security";

/// The Debian release that provides the Pi's firmware. The firmware in [`SUITE`] predates the newest Pi 4 boards.
const FIRMWARE_SUITE: &str = "forky";

/// The packages to install in addition to Debian's essential ones. Recommended packages are not installed.
const PACKAGES: &[&str] = &[
    // Base system.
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
    // For the initramfs.
    "busybox-static",
    // Networking.
    "firmware-brcm80211",
    "wireless-regdb",
    "wpasupplicant",
    "iw",
    "iproute2",
    "iputils-ping",
    "ca-certificates",
    "openssh-server",
    // For running functions in containers.
    "docker.io",
    "docker-cli",
    "crun",
    "iptables",
    // Installing this package precompiles Python's whole standard library. That cannot happen later, because the system
    // partition is read-only.
    "python3",
    // For downloading the packages in a function's requirements.txt.
    "python3-pip",
    // Wheels may assume these libraries.
    "libatomic1",
    "libstdc++6",
    // The MQTT broker for the app store's Mosquitto app, which must work offline.
    "mosquitto",
    // File system tools for the SD card, and for USB disks that hold volumes.
    "e2fsprogs",
    "dosfstools",
];

/// The Debian packages of the Python kit (the preinstalled libraries), one per line. `scripts/test-needs` installs the
/// same packages for the tests.
const KIT_PACKAGES: &str = include_str!("base/kit-packages.txt");

/// Options for dpkg. Most exclude files that no Pi reads.
const DPKG_RULES: &[&str] = &[
    // If a package's configuration file already exists, keep it without asking, because the build is not interactive.
    "force-confold",
    // Skipping disk syncs is safe, because an interrupted build starts again from the beginning.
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
    // The camera and debug variants of the firmware. They need more than the configured 16 MB of graphics memory.
    "path-exclude=/usr/lib/raspi-firmware/*_x.*",
    "path-exclude=/usr/lib/raspi-firmware/*4x.*",
    "path-exclude=/usr/lib/raspi-firmware/*db.*",
    // Shims for older versions of containerd.
    "path-exclude=/usr/bin/containerd-shim",
    "path-exclude=/usr/bin/containerd-shim-runc-v1",
    "path-exclude=/usr/bin/containerd-stress",
    // Headers and static libraries for compiling against numpy. Unneeded Python files cannot be excluded here, because
    // byte-compiling a package stops at the first missing file. prune-kit.sh removes those files afterwards.
    "path-exclude=/usr/lib/*/python3-numpy/*.h",
    "path-exclude=/usr/lib/*/python3-numpy/*.a",
    // gpiozero depends on RPi.GPIO, whose udev rules would give the `dialout` group access to the GPIO pins.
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

    /// Returns the programs that are needed to build this layer.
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
                // A hook script writes the layer's tar file, so mmdebstrap itself outputs nothing. tiny-initramfs is
                // the smallest package that satisfies the kernel's dependencies.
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
        // `SOURCE_DATE_EPOCH` also makes Python's bytecode files independent of source modification times. That matters
        // because the image resets those times.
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

    /// Returns the layer's path in `cache`. The file name depends on all inputs except the versions of Debian's
    /// packages, so `--fresh` is needed to get newer packages.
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
    /// When another process is building the same layer, or mmdebstrap fails.
    pub fn build(&self, cache: &Path, mut report: impl FnMut(&str)) -> Result<()> {
        fs::create_dir_all(cache).with_context(|| format!("cannot create {}", cache.display()))?;
        // The path must be absolute, because the kernel layer's hook script changes the working directory.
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
            // Cut the line at "in shell:", because mmdebstrap prints the hook's whole script after that.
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

/// Returns this computer's apt setting for `Acquire::Check-Valid-Until`, if any, as an mmdebstrap option. Snapshot
/// mirrors need that setting, and mmdebstrap does not read the host's apt configuration.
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
    fn epoch_timestamp_matches_epoch_date() {
        let epoch = api::Timestamp::from_millis(EPOCH * 1000);
        let [year, month, day] = EPOCH_DATE;
        assert_eq!(
            epoch.to_rfc3339(),
            format!("{year}-{month:02}-{day:02}T00:00:00Z")
        );
    }

    #[test]
    fn layers_with_different_inputs_have_different_cache_files() {
        let images = [(Arch::Arm64, true), (Arch::Arm64, false), (Arch::Armhf, true)];
        let layers = images
            .into_iter()
            .flat_map(|(arch, updates)| Layer::all(arch, updates));
        let files: BTreeSet<_> = layers.map(|layer| layer.file(Path::new(""))).collect();
        assert_eq!(files.len(), 3 + 3 + 2);
    }

    #[test]
    fn layers_include_security_updates_unless_updates_are_disabled() {
        for updates in [true, false] {
            for layer in Layer::all(Arch::Arm64, updates) {
                let has_security = layer.arguments("").iter().any(|source| source.contains(SECURITY));
                assert_eq!(has_security, updates, "{layer:?}");
            }
        }
    }
}
