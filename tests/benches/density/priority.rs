//! Gives a demo's nodes the CPU priority that they have on a card.
//!
//! On a card, the node competes with single containers, each of weight 100. With cgroup v1, the nodes get their weight
//! against the containers of all nodes, because a real Pi never waits for another Pi's processor. So does the benchmark,
//! which stands for another computer. With cgroup v2, a node must stay in the group that limits its memory, and gets
//! priority only within it. The benchmark may not have started Docker, so with cgroup v1 it scales the other weights
//! down instead of raising Docker's.

use std::{
    fs,
    path::{Path, PathBuf},
};

use agent::engine::cpu_group::CpuGroup;
use tests::capped::{CappedDemo, read_number};

use crate::options;

const V1: &str = "/sys/fs/cgroup/cpu";
const UNIT: &str = "image-builder/appliance/files/usr/lib/systemd/system/bramble.service";
const DOCKER_UNIT: &str =
    "image-builder/appliance/files/usr/lib/systemd/system/docker.service.d/50-bramble.conf";

/// The weight of all of a node's containers: four that are loading, and one that is warm.
const CONTAINERS_WEIGHT: u64 = 500;

/// The control groups that were created, each with its process. They are removed on drop.
pub(crate) struct Priority(Vec<(PathBuf, i32)>);

impl Priority {
    pub(crate) fn raise(capped: &CappedDemo) -> Self {
        let [weight, docker_weight] = [UNIT, DOCKER_UNIT].map(|unit| {
            read_number(&options::in_repository(unit), "CPUWeight=").expect("the unit has a weight")
        });
        let write = |file: PathBuf, value: u64| {
            fs::write(file, value.to_string()).expect("control groups are writable")
        };
        let folders = capped
            .groups
            .iter()
            .map(|group| CpuGroup::of(group.node).folder());
        let mut priority = Self(Vec::new());
        if !Path::new(V1).exists() {
            folders.for_each(|folder| write(folder.join("node/cpu.weight"), weight));
            return priority;
        }
        // One Docker Engine does the work of all nodes' engines, with the default 1024 shares.
        let engines = docker_weight * capped.groups.len() as u64;
        let set_weight =
            |folder: &Path, weight: u64| write(folder.join("cpu.shares"), weight * 1024 / engines);
        folders.for_each(|folder| set_weight(&folder, CONTAINERS_WEIGHT));
        for pid in capped
            .pids()
            .into_iter()
            .chain([std::process::id().cast_signed()])
        {
            let folder = Path::new(V1).join(format!("bramble_bench_{pid}"));
            fs::create_dir_all(&folder).expect("control groups are writable");
            priority.0.push((folder.clone(), pid));
            set_weight(&folder, weight);
            write(folder.join("cgroup.procs"), pid.unsigned_abs().into());
        }
        priority
    }
}

impl Drop for Priority {
    fn drop(&mut self) {
        for (folder, pid) in &self.0 {
            _ = fs::write(Path::new(V1).join("cgroup.procs"), pid.to_string());
            _ = fs::remove_dir(folder);
        }
    }
}
