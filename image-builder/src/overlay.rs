//! Lists the files that Bramble adds to the Debian system. Does no I/O.

use appliance::status::{
    Stage,
    card::{self, NO_REPORT, REPORT, STATUS},
};

use crate::{arch::Arch, tree::Tree};

/// The programs of `make dist` that go onto a card.
#[derive(Clone, Debug, Default)]
pub struct Programs {
    /// The `bramble` executable.
    pub bramble: Vec<u8>,
    /// The `bramble-firstboot` executable.
    pub firstboot: Vec<u8>,
    /// `fwatchdog`, for function images.
    pub fwatchdog: Vec<u8>,
    /// `functions`, for function images.
    pub functions: Vec<u8>,
    /// The public key with which nodes check updates, if there is one.
    pub update_key: Option<Vec<u8>>,
}

/// The path of the public key for updates.
pub const UPDATE_KEY: &str = "usr/lib/bramble/update.pub";

/// The example settings on every card.
const SETTINGS: &str = include_str!("../../docs/reference/bramble.toml");

/// The example `[card]` settings, which come after the node's settings in the file.
const CARD_SETTINGS: &str = include_str!("../../docs/reference/card.toml");

/// The file systems besides the root. The initramfs creates the links in `/dev/bramble`.
const FSTAB: &str = "\
# The timeouts allow for slow cards: the node cannot run without /var, and its settings are on the first partition.
# The node syncs its important data itself; other writes can wait 30 seconds. Zeroing the inode tables would write
# 1/64 of the card, and their checksums make it unnecessary.
# A damaged file system is repaired at the next boot. Until then, functions keep running and the node reports
# the problem. With remount-ro, Linux 6.6 to 6.14 would also refuse reads.
/dev/bramble/data /var ext4 noatime,commit=30,noinit_itable,errors=continue,x-systemd.device-timeout=5min 0 2
# This partition is writable only briefly; otherwise computers would offer to repair it after a power cut.
/dev/bramble/boot /boot/firmware vfat ro,noatime,sync,umask=0077,nofail,x-systemd.device-timeout=3min 0 2
";

/// Returns the files that turn a Debian system into a Bramble node. Paths under `boot/firmware` go to the FAT
/// partition.
pub fn overlay(arch: Arch, programs: &Programs, version: &str) -> Tree {
    let mut tree = Tree::default();
    for file in appliance::files::FILES {
        tree.file(file.path, 0o644, file.content);
    }
    for (target, unit) in appliance::files::ENABLED {
        tree.link(
            format!("etc/systemd/system/{target}.wants/{unit}"),
            format!("/usr/lib/systemd/system/{unit}"),
        );
    }
    for unit in appliance::files::MASKED {
        tree.link(format!("etc/systemd/system/{unit}"), "/dev/null");
    }
    for (path, target) in appliance::files::LINKS {
        tree.link(*path, *target);
    }
    // The node looks for the built-in functions next to its own executable.
    tree.file("usr/lib/bramble/bramble", 0o755, programs.bramble.clone());
    tree.link("usr/bin/bramble", "../lib/bramble/bramble");
    tree.file("usr/bin/bramble-firstboot", 0o755, programs.firstboot.clone());
    tree.file(
        "usr/lib/bramble/builtin/fwatchdog",
        0o755,
        programs.fwatchdog.clone(),
    );
    tree.file(
        "usr/lib/bramble/builtin/functions",
        0o755,
        programs.functions.clone(),
    );

    if let Some(key) = &programs.update_key {
        tree.file(UPDATE_KEY, 0o644, key.clone());
    }

    tree.file("etc/fstab", 0o644, FSTAB);
    tree.file("usr/lib/modules-load.d/tryboot.conf", 0o644, "tryboot\n");
    // Load `i2c-dev` explicitly, because no device triggers udev to load it.
    tree.file("usr/lib/modules-load.d/i2c.conf", 0o644, "i2c-dev\n");
    // An app with a tunnel cannot load modules, and most VPN images use the legacy iptables.
    tree.file(
        "usr/lib/modules-load.d/tunnel.conf",
        0o644,
        "tun\nwireguard\niptable_filter\niptable_nat\nip6table_filter\nip6table_nat\n",
    );
    tree.file("etc/hostname", 0o644, "bramble\n");
    // Left empty, so that each card generates its own id at first boot.
    tree.file("etc/machine-id", 0o444, "");
    tree.file(
        "etc/bramble-release",
        0o644,
        format!("{version} {}\n", arch.name()),
    );
    // Tell systemd that the system's caches are up to date, or it would rebuild them at every boot.
    tree.file("etc/.updated", 0o644, "");
    tree.file("var/.updated", 0o644, "");
    tree.dir("boot/firmware", 0o755);
    tree.file("boot/firmware/bramble.toml", 0o644, settings());
    for (file, text) in [
        (STATUS, card::early(Stage::Flashed, None).as_str()),
        (REPORT, NO_REPORT),
    ] {
        tree.file(format!("boot/firmware/{}", file.name), 0o644, file.fill(text));
    }
    tree
}

