//! Changes the memory and CPU limits of a running sandbox.
//!
//! `docker update` starts a process and syncs to the card, so the limits go straight to the control group if possible.
//! That excludes a systemd scope, because systemd restores the limits that it knows whenever it reloads. crun puts each
//! container in a group below its scope, which systemd leaves alone.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use api::{FunctionSpec, Memory, functions::sandboxes::VACANT_MEMORY_LIMIT, message};
use bollard::models::ContainerUpdateBody;
use tokio::task::spawn_blocking;
use tracing::debug;

use super::Sandbox;
use crate::engine::{
    EngineError,
    docker::{Connection, DockerEngine, cgroups::Cgroups, create::Capabilities},
};

/// The file in a sandbox's folder that records its current limits.
const RECORD: &str = "limits";

/// The kernel's default period for CPU quotas.
const CPU_PERIOD_US: i64 = 100_000;

/// The CPU quota that means no limit to Docker and to cgroup v1.
const UNLIMITED: i64 = -1;

/// A sandbox's limits. Each is `None` if the kernel cannot enforce it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limits {
    memory: Option<Memory>,
    cpu_quota_us: Option<i64>,
}

impl DockerEngine {
    /// Gives a vacant sandbox the limits of `spec`, or the default limits. The parent interpreter's memory is added.
    ///
    /// # Errors
    /// The limits are then unknown, so the sandbox must be removed.
    pub(super) async fn set_limits(
        &self,
        connection: &Connection,
        sandbox: &Sandbox,
        spec: Option<&FunctionSpec>,
    ) -> Result<(), EngineError> {
        let limits = Limits::new(spec, sandbox.parent.memory, &connection.capabilities);
        let record = self.sandboxes.home.join(&sandbox.key).join(RECORD);
        let description = format!("{limits:?}");
        if fs::read_to_string(&record).is_ok_and(|current| current == description) {
            return Ok(());
        }
        _ = fs::remove_file(&record);
        let (cgroups, id) = (self.cgroups.clone(), sandbox.container.clone());
        // Lowering the memory limit blocks while the kernel drops cached pages.
        let written = spawn_blocking(move || limits.write(&cgroups, &id)).await;
        if let Err(error) = written.map_err(io::Error::other).flatten() {
            debug!(%error, "changing a sandbox's limits through Docker");
            let updated = connection
                .docker
                .update_container(&sandbox.container, limits.request());
            Box::pin(updated).await.map_err(|error| {
                self.convert_error(
                    message!("engine.set-limits", "failed to set the container's limits"),
                    error,
                )
            })?;
        }
        _ = fs::write(record, description);
        Ok(())
    }
}

impl Limits {
    fn new(spec: Option<&FunctionSpec>, parent: Memory, capabilities: &Capabilities) -> Self {
        let own = spec.map_or(Some(VACANT_MEMORY_LIMIT), FunctionSpec::memory_limit);
        let cpu = capabilities.cpu_limit(spec.and_then(FunctionSpec::cpu_limit));
        let quota = cpu.map_or(UNLIMITED, |cpu| i64::from(cpu.millis()) * CPU_PERIOD_US / 1000);
        Self {
            memory: capabilities
                .memory
                .map(|cap| own.unwrap_or(cap).saturating_add(parent).min(cap)),
            cpu_quota_us: capabilities.cpu_quota.then_some(quota),
        }
    }

    /// Returns the request for Docker. It uses a quota, because `NanoCpus` cannot be removed again.
    fn request(self) -> ContainerUpdateBody {
        let memory = self
            .memory
            .map(|memory| i64::try_from(memory.bytes()).unwrap_or(i64::MAX));
        ContainerUpdateBody {
            memory,
            memory_swap: memory,
            cpu_period: self.cpu_quota_us.and(Some(CPU_PERIOD_US)),
            cpu_quota: self.cpu_quota_us,
            ..ContainerUpdateBody::default()
        }
    }

    /// Writes the limits to the control group of the container `id`.
    fn write(self, cgroups: &Cgroups, id: &str) -> io::Result<()> {
        let find = |tree, file| find_file(cgroups, id, tree, file);
        if let Some(bytes) = self.memory.map(Memory::bytes) {
            match find("", "memory.max") {
                // Swap has a limit of its own here, which stays at zero.
                Ok(file) => set(&file, bytes)?,
                Err(_) => set_v1_memory(&find("memory", "memory.limit_in_bytes")?, bytes)?,
            }
        }
        match (self.cpu_quota_us, find("", "cpu.max")) {
            (None, _) => Ok(()),
            (Some(UNLIMITED), Ok(file)) => set(&file, "max"),
            (Some(quota), Ok(file)) => set(&file, quota),
            (Some(quota), Err(_)) => set(&find("cpu", "cpu.cfs_quota_us")?, quota),
        }
    }
}

