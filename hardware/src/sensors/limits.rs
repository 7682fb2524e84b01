//! Checks whether the kernel enforces memory limits. Raspberry Pi's kernels disable them by default, and Docker then
//! silently ignores the limits.

use std::{fs, path::Path};

use crate::files;

/// Whether memory limits are enforced, according to cgroup v2 or else v1. `None` if neither is available.
pub(super) fn memory(root: &Path) -> Option<bool> {
    if let Ok(controllers) = fs::read_to_string(root.join("sys/fs/cgroup/cgroup.controllers")) {
        return Some(controllers.split_whitespace().any(|name| name == "memory"));
    }
    let table = files::text(&root.join("proc/cgroups"))?;
    let enabled = table.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        (words.next()? == "memory").then(|| words.nth(2) == Some("1"))
    });
    Some(enabled.unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::tree;

    #[test]
    fn memory_controller_is_detected_in_cgroup_v1_and_v2() {
        let v1 = |enabled: u8| {
            format!(
                "#subsys_name\thierarchy\tnum_cgroups\tenabled\ncpu\t3\t40\t1\nmemory\t0\t80\t{enabled}\n"
            )
        };
        let detect = |files: &[(&str, &str)]| memory(tree(files).path());
        assert_eq!(
            detect(&[("sys/fs/cgroup/cgroup.controllers", "cpu io memory pids\n")]),
            Some(true)
        );
        assert_eq!(
            detect(&[("sys/fs/cgroup/cgroup.controllers", "cpu io pids\n")]),
            Some(false)
        );
        assert_eq!(detect(&[("sys/fs/cgroup/cgroup.controllers", "\n")]), Some(false));
        assert_eq!(detect(&[("proc/cgroups", &v1(1))]), Some(true));
        assert_eq!(detect(&[("proc/cgroups", &v1(0))]), Some(false));
        assert_eq!(detect(&[]), None);
    }
}