/// Returns the settings file for a new card, with every setting commented out.
pub fn settings() -> String {
    format!("{SETTINGS}\n{CARD_SETTINGS}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::Entry;

    fn test_overlay(arch: Arch) -> Tree {
        overlay(arch, &Programs::default(), "1.2.3")
    }

    fn text(tree: &Tree, path: &str) -> String {
        match &tree.0[path] {
            Entry::File(_, bytes) => String::from_utf8(bytes.clone()).unwrap(),
            other => panic!("{path} is {other:?}"),
        }
    }

    #[test]
    fn fstab_uses_device_links_instead_of_partition_ids() {
        let fstab = text(&test_overlay(Arch::Arm64), "etc/fstab");
        let entries = fstab.lines().filter(|line| !line.starts_with('#'));
        let devices: Vec<_> = entries.filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(devices, ["/dev/bramble/data", "/dev/bramble/boot"]);
    }

    #[test]
    fn bramble_service_is_installed_and_enabled() {
        let tree = test_overlay(Arch::Arm64);
        let link = &tree.0["etc/systemd/system/multi-user.target.wants/bramble.service"];
        assert_eq!(
            *link,
            Entry::Link("/usr/lib/systemd/system/bramble.service".to_owned())
        );
        assert!(tree.0.contains_key("usr/lib/systemd/system/bramble.service"));
    }

    #[test]
    fn image_has_no_machine_id_or_ssh_host_keys() {
        let tree = test_overlay(Arch::Armhf);
        assert_eq!(text(&tree, "etc/machine-id"), "");
        assert!(!tree.0.keys().any(|path| path.contains("ssh_host")));
    }

    #[test]
    fn example_settings_parse_to_the_defaults() {
        let (node, card) = api::settings::file::parts::split(&settings());
        assert_eq!(api::settings::file::read(&node), Default::default());
        assert_eq!(appliance::card::read(&card), Default::default());
    }

    #[test]
    fn example_settings_are_valid_when_uncommented() {
        let uncommented: String = settings()
            .lines()
            .map(|line| line.strip_prefix("#: ").unwrap_or(line).to_owned() + "\n")
            .collect();
        let (node, card) = api::settings::file::parts::split(&uncommented);
        assert_eq!(api::settings::file::read(&node).1, []);
        let (card, problems) = appliance::card::read(&card);
        assert_eq!(problems, []);
        assert!(card.access_point.is_some() && card.country.is_some() && card.time_zone.is_some());
        assert!(!card.wifi.is_empty() && !card.ssh_keys.is_empty() && card.container_addresses.is_some());
    }

    #[test]
    fn overlay_is_deterministic() {
        assert_eq!(test_overlay(Arch::Arm64), test_overlay(Arch::Arm64));
        assert_ne!(test_overlay(Arch::Arm64), test_overlay(Arch::Armhf));
    }
}
