//! The control group that caps the total CPU time of a virtual Pi's replicas.
//!
//! The demo creates the group, which is named after the node. An engine uses it if it exists.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use api::{Cpu, NodeId};

/// The root of the control group hierarchy.
pub(super) const CGROUPS: &str = "/sys/fs/cgroup";

/// The period over which the kernel enforces the CPU cap. With the default of 100 ms, calls to a busy node would
/// visibly stall.
pub const PERIOD_MS: u32 = 20;

/// A handle to a node's control group. The group itself may not exist.
#[derive(Clone, Debug)]
pub struct CpuGroup {
    root: PathBuf,
    name: String,
}

impl CpuGroup {
    /// Returns the group of `node`.
    pub fn of(node: NodeId) -> Self {
        Self {
            root: CGROUPS.into(),
            // systemd requires the `.slice` suffix. The name uses underscores, because systemd treats hyphens as
            // nesting.
            name: format!("bramble_demo_{node}.slice"),
        }
    }

    /// Returns the group's name. The group is directly below the root.
    pub fn name(&self) -> &str {
        &self.name
    }

    fn is_v2(&self) -> bool {
        self.root.join("cgroup.controllers").exists()
    }

    /// Returns the group's directory in the hierarchy that controls CPU time.
    pub fn folder(&self) -> PathBuf {
        self.root
            .join(if self.is_v2() { "" } else { "cpu" })
            .join(&self.name)
    }

    /// Returns the cap that the kernel applies, if any.
    pub fn cap(&self) -> Option<Cpu> {
        let read = |file| fs::read_to_string(self.folder().join(file)).ok();
        let quota = read("cpu.max").or_else(|| read("cpu.cfs_quota_us"))?;
        let microseconds: u32 = quota.split_whitespace().next()?.parse().ok()?;
        Some(Cpu::from_millis(microseconds / PERIOD_MS))
    }

    /// Creates the group, or changes its cap.
    ///
    /// # Errors
    /// Fails if the control groups are not writable, or cannot limit CPU time.
    pub fn create(&self, cap: Cpu) -> io::Result<()> {
        let folder = self.folder();
        if !folder.exists() {
            fs::create_dir(&folder)?;
        }
        let (quota, period) = (cap.millis().saturating_mul(PERIOD_MS), PERIOD_MS * 1000);
        if !self.is_v2() {
            fs::write(folder.join("cpu.cfs_period_us"), period.to_string())?;
            return fs::write(folder.join("cpu.cfs_quota_us"), quota.to_string());
        }
        // Do not enable the `cpu` controller inside a container, where the root group has a `cgroup.type` file. That
        // group contains processes, so enabling a controller would make its child groups unusable.
        if !self.root.join("cgroup.type").exists() {
            fs::write(self.root.join("cgroup.subtree_control"), "+cpu")?;
        }
        fs::write(folder.join("cpu.max"), format!("{quota} {period}"))
    }

    /// Removes the group unless it is in use, and returns whether it is gone.
    pub fn remove(&self) -> bool {
        let remove = |hierarchy: &Path| _ = fs::remove_dir(hierarchy.join(&self.name));
        remove(&self.root);
        // With cgroup v1, Docker creates the group in every hierarchy.
        for hierarchy in fs::read_dir(&self.root).into_iter().flatten().flatten() {
            remove(&hierarchy.path());
        }
        !self.folder().exists()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_cap_is_set_with_cgroup_v1_and_v2() {
        for (marker, file, content) in [
            ("cpu", "cpu/pi.slice/cpu.cfs_quota_us", "5000"),
            ("cgroup.controllers", "pi.slice/cpu.max", "5000 20000"),
        ] {
            let root = tempfile::tempdir().unwrap();
            let group = CpuGroup {
                root: root.path().into(),
                name: "pi.slice".into(),
            };
            let cap = Cpu::from_millis(250);
            assert!(group.create(cap).is_err(), "there is no hierarchy yet");
            fs::create_dir(root.path().join(marker)).unwrap();
            assert_eq!(group.cap(), None);
            group.create(cap).unwrap();
            assert_eq!(fs::read_to_string(root.path().join(file)).unwrap(), content);
            assert_eq!(group.cap(), Some(cap));
        }
    }
}
