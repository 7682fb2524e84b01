//! Measures the costs of calls other than time: containers created and bytes written to disk.

use std::{
    fs,
    process::{Child, Command},
};

use tempfile::NamedTempFile;
use tests::process_usage::written;

use crate::bramble::Bramble;

/// A snapshot of the total containers created and bytes written.
pub(crate) struct Costs {
    containers: usize,
    pub(crate) node_bytes: u64,
    pub(crate) docker_bytes: u64,
}

impl Costs {
    /// Formats the increase in each total since `before`, as an average per call.
    pub(crate) fn per_call(&self, before: &Self, calls: usize) -> String {
        let kib = |after: u64, before| after.saturating_sub(before) as f64 / 1024.0 / calls as f64;
        format!(
            "{:.2} new containers; {:.1} KiB written by nodes, {:.1} KiB by Docker",
            (self.containers - before.containers) as f64 / calls as f64,
            kib(self.node_bytes, before.node_bytes),
            kib(self.docker_bytes, before.docker_bytes),
        )
    }
}

pub(crate) struct Meter<'a> {
    bramble: &'a Bramble,
    /// A `docker events` process that records events as they happen. Docker keeps too short a history for them to be
    /// counted afterwards.
    follower: Child,
    events: NamedTempFile,
}

impl<'a> Meter<'a> {
    pub(crate) fn start(bramble: &'a Bramble) -> Self {
        let events = NamedTempFile::new().expect("a file can be created");
        let follower = Command::new("docker")
            .args([
                "events",
                "--filter=type=container",
                "--filter=event=create",
                "--format={{.Time}}",
            ])
            .stdout(events.reopen().expect("the file exists"))
            .spawn()
            .expect("docker is installed");
        Self {
            bramble,
            follower,
            events,
        }
    }

    pub(crate) fn read(&self) -> Costs {
        Costs {
            containers: fs::read_to_string(&self.events)
                .expect("the file exists")
                .lines()
                .count(),
            node_bytes: self.bramble.pids().into_iter().map(written).sum(),
            docker_bytes: docker_daemons().map(written).sum(),
        }
    }
}

impl Drop for Meter<'_> {
    fn drop(&mut self) {
        _ = self.follower.kill();
        _ = self.follower.wait();
    }
}

fn docker_daemons() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    entries.filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let name = fs::read_to_string(entry.path().join("comm")).ok()?;
        matches!(name.trim(), "dockerd" | "containerd").then_some(pid)
    })
}
