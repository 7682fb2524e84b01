//! Runs a host like a Pi: it has its own Docker and containerd, with data on its card and run folders in memory.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread::sleep,
    time::Duration,
};

use api::Memory;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use transport::NodeKey;

use super::{Drive, Host};
use crate::{
    demo::wait_for,
    process::{Background, output},
};

const CGROUPS: &str = "/sys/fs/cgroup";
const CONTAINERD_OPTIONS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../image-builder/appliance/files/usr/lib/bramble/containerd.toml"
);

/// Whether Docker keeps images in containerd's store, as it may with the Debian package. That needs `scripts/newer-docker`.
fn uses_containerd_store() -> bool {
    std::env::var_os("BRAMBLE_CUT_STORE").is_some_and(|store| store == "containerd")
}

/// The card and daemons of one host.
#[derive(Debug)]
pub struct Pi {
    /// The card.
    pub drive: Drive,
    /// A limit on the memory of the containers and the node together. It needs cgroup v1.
    pub memory: Option<Memory>,
    /// Whether a cut keeps the names of unsynced files, as it does if another file has just been synced. They are then empty.
    /// Otherwise they are missing.
    pub keeps_names: bool,
    /// Further options for Docker's next start.
    pub docker_options: Vec<String>,
    system: System,
}

/// The parts of a Pi that do not survive a power cut.
#[derive(Debug)]
struct System {
    run: TempDir,
    group: String,
    containerd: Option<Background>,
}

impl Pi {
    /// Mounts a new card. Only hosts that are created afterwards can see it.
    pub fn with_new_card() -> Self {
        Self {
            drive: Drive::mount(),
            memory: None,
            keeps_names: true,
            docker_options: Vec::new(),
            system: System {
                run: tempfile::tempdir_in("/dev/shm").expect("/dev/shm is writable"),
                group: format!("bramble_pi_{}", fastrand::u64(..)),
                containerd: None,
            },
        }
    }

    /// Makes `host` keep its data on the card.
    pub fn install(&self, host: &mut Host) {
        fs::create_dir(host.folder().join("docker")).expect("the folder is writable");
        for (link, target) in [
            ("state", self.drive.root.join("bramble")),
            ("docker/data", self.drive.root.join("docker")),
            ("docker/exec", self.system.run.path().to_owned()),
        ] {
            fs::create_dir_all(&target).expect("the card is writable");
            symlink(target, host.folder().join(link)).expect("the folder is writable");
        }
        self.drive.flush();
    }

    /// Starts containerd, Docker and the node. As on a card, the node does not wait for Docker.
    pub fn power_on(&mut self, host: &mut Host) {
        let socket = self.system.run.path().join("containerd.sock");
        let config = PathBuf::from(CONTAINERD_OPTIONS);
        // Each Pi needs its own root, on the kind of storage that the image chooses.
        let is_in_memory = !uses_containerd_store()
            && fs::read_to_string(&config).is_ok_and(|text| text.contains("\nroot = \"/run/"));
        let root = if is_in_memory {
            self.system.run.path()
        } else {
            self.drive.root.as_path()
        };
        let mut containerd = Command::new("containerd");
        for (option, path) in [
            ("--config", config),
            ("--root", root.join("containerd-root")),
            ("--state", self.system.run.path().join("state")),
            ("--address", socket.clone()),
        ] {
            containerd.arg(option).arg(path);
        }
        self.system.containerd = Some(host.inside(|| Background::start(containerd.stderr(Stdio::null()))));
        wait_for("containerd to listen", || socket.exists());
        let options = [
            "--storage-driver=overlay2",
            &format!("--containerd={}", socket.display()),
            &format!("--cgroup-parent=/{}", self.system.group),
        ];
        let options = options.into_iter().skip(usize::from(uses_containerd_store()));
        host.start_docker(&Vec::from_iter(
            options.chain(self.docker_options.iter().map(String::as_str)),
        ));
        host.environment
            .push(("CONTAINERD_ADDRESS", socket.display().to_string()));
        let docker = host.docker.as_ref().expect("started above").address();
        host.set_card(&format!(
            "engine = \"docker\"\ndocker = \"{docker}\"\njoin_key = \"otter paper violet engine\"\n"
        ));
        host.power_on();
        let Some(limit) = self.memory else { return };
        let memory = Path::new(CGROUPS).join("memory").join(&self.system.group);
        fs::create_dir_all(&memory)
            .and_then(|()| fs::write(memory.join("memory.limit_in_bytes"), limit.bytes().to_string()))
            .and_then(|()| fs::write(memory.join("cgroup.procs"), host.pid().to_string()))
            .expect("control groups are writable");
    }

    /// Pulls the plug, so that all unsynced writes are lost.
    pub fn cut_power(&mut self, host: &mut Host) {
        host.pause(true);
        host.machine.stop_all();
        if self.keeps_names {
            self.drive.commit_journal();
        }
        let root = self.drive.root.clone();
        self.drive.cut_power(|| self.system.kill(host, &root));
        // The host has its own mounts, which still include the old card.
        let device = output(Command::new("findmnt").args(["-no", "SOURCE"]).arg(&root));
        host.run(&format!(
            "umount --lazy {0} && mount {device} {0}",
            root.display()
        ));
    }

    /// Kills everything and discards the run folders, but loses no writes. Unlike with [`Host::cut_power`], Docker does
    /// not see its containers end, so it has to clear them away at its next start.
    pub fn kill(&mut self, host: &mut Host) {
        self.system.kill(host, &self.drive.root);
    }

    /// Empties the files with this `name` in all of Docker's layers, as a power cut can. Returns their number.
    pub fn empty_in_images(&self, name: &str) -> usize {
        let layers = self.drive.root.join(if uses_containerd_store() {
            "containerd-root/io.containerd.snapshotter.v1.overlayfs"
        } else {
            "docker/overlay2"
        });
        let mut find = Command::new("find");
        find.arg(layers)
            .args(["-name", "merged", "-prune", "-o", "-type", "f", "-name", name]);
        let emptied = output(find.args(["-print", "-exec", "truncate", "--size=0", "{}", "+"]));
        emptied.lines().count()
    }

    /// Returns the name of the control group that holds the containers.
    pub fn group(&self) -> &str {
        &self.system.group
    }

    /// Returns the number of containers that Docker has stored.
    pub fn containers(&self) -> usize {
        subfolders(&self.drive.root.join("docker/containers")).len()
    }
}

impl System {
    fn kill(&mut self, host: &mut Host, card: &Path) {
        host.unplug();
        (host.docker, self.containerd) = (None, None);
        self.kill_containers();
        let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
        let points = mounts
            .lines()
            .rev()
            .filter_map(|line| line.split(' ').nth(1))
            .map(Path::new);
        let folders = [
            self.run.path(),
            &card.join("docker"),
            &card.join("containerd-root"),
        ]
        .map(Path::to_owned);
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
}

fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
        .collect()
}
