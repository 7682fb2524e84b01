//! The files that turn a Debian system into a bramble node, from `image-builder/appliance/files`.

/// A system file that is identical on every Pi.
#[derive(Clone, Copy, Debug)]
pub struct File {
    /// The path relative to the root, without a leading slash.
    pub path: &'static str,
    /// The file's contents.
    pub content: &'static str,
}

macro_rules! files {
    ($($path:literal),* $(,)?) => {
        [$(File { path: $path, content: include_str!(concat!("../files/", $path)) }),*]
    };
}

/// All system files. They are owned by root, world-readable and not executable.
pub const FILES: &[File] = &files![
    "etc/issue",
    "etc/ssh/sshd_config.d/50-bramble.conf",
    "usr/lib/bramble/containerd.toml",
    "usr/lib/bramble/format-disk",
    "usr/lib/bramble/keep-last-words",
    "usr/lib/bramble/lend-stick",
    "usr/lib/bramble/repair-docker",
    "usr/lib/bramble/set-clock",
    "usr/lib/bramble/stage-light",
    "usr/lib/modprobe.d/50-bramble-wifi.conf",
    "usr/lib/sysctl.d/50-bramble.conf",
    "usr/lib/systemd/journald.conf.d/50-bramble.conf",
    "usr/lib/systemd/network/50-bramble-lan78xx.link",
    "usr/lib/systemd/network/80-bramble.network",
    "usr/lib/systemd/network/81-bramble-wifi.network",
    "usr/lib/systemd/resolved.conf.d/50-bramble.conf",
    "usr/lib/systemd/system.conf.d/50-bramble.conf",
    "usr/lib/systemd/system/bramble-clock.path",
    "usr/lib/systemd/system/bramble-clock.service",
    "usr/lib/systemd/system/bramble-docker-repair.service",
    "usr/lib/systemd/system/bramble-firstboot.service",
    "usr/lib/systemd/system/bramble-format.path",
    "usr/lib/systemd/system/bramble-format.service",
    "usr/lib/systemd/system/bramble-grow.service",
    "usr/lib/systemd/system/bramble-hostname.path",
    "usr/lib/systemd/system/bramble-hostname.service",
    "usr/lib/systemd/system/bramble-lastwords.service",
    "usr/lib/systemd/system/bramble-note.path",
    "usr/lib/systemd/system/bramble-note.service",
    "usr/lib/systemd/system/bramble-status.service",
    "usr/lib/systemd/system/bramble-stick.path",
    "usr/lib/systemd/system/bramble-stick.service",
    "usr/lib/systemd/system/bramble-system.path",
    "usr/lib/systemd/system/bramble-system.service",
    "usr/lib/systemd/system/bramble-trial.service",
    "usr/lib/systemd/system/bramble.service",
    "usr/lib/systemd/system/bramble.service.d/50-card.conf",
    "usr/lib/systemd/system/containerd.service.d/50-bramble.conf",
    "usr/lib/systemd/system/docker.service.d/50-bramble.conf",
    "usr/lib/systemd/system/emergency.service.d/50-bramble.conf",
    "usr/lib/systemd/system/kernel-command-line.service.d/50-bramble.conf",
    "usr/lib/systemd/system/kernel-command-line.target.d/50-bramble.conf",
    "usr/lib/systemd/system/ssh.service.d/50-bramble.conf",
    "usr/lib/systemd/system/system.slice.d/50-bramble.conf",
    "usr/lib/systemd/system/wpa_supplicant@wlan0.service.d/50-bramble.conf",
    "usr/lib/systemd/timesyncd.conf.d/50-bramble.conf",
    "usr/lib/systemd/zram-generator.conf",
    "usr/lib/tmpfiles.d/50-bramble.conf",
    "usr/lib/tmpfiles.d/bramble-disks.conf",
    "usr/lib/udev/rules.d/80-bramble-card.rules",
    "usr/lib/udev/rules.d/80-bramble-devices.rules",
    "usr/lib/udev/rules.d/80-bramble-disks.rules",
    "usr/lib/udev/rules.d/80-bramble-wifi.rules",
];

/// The systemd units to enable, as (target, unit) pairs.
pub const ENABLED: &[(&str, &str)] = &[
    ("sysinit.target", "bramble-firstboot.service"),
    ("multi-user.target", "bramble-grow.service"),
    ("multi-user.target", "bramble-hostname.path"),
    ("multi-user.target", "bramble-status.service"),
    ("multi-user.target", "bramble-system.path"),
    ("sysinit.target", "bramble-trial.service"),
    ("multi-user.target", "bramble.service"),
    ("multi-user.target", "docker.service"),
    ("multi-user.target", "ssh.service"),
    ("multi-user.target", "systemd-networkd.service"),
    ("sysinit.target", "systemd-resolved.service"),
    ("sysinit.target", "systemd-timesyncd.service"),
];

