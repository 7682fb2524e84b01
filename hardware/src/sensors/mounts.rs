//! Finds the file system that holds a path.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// One mounted file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mount {
    pub(super) point: PathBuf,
    /// The block device's major and minor numbers, such as `179:2`.
    pub(super) device: String,
    /// Whether this mount is read-only.
    pub(super) read_only: bool,
    /// Whether the file system itself is read-only. A service may have a read-only mount of a writable file system.
    pub(super) system_read_only: bool,
}

/// Returns all mounts, oldest first.
pub(super) fn read(root: &Path) -> Vec<Mount> {
    let text = fs::read_to_string(root.join("proc/self/mountinfo")).unwrap_or_default();
    text.lines().filter_map(mount).collect()
}

/// Returns the deepest mount that contains `path`. If several share a mount point, the last one hides the others.
pub(super) fn containing<'a>(mounts: &'a [Mount], path: &Path) -> Option<&'a Mount> {
    mounts
        .iter()
        .filter(|mount| path.starts_with(&mount.point))
        .max_by_key(|mount| mount.point.components().count())
}

/// Returns whether `/etc/fstab` configures a writable root file system.
pub(super) fn wants_writable_root(root: &Path) -> bool {
    let table = fs::read_to_string(root.join("etc/fstab")).unwrap_or_default();
    let options = table.lines().find_map(|line| {
        let mut words = line
            .split_whitespace()
            .filter(|_| !line.trim_start().starts_with('#'));
        let (_, point, _, options) = (words.next()?, words.next()?, words.next()?, words.next()?);
        (point == "/").then_some(options)
    });
    options.is_some_and(|options| options.split(',').all(|option| option != "ro"))
}

/// Parses a `mountinfo` line, such as `36 35 179:2 / / rw,noatime shared:1 - ext4 /dev/mmcblk0p2 rw`.
fn mount(line: &str) -> Option<Mount> {
    let (mount, system) = line.split_once(" - ")?;
    let mut fields = mount.split(' ').skip(2);
    let (device, _, point, options) = (fields.next()?, fields.next()?, fields.next()?, fields.next()?);
    // After an ext4 error, newer kernels show `emergency_ro` or `shutdown` instead of `ro`.
    let is_read_only = |options: &str| {
        options
            .split(',')
            .any(|option| matches!(option, "ro" | "emergency_ro" | "shutdown"))
    };
    let system_read_only = system.split(' ').nth(2).is_some_and(is_read_only);
    Some(Mount {
        point: PathBuf::from(unescaped(point)),
        device: device.to_owned(),
        read_only: is_read_only(options) || system_read_only,
        system_read_only,
    })
}

/// Decodes the kernel's escapes in a mount point, such as `\040` for a space.
fn unescaped(point: &str) -> String {
    [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")]
        .into_iter()
        .fold(point.to_owned(), |text, (code, character)| {
            text.replace(code, character)
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    #[test]
    fn path_resolves_to_the_deepest_and_latest_mount() {
        let root = tree(&[(
            "proc/self/mountinfo",
            "1 0 0:1 / / rw - rootfs rootfs rw\n\
             2 1 179:2 / / ro,noatime shared:1 - ext4 /dev/mmcblk0p2 ro\n\
             3 2 179:3 / /var/lib rw - ext4 /dev/mmcblk0p3 rw,errors=remount-ro\n\
             4 2 8:1 / /media/a\\040stick rw - vfat /dev/sda1 ro,sync\n",
        )]);
        let mounts = read(root.path());
        let resolve = |path: &str| {
            let mount = containing(&mounts, Path::new(path)).unwrap();
            (mount.device.as_str(), mount.read_only)
        };
        assert_eq!(resolve("/etc"), ("179:2", true));
        assert_eq!(resolve("/var/lib/bramble"), ("179:3", false));
        assert_eq!(resolve("/var/library"), ("179:2", true));
        assert_eq!(resolve("/media/a stick/x"), ("8:1", true));
    }

    #[test]
    fn read_only_mount_does_not_imply_a_read_only_file_system() {
        // The mount is read-only in every case, as with `ProtectSystem=strict`. Only in the first case is the
        // underlying file system writable.
        for (system, read_only) in [
            ("rw,errors=remount-ro", false),
            ("ro", true),
            ("rw,emergency_ro", true),
            ("rw,shutdown", true),
        ] {
            let line = format!("2 1 179:2 / / ro,noatime shared:1 - ext4 /dev/mmcblk0p2 {system}\n");
            let mounts = read(tree(&[("proc/self/mountinfo", &line)]).path());
            let root = containing(&mounts, Path::new("/")).unwrap();
            assert_eq!(
                (root.read_only, root.system_read_only),
                (true, read_only),
                "{system}"
            );
        }
    }
}
