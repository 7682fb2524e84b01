//! A demo on Docker in which the kernel limits each node's memory. Needs root.
//!
//! The limit covers the node's process and its containers. The Docker daemon and its shim processes are not limited,
//! because they serve all nodes.

use std::{
    fs,
    path::{Path, PathBuf},
};

use agent::engine::cpu_group::CpuGroup;
use api::{Cpu, Memory, NodeId};

use crate::demo::{Demo, DemoBuilder};

/// The memory hierarchy of cgroup v1.
const V1: &str = "/sys/fs/cgroup/memory";

/// A running demo, and the cgroups that limit its memory.
#[derive(Debug)]
pub struct CappedDemo {
    /// The demo. Declared first so that it is dropped first, because the cgroups can only be removed after it has
    /// stopped.
    pub demo: Demo,
    /// One cgroup for each node.
    pub groups: Vec<MemoryGroup>,
}

impl CappedDemo {
    /// Starts a demo in which each node's memory is capped at `limit`. If `builder` also caps the CPU, it must specify
    /// a single value that applies to every node.
    pub fn start(builder: DemoBuilder, limit: Memory) -> Self {
        let cores = builder.cpu.as_deref().filter(|shares| *shares != "off");
        let cpu: Cpu = cores.unwrap_or("4").parse().expect("it is a single share");
        // Set a CPU cap, because otherwise a node's containers are not placed in the node's cgroup.
        let demo = builder.engine("docker").cpu("0.1").start();
        let groups = demo.nodes().into_iter().map(|node| {
            let id = serde_json::from_value(node["id"].clone()).expect("nodes have ids");
            // Set the real CPU cap directly, because the demo rejects caps that add up to more cores than this computer
            // has.
            CpuGroup::of(id)
                .create(cpu)
                .expect("the demo has created the group");
            MemoryGroup::create(
                id,
                demo.pid(node["name"].as_str().expect("nodes have names")),
                limit,
            )
        });
        Self {
            groups: groups.collect(),
            demo,
        }
    }

    /// Returns the nodes' process ids.
    pub fn pids(&self) -> Vec<i32> {
        let names = self.demo.node_names();
        names.iter().map(|name| self.demo.pid(name)).collect()
    }
}

/// The control group of one node and its containers.
#[derive(Debug)]
pub struct MemoryGroup {
    pub node: NodeId,
    folder: PathBuf,
}

fn by_version<T>(v1: T, v2: T) -> T {
    if Path::new(V1).exists() { v1 } else { v2 }
}

impl MemoryGroup {
    fn create(node: NodeId, pid: i32, limit: Memory) -> Self {
        let group = CpuGroup::of(node);
        let folder = by_version(Path::new(V1).join(group.name()), group.folder());
        // With cgroup v2, only groups without children can have processes.
        fs::create_dir_all(folder.join("node")).expect("control groups are writable");
        let write = |file, value: &str| fs::write(folder.join(file), value);
        let bytes = limit.bytes().to_string();
        write(by_version("memory.limit_in_bytes", "memory.max"), &bytes).expect("the kernel limits memory");
        // The file is missing if the kernel does not account for swap.
        _ = write(
            by_version("memory.memsw.limit_in_bytes", "memory.swap.max"),
            by_version(&bytes, "0"),
        );
        write("node/cgroup.procs", &pid.to_string()).expect("the node is running");
        Self { node, folder }
    }

    /// Returns the group's peak memory use, including cached files.
    pub fn peak(&self) -> Memory {
        let file = by_version("memory.max_usage_in_bytes", "memory.peak");
        Memory::from_bytes(read_number(&self.folder.join(file), "").expect("the kernel records the peak"))
    }

    /// Returns the anonymous memory of the containers.
    pub fn used_by_containers(&self) -> Memory {
        let children = fs::read_dir(&self.folder).expect("the group exists").flatten();
        let bytes = children
            .filter(|child| child.file_name() != "node")
            .filter_map(|child| {
                read_number(
                    &child.path().join("memory.stat"),
                    by_version("total_rss ", "anon "),
                )
            });
        Memory::from_bytes(bytes.sum())
    }
}

impl Drop for MemoryGroup {
    fn drop(&mut self) {
        _ = fs::remove_dir(self.folder.join("node"));
        CpuGroup::of(self.node).remove();
    }
}

/// Returns how many processes on this computer were killed for lack of memory. The system-wide count is used because a
/// node's cgroup v1 counter would omit kills inside its containers.
pub fn oom_kills() -> u64 {
    read_number(Path::new("/proc/vmstat"), "oom_kill ").expect("the kernel counts them")
}

/// Reads the number on the line of `file` that starts with `key`.
pub fn read_number(file: &Path, key: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.lines().find_map(|line| line.strip_prefix(key)?.parse().ok())
}
