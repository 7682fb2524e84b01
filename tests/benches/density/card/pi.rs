//! Runs a host like a Pi: it has its own Docker and containerd, with data on its card and run folders in memory.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread::sleep,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tests::{demo::wait_for, hosts::Host, process_usage::ticks};
use transport::NodeKey;

use super::drive::Drive;
use crate::{
    bramble::NODE_MEMORY,
    costs::{MS_PER_TICK, container_cpu_ms},
    options,
    process::Background,
};

const CGROUPS: &str = "/sys/fs/cgroup";
const CONTAINERD_OPTIONS: &str = "appliance/files/usr/lib/bramble/containerd.toml";

pub(super) struct Pi {
    pub(super) drive: Drive,
    run: TempDir,
    /// The name of the control group that holds the containers and limits their memory together with the node's.
    group: String,
    containerd: Option<Background>,
}

impl Pi {
    /// Mounts a new card. Only hosts that are created afterwards can see it.
    pub(super) fn new() -> Self {
        Self {
            drive: Drive::mount(),
            run: tempfile::tempdir_in("/dev/shm").expect("/dev/shm is writable"),
            group: format!("bramble_bench_{}", fastrand::u64(..)),
            containerd: None,
        }
    }

    pub(super) fn install(&self, host: &mut Host) {
        fs::create_dir(host.folder().join("docker")).expect("the folder is writable");
        for (link, target) in [
            ("state", self.drive.root.join("bramble")),
            ("docker/data", self.drive.root.join("docker")),
            ("docker/exec", self.run.path().to_owned()),
        ] {
            fs::create_dir_all(&target).expect("the card is writable");
            symlink(target, host.folder().join(link)).expect("the folder is writable");
        }
        host.program = options::program();
    }

    /// Starts containerd, Docker and the node. As on a card, the node does not wait for Docker.
    pub(super) fn power_on(&mut self, host: &mut Host) {
        let socket = self.run.path().join("containerd.sock");
        let config = options::in_repository(CONTAINERD_OPTIONS);
        // Each Pi needs its own root, on the kind of storage that the image chooses.
        let is_in_memory = fs::read_to_string(&config).is_ok_and(|text| text.contains("\nroot = \"/run/"));
        let root = if is_in_memory {
            self.run.path()
        } else {
            self.drive.root.as_path()
        };
        let mut containerd = Command::new("containerd");
        for (option, path) in [
            ("--config", config),
            ("--root", root.join("containerd-root")),
            ("--state", self.run.path().join("state")),
            ("--address", socket.clone()),
        ] {
            containerd.arg(option).arg(path);
        }
        self.containerd = Some(host.inside(|| Background::start(containerd.stderr(Stdio::null()))));
        wait_for("containerd to listen", || socket.exists());
        host.start_docker(&[
            "--storage-driver=overlay2",
            &format!("--containerd={}", socket.display()),
            &format!("--cgroup-parent=/{}", self.group),
        ]);
        let docker = host.docker.as_ref().expect("started above").address();
        host.set_card(&format!(
            "engine = \"docker\"\ndocker = \"{docker}\"\njoin_key = \"otter paper violet engine\"\n"
        ));
        host.power_on();
        let memory = Path::new(CGROUPS).join("memory").join(&self.group);
        fs::create_dir_all(&memory)
            .and_then(|()| {
                fs::write(
                    memory.join("memory.limit_in_bytes"),
                    NODE_MEMORY.bytes().to_string(),
                )
            })
            .and_then(|()| fs::write(memory.join("cgroup.procs"), host.pid().to_string()))
            .expect("control groups are writable");
    }

    /// Kills everything and discards the run folders. Unlike with [`Host::cut_power`], Docker does not see its
    /// containers end, so it has to clear them away at its next start.
    pub(super) fn cut_power(&mut self, host: &mut Host) {
        host.unplug();
        (host.docker, self.containerd) = (None, None);
        self.kill_containers();
        let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
        let points = mounts
            .lines()
            .rev()
            .filter_map(|line| line.split(' ').nth(1))
            .map(Path::new);
        let folders = [self.run.path(), &self.drive.root.join("docker")].map(Path::to_owned);
        let stale = points.filter(|point| folders.iter().any(|folder| point.starts_with(folder)));
        _ = Command::new("umount").arg("--lazy").args(stale).output();
        _ = fs::remove_dir_all(&self.run);
        _ = fs::create_dir(&self.run);
        if let Ok(key) = NodeKey::load(&host.folder().join("state/identity")) {
            _ = fs::remove_dir_all(format!("/run/bramble-{}", key.id()));
        }
    }

    /// Kills the processes in this Pi's control groups, and removes the groups.
    fn kill_containers(&self) {
        let mut groups = subfolders(Path::new(CGROUPS));
        groups
            .iter_mut()
            .for_each(|hierarchy| hierarchy.push(&self.group));
        for _ in 0..100 {
            for container in groups.iter().flat_map(|group| subfolders(group)) {
                let pids = fs::read_to_string(container.join("cgroup.procs")).unwrap_or_default();
                for pid in pids.lines().filter_map(|pid| Pid::from_raw(pid.parse().ok()?)) {
                    _ = kill_process(pid, Signal::KILL);
                }
                // A frozen process cannot exit.
                _ = fs::write(container.join("freezer.state"), "THAWED");
                _ = fs::remove_dir(container);
            }
            groups.retain(|group| fs::remove_dir(group).is_err() && group.exists());
            if groups.is_empty() {
                return;
            }
            sleep(Duration::from_millis(100));
        }
    }

    /// Returns the number of containers that Docker has stored.
    pub(super) fn containers(&self) -> usize {
        subfolders(&self.drive.root.join("docker/containers")).len()
    }

    /// Returns the CPU time of the node and its containers.
    pub(super) fn cpu_ms(&self, host: &Host) -> u64 {
        ticks(host.pid()) * MS_PER_TICK + container_cpu_ms(&self.group)
    }
}

fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
        .collect()
}