/// Finds `file` in a group of the container `id` that systemd does not manage. `tree` is empty for cgroup v2.
fn find_file(cgroups: &Cgroups, id: &str, tree: &str, file: &str) -> io::Result<PathBuf> {
    let mut paths = cgroups.names(id).map(|group| {
        let subgroup = if group.ends_with(".scope") {
            "container"
        } else {
            ""
        };
        cgroups.root.join(tree).join(group).join(subgroup).join(file)
    });
    Ok(paths.find(|path| path.exists()).ok_or(io::ErrorKind::NotFound)?)
}

fn set_v1_memory(memory: &Path, bytes: u64) -> io::Result<()> {
    let with_swap = memory.with_file_name("memory.memsw.limit_in_bytes");
    // The limit that includes swap must never be the lower one. The kernel refuses this if the limit is being lowered.
    let is_swap_done = !with_swap.exists() || set(&with_swap, bytes).is_ok();
    set(memory, bytes)?;
    if is_swap_done {
        Ok(())
    } else {
        set(&with_swap, bytes)
    }
}

fn set(file: &Path, value: impl ToString) -> io::Result<()> {
    fs::write(file, value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pi() -> Capabilities {
        Capabilities {
            cpu_quota: true,
            cores: 4,
            memory: Some(Memory::from_mib(724)),
            ..Capabilities::default()
        }
    }

    /// Returns the limits of a function beside a parent interpreter of 16 MiB.
    fn limits(memory: &str, cpu: &str, capabilities: &Capabilities) -> Limits {
        let function =
            serde_json::json!({"service": "a", "image": "a", "limits": {"memory": memory, "cpu": cpu}});
        let spec = FunctionSpec::check(&serde_json::from_value(function).unwrap(), "").unwrap();
        Limits::new(Some(&spec), Memory::from_mib(16), capabilities)
    }

    /// Returns the contents of the kernel's `files` after writing `limits`, or `None` if Docker has to do it.
    fn written<const N: usize>(limits: Limits, files: [&str; N]) -> Option<[String; N]> {
        let root = tempfile::tempdir().unwrap();
        let files = files.map(|file| root.path().join(file));
        for file in &files {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "old").unwrap();
        }
        limits.write(&Cgroups::new(root.path()), "c0ffee").ok()?;
        Some(files.map(|file| fs::read_to_string(file).unwrap()))
    }

    #[test]
    fn limits_include_the_parent_and_fit_the_node() {
        let sent = |limits: Limits| {
            let request = limits.request();
            assert_eq!(request.memory, request.memory_swap);
            (request.memory.map(|bytes| bytes >> 20), request.cpu_quota)
        };
        assert_eq!(sent(limits("48Mi", "250m", &pi())), (Some(64), Some(25_000)));
        assert_eq!(sent(limits("4Gi", "64", &pi())), (Some(724), Some(400_000)));
        assert_eq!(
            sent(Limits::new(None, Memory::ZERO, &pi())),
            (Some(128), Some(-1))
        );
    }

    #[test]
    fn limits_are_written_with_cgroup_v1_and_v2() {
        let (small, vacant) = (
            limits("48Mi", "250m", &pi()),
            Limits::new(None, Memory::ZERO, &pi()),
        );
        let v1 = [
            "memory/docker/c0ffee/memory.limit_in_bytes",
            "memory/docker/c0ffee/memory.memsw.limit_in_bytes",
            "cpu/docker/c0ffee/cpu.cfs_quota_us",
        ];
        assert_eq!(written(small, v1).unwrap(), ["67108864", "67108864", "25000"]);
        assert_eq!(written(vacant, [v1[0], v1[2]]).unwrap(), ["134217728", "-1"]);
        let v2 = ["docker/c0ffee/memory.max", "docker/c0ffee/cpu.max"];
        assert_eq!(written(small, v2).unwrap(), ["67108864", "25000"]);
        assert_eq!(written(vacant, v2).unwrap(), ["134217728", "max"]);
    }

    #[test]
    fn limits_are_never_written_where_systemd_would_reset_them() {
        let small = limits("48Mi", "250m", &pi());
        let crun = [
            "system.slice/docker-c0ffee.scope/memory.max",
            "system.slice/docker-c0ffee.scope/cpu.max",
            "system.slice/docker-c0ffee.scope/container/memory.max",
            "system.slice/docker-c0ffee.scope/container/cpu.max",
        ];
        assert_eq!(written(small, crun).unwrap(), ["old", "old", "67108864", "25000"]);
        assert_eq!(written(small, [crun[0], crun[1]]), None);
    }

    #[test]
    fn a_limit_is_skipped_only_if_the_kernel_lacks_it() {
        let files = ["docker/c0ffee/cpu.max"];
        let without_memory = Capabilities { memory: None, ..pi() };
        assert_eq!(
            written(limits("48Mi", "1", &without_memory), files).unwrap(),
            ["100000"]
        );
        assert_eq!(written(limits("48Mi", "1", &pi()), files), None);
    }
}