/// Units that a Debian system starts and the appliance does not need.
pub const MASKED: &[&str] = &[
    "apt-daily.timer",
    "apt-daily-upgrade.timer",
    "dpkg-db-backup.timer",
    // This socket would listen even if no SSH key is configured.
    "ssh.socket",
    // This unit would write host keys to the read-only root. ssh.service creates one in /var instead.
    "sshd-keygen.service",
    "e2scrub_all.timer",
    "e2scrub_reap.service",
    // Bramble runs the MQTT broker as an app, and this service would occupy the app's port.
    "mosquitto.service",
    "systemd-networkd-wait-online.service",
    "wpa_supplicant.service",
];

/// Links from the read-only root to the files that [`crate::apply`] creates at each start.
pub const LINKS: &[(&str, &str)] = &[
    ("etc/hosts", "/run/bramble/hosts"),
    ("etc/localtime", "/run/bramble/localtime"),
    ("etc/resolv.conf", "/run/systemd/resolve/stub-resolv.conf"),
];

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use api::nodes::power::PowerAction;

    use super::*;

    fn collect_files(dir: &Path, root: &Path, found: &mut BTreeSet<String>) {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                collect_files(&path, root, found)
            } else {
                _ = found.insert(path.strip_prefix(root).unwrap().display().to_string());
            }
        }
    }

    #[test]
    fn the_file_list_matches_the_files_directory() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("files");
        let mut found = BTreeSet::new();
        collect_files(&root, &root, &mut found);
        let listed: BTreeSet<String> = FILES.iter().map(|file| file.path.to_owned()).collect();
        assert_eq!(listed, found);
    }

    #[test]
    fn the_node_service_can_access_only_gpio_devices() {
        let unit = FILES
            .iter()
            .find(|file| file.path.ends_with("/bramble.service"))
            .unwrap();
        let allowed: Vec<&str> = unit
            .content
            .lines()
            .filter_map(|line| line.strip_prefix("DeviceAllow="))
            .collect();
        assert_eq!(
            allowed,
            ["char-gpiochip rw", "/dev/gpiomem rw", "/dev/gpiomem0 rw"]
        );
        assert!(unit.content.contains("\nDevicePolicy=closed\n"));
    }

    #[test]
    fn the_node_and_docker_take_priority_over_functions() {
        let setting = |unit: &str, name: &str| -> u32 {
            let files = FILES.iter().filter(|file| file.path.contains(unit));
            let value = files
                .flat_map(|file| file.content.lines())
                .find_map(|line| line.strip_prefix(name));
            value.unwrap().trim_end_matches('M').parse().unwrap()
        };
        let units = ["/bramble.service", "/docker.service", "/containerd.service"];
        assert!(units.iter().all(|unit| setting(unit, "CPUWeight=") > 100));
        let protected: u32 = units.iter().map(|unit| setting(unit, "MemoryLow=")).sum();
        assert_eq!(setting("/system.slice", "MemoryLow="), protected);
    }

    #[test]
    fn node_exit_codes_trigger_shutdown_and_reboot() {
        let unit = FILES
            .iter()
            .find(|file| file.path.ends_with("/bramble.service"))
            .unwrap();
        let (shutdown, reboot) = (PowerAction::Shutdown.exit_code(), PowerAction::Reboot.exit_code());
        for line in [
            format!("SuccessExitStatus={shutdown} {reboot}"),
            format!("RestartPreventExitStatus={shutdown} {reboot}"),
            format!(
                "ExecStopPost=+/bin/sh -c 'case $EXIT_STATUS in {shutdown}) systemctl --no-block poweroff;; {reboot}) systemctl --no-block reboot;; esac'"
            ),
        ] {
            assert!(unit.content.lines().any(|actual| actual == line), "{line}");
        }
    }

    #[test]
    fn the_containerd_config_file_is_installed() {
        let unit = FILES
            .iter()
            .find(|file| file.path.contains("/containerd.service.d/"))
            .unwrap();
        let (_, config) = unit.content.split_once("--config /").unwrap();
        assert!(FILES.iter().any(|file| file.path == config.trim_end()));
    }

    #[test]
    fn images_stay_out_of_containerd_because_its_data_is_in_memory() {
        let content = |part: &str| {
            FILES
                .iter()
                .find(|file| file.path.contains(part))
                .unwrap()
                .content
        };
        assert!(content("/containerd.toml").contains("root = \"/run/"));
        assert!(content("/docker.service.d/").contains(" --storage-driver=overlay2"));
    }

    #[test]
    fn bramble_services_drop_privileges() {
        let units = FILES
            .iter()
            .filter(|file| file.path.contains("/bramble") && file.path.ends_with(".service"));
        for unit in units {
            for line in [
                "NoNewPrivileges=yes",
                "ProtectSystem=strict",
                "CapabilityBoundingSet=",
                "SystemCallFilter=",
            ] {
                assert!(unit.content.contains(line), "{} lacks {line}", unit.path);
            }
        }
    }
}
