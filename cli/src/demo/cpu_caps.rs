//! Caps the CPU time of each virtual Pi's replicas. Otherwise one Pi could use the whole computer, and adding more Pis
//! would not speed up a job.

use std::{fs, process::Command, thread, time::Duration};

use agent::engine::{
    cpu_group::{CpuGroup, PERIOD_MS},
    docker,
};
use anyhow::{Context, Result, ensure};
use api::{Cpu, nodes::facts::EngineKind};
use bollard::models::SystemInfoCgroupDriverEnum;

use super::{cpu_shares::CpuShares, supervisor::VirtualPi};

/// The nodes' control groups, which are removed when this is dropped.
#[derive(Debug)]
pub(super) struct CpuCaps {
    /// Each node's share of the CPU.
    pub(super) shares: Vec<Cpu>,
    groups: Vec<CpuGroup>,
    /// Whether systemd manages the control groups. If so, systemd would overwrite a CPU cap written directly to a
    /// group.
    uses_systemd: bool,
}

impl CpuCaps {
    /// Caps the CPU time of every node. On failure, no node is capped. `socket` is Docker's address.
    pub(super) async fn apply(
        wanted: &CpuShares,
        nodes: &[VirtualPi],
        engine: EngineKind,
        socket: Option<&str>,
    ) -> Result<Self> {
        // Create the guard first, so that even an early error removes the control groups left by a demo that was
        // killed.
        let mut caps = Self {
            shares: Vec::new(),
            groups: nodes.iter().map(|node| CpuGroup::of(node.id)).collect(),
            uses_systemd: false,
        };
        let cores = thread::available_parallelism().map_or(1, usize::from);
        caps.shares = wanted.divide(cores.try_into()?, nodes.len())?;
        ensure!(
            rustix::process::geteuid().is_root(),
            "the demo is not running as root"
        );
        caps.uses_systemd = engine == EngineKind::Docker && docker_uses_systemd(socket).await?;
        for (group, share) in caps.groups.iter().zip(&caps.shares) {
            if caps.uses_systemd {
                let quota = format!("CPUQuota={}%", share.millis() / 10);
                let period = format!("CPUQuotaPeriodSec={PERIOD_MS}ms");
                systemctl(&["set-property", "--runtime", group.name(), &quota, &period])?;
                systemctl(&["start", group.name()])?;
            } else {
                group.create(*share).context("failed to create a control group")?;
            }
            ensure!(group.cap().is_some(), "this kernel does not limit CPU time");
        }
        Ok(caps)
    }
}

impl Drop for CpuCaps {
    fn drop(&mut self) {
        for group in self.groups.iter().filter(|_| self.uses_systemd) {
            // Errors are ignored, because any leftover group disappears at the next boot.
            _ = systemctl(&["stop", group.name()]);
            _ = systemctl(&["revert", group.name()]);
        }
        // Retry the removal, because a node's child processes stay in its control group for a moment after the node
        // exits.
        for _ in 0..100 {
            self.groups.retain(|group| !group.remove());
            if self.groups.is_empty() {
                break;
            }
            thread::sleep(Duration::from_millis(50));
        }
    }
}

/// Whether Docker manages control groups through systemd. Fails if Docker's containers cannot join this computer's
/// control groups.
async fn docker_uses_systemd(socket: Option<&str>) -> Result<bool> {
    let info = docker::connect(socket).await?.info().await?;
    let host = fs::read_to_string("/proc/sys/kernel/hostname")?;
    let is_rootless = info
        .security_options
        .iter()
        .flatten()
        .any(|option| option == "name=rootless");
    ensure!(
        info.name.as_deref() == Some(host.trim()) && !is_rootless,
        "Docker is rootless or runs on another machine; try --engine process"
    );
    Ok(info.cgroup_driver == Some(SystemInfoCgroupDriverEnum::SYSTEMD))
}

fn systemctl(arguments: &[&str]) -> Result<()> {
    let output = Command::new("systemctl")
        .args(arguments)
        .output()
        .context("failed to run systemctl")?;
    ensure!(
        output.status.success(),
        "systemctl failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
