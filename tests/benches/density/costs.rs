//! Measures the costs of calls other than latency: containers, CPU time and bytes written to disk.

use std::{fs, path::Path, process::Command};

use agent::engine::cpu_group::CpuGroup;
use tempfile::NamedTempFile;
use tests::{
    capped::{CappedDemo, read_number},
    process::Background,
    process_usage::ticks,
};

use crate::table;

pub(crate) const MS_PER_TICK: u64 = 10;

/// A snapshot of running totals.
pub(crate) struct Costs {
    pub(crate) created: u64,
    pub(crate) removed: u64,
    pub(crate) node_bytes: u64,
    pub(crate) docker_bytes: u64,
    pub(crate) node_cpu_ms: u64,
    /// Covers dockerd and containerd. Shims and runc count only towards the computer's total.
    pub(crate) docker_cpu_ms: u64,
    pub(crate) container_cpu_ms: u64,
    own_cpu_ms: u64,
    computer_cpu_ms: u64,
}

impl Costs {
    /// Prints the increase in each total since `before`.
    pub(crate) fn print_since(&self, before: &Self, calls: usize) {
        let per_call =
            |total: fn(&Self) -> u64| total(self).saturating_sub(total(before)) as f64 / calls as f64;
        table::detail(
            "  Containers",
            format!(
                "{} created, {} removed",
                self.created - before.created,
                self.removed - before.removed
            ),
        );
        table::detail(
            "  CPU per call, ms",
            format!(
                "nodes {:.1}, Docker's daemons {:.1}, containers {:.1}, benchmark {:.1}; whole computer {:.1}",
                per_call(|costs| costs.node_cpu_ms),
                per_call(|costs| costs.docker_cpu_ms),
                per_call(|costs| costs.container_cpu_ms),
                per_call(|costs| costs.own_cpu_ms),
                per_call(|costs| costs.computer_cpu_ms),
            ),
        );
        table::detail(
            "  Written per call, KiB",
            format!(
                "nodes {:.1}, Docker's daemons {:.1}",
                per_call(|costs| costs.node_bytes) / 1024.0,
                per_call(|costs| costs.docker_bytes) / 1024.0,
            ),
        );
    }
}

pub(crate) struct Meter {
    nodes: Vec<i32>,
    daemons: Vec<i32>,
    groups: Vec<CpuGroup>,
    /// A `docker events` process that records events as they happen. Docker keeps too short a history for them to be
    /// counted afterwards.
    _follower: Background,
    events: NamedTempFile,
}

impl Meter {
    pub(crate) fn start(capped: &CappedDemo) -> Self {
        let events = NamedTempFile::new().expect("a file can be created");
        let follower = Background::start(
            Command::new("docker")
                .args(["events", "--filter=type=container", "--format={{.Action}}"])
                .args(["--filter=event=create", "--filter=event=destroy"])
                .stdout(events.reopen().expect("the file exists")),
        );
        Self {
            nodes: capped.pids(),
            daemons: docker_daemons().collect(),
            groups: capped
                .groups
                .iter()
                .map(|group| CpuGroup::of(group.node))
                .collect(),
            _follower: follower,
            events,
        }
    }

    pub(crate) fn read(&self) -> Costs {
        let events = fs::read_to_string(&self.events).expect("the file exists");
        let cpu_ms = |pids: &[i32]| pids.iter().map(|pid| ticks(*pid) * MS_PER_TICK).sum::<u64>();
        // A node that has crashed must not end the measurement.
        let written = |pid: &i32| read_number(Path::new(&format!("/proc/{pid}/io")), "write_bytes: ");
        Costs {
            created: events.matches("create").count() as u64,
            removed: events.matches("destroy").count() as u64,
            node_bytes: self.nodes.iter().filter_map(written).sum(),
            docker_bytes: self.daemons.iter().filter_map(written).sum(),
            node_cpu_ms: cpu_ms(&self.nodes),
            docker_cpu_ms: cpu_ms(&self.daemons),
            container_cpu_ms: self
                .groups
                .iter()
                .map(|group| container_cpu_ms(group.name()))
                .sum(),
            own_cpu_ms: cpu_ms(&[std::process::id().cast_signed()]),
            computer_cpu_ms: computer_cpu_ms(),
        }
    }
}

/// Returns the CPU time of all containers that have run in a node's control group.
pub(crate) fn container_cpu_ms(group: &str) -> u64 {
    let read = |file: String, key| read_number(&Path::new("/sys/fs/cgroup").join(file), key);
    if let Some(nanoseconds) = read(format!("cpuacct/{group}/cpuacct.usage"), "") {
        return nanoseconds / 1_000_000;
    }
    let [all, node] =
        [".", "node"].map(|child| read(format!("{group}/{child}/cpu.stat"), "usage_usec ").unwrap_or(0));
    all.saturating_sub(node) / 1000
}

fn computer_cpu_ms() -> u64 {
    let stat = fs::read_to_string("/proc/stat").expect("/proc is mounted");
    let fields: Vec<u64> = stat
        .split_whitespace()
        .skip(1)
        .map_while(|field| field.parse().ok())
        .collect();
    // The fourth and fifth fields are idle time.
    fields[..3].iter().chain(&fields[5..7]).sum::<u64>() * MS_PER_TICK
}

fn docker_daemons() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    entries.filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let name = fs::read_to_string(entry.path().join("comm")).ok()?;
        matches!(name.trim(), "dockerd" | "containerd").then_some(pid)
    })
}
