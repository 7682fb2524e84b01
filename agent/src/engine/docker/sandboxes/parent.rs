//! Manages a sandbox's parent interpreter, a clean Python process from which the watchdog forks interpreters.
//!
//! The agent lists modules in a file, and writes a byte to the pipe [`folder::VACANT`]. The watchdog takes that byte
//! once it has finished. Everything that the agent knows about the result comes from the kernel.

use std::{
    fs,
    io::{self, Write},
    path::Path,
    time::Duration,
};

use api::{
    Memory,
    functions::{imports::Imports, source::Runtime},
    leader::sync::DesiredReplica,
};
use rustix::io::ioctl_fionread;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tracing::info;

use super::{Sandbox, folder};
use crate::{
    engine::{
        docker::{DockerEngine, usage},
        publish_file,
    },
    folders::FunctionVersion,
};

/// The file that tells the watchdog which modules to import. If it is empty, the watchdog ends the parent.
const REQUEST: &str = "control/imports";

/// The file that stores a [`Parent`]. The sandbox cannot see it.
const RECORD: &str = "parent";

/// Slightly longer than the watchdog waits for the imports.
const TIMEOUT: Duration = Duration::from_secs(70);

/// Covers the kernel's records of the parent, and the partly used pages that a fork copies.
const MARGIN_KIB: u64 = 1024;

/// A sandbox's parent interpreter. The default value means that there is none.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Parent {
    pub(super) imports: Imports,
    /// The memory that it takes from the sandbox's limit.
    pub(super) memory: Memory,
    /// Its process id on the node. `None` if Python could not provide a parent.
    pid: Option<u32>,
    /// Whether a change was interrupted, so that the other fields may be wrong.
    is_changing: bool,
}

impl Parent {
    /// Returns the parent that is recorded in a sandbox's folder.
    pub(super) fn read(folder: &Path) -> Self {
        serde_json::from_slice(&fs::read(folder.join(RECORD)).unwrap_or_default()).unwrap_or_default()
    }
}

impl DockerEngine {
    /// Makes the parent of a vacant sandbox have `imports`, or ends it if there are none. If Python cannot provide a
    /// parent, the imports are recorded anyway, so that they are not tried again.
    ///
    /// # Errors
    /// If the sandbox must be removed.
    pub(super) async fn prepare_parent(&self, sandbox: &mut Sandbox, imports: Imports) -> io::Result<()> {
        let old = sandbox.parent.clone();
        if old.imports == imports && !old.is_changing {
            return Ok(());
        }
        let mut new = Parent {
            imports,
            ..Parent::default()
        };
        // A parent that the agent cannot see could be neither measured nor told from a survivor.
        if self
            .sandbox_processes(sandbox)
            .into_iter()
            .any(|pid| process_status(pid).is_some())
        {
            self.record_parent(
                sandbox,
                Parent {
                    is_changing: true,
                    ..old
                },
            )?;
            if old.is_changing || !imports.includes(old.imports) {
                self.request_imports(sandbox, Imports::NONE).await?;
            }
            if !imports.is_empty() {
                self.request_imports(sandbox, imports).await?;
                let mut processes = self.sandbox_processes(sandbox).into_iter();
                match processes.find_map(|pid| Some((pid, parent_memory(&process_status(pid)?)?))) {
                    Some((pid, memory)) => (new.pid, new.memory) = (Some(pid), memory),
                    None => {
                        info!(?imports, "a sandbox cannot import these modules in advance");
                        self.request_imports(sandbox, Imports::NONE).await?;
                    }
                }
            }
        }
        self.record_parent(sandbox, new)
    }

    /// Whether only the watchdog and the recorded parent are left in a sandbox. Forgets the parent if it has exited.
    ///
    /// # Errors
    /// If the watchdog has exited.
    pub(super) fn has_no_survivors(&self, sandbox: &mut Sandbox) -> io::Result<bool> {
        // The count is atomic, unlike the list. A parent that is listed afterwards was one of the tasks counted.
        match (self.count_tasks(sandbox)?, sandbox.parent.pid) {
            (1, None) => Ok(true),
            (1, Some(_)) => self.record_parent(sandbox, Parent::default()).map(|()| true),
            (2, Some(pid)) => Ok(self.sandbox_processes(sandbox).contains(&pid)),
            _ => Ok(false),
        }
    }

    /// Returns the modules that a parent could import for a replica.
    pub(super) fn imports_of(&self, desired: &DesiredReplica) -> Imports {
        let spec = &desired.spec;
        if Runtime::from_image(&spec.image) != Some(Runtime::Python) || spec.process.is_some() {
            return Imports::NONE;
        }
        let home = FunctionVersion::of(desired).folder(&self.config.sources_dir);
        let current = fs::read_to_string(home.join("current")).unwrap_or_default();
        // The file names the folder of the saved code, and perhaps that of its fallback.
        let folders = current.lines().filter_map(|line| line.rsplit(' ').next());
        folders.fold(Imports::NONE, |found, name| found.union(scan(&home.join(name))))
    }

    fn record_parent(&self, sandbox: &mut Sandbox, parent: Parent) -> io::Result<()> {
        sandbox.parent = parent;
        let file = self.sandboxes.home.join(&sandbox.key).join(RECORD);
        publish_file(&file, &serde_json::to_vec(&sandbox.parent)?)
    }

    async fn request_imports(&self, sandbox: &Sandbox, imports: Imports) -> io::Result<()> {
        let (folder, started) = (self.sandboxes.home.join(&sandbox.key), Instant::now());
        let names: Vec<_> = imports.names().collect();
        publish_file(&folder.join(REQUEST), names.join(" ").as_bytes())?;
        let mut pipe = loop {
            match folder::open_pipe(&folder, folder::VACANT) {
                Ok(pipe) => break pipe,
                Err(_) => self.give_watchdog_time(sandbox, started).await?,
            }
        };
        pipe.write_all(b"\n")?;
        while ioctl_fionread(&pipe)? > 0 {
            self.give_watchdog_time(sandbox, started).await?;
        }
        Ok(())
    }

    async fn give_watchdog_time(&self, sandbox: &Sandbox, started: Instant) -> io::Result<()> {
        if started.elapsed() > TIMEOUT {
            return Err(io::ErrorKind::TimedOut.into());
        }
        sleep((started.elapsed() / 16).max(Duration::from_millis(2))).await;
        self.count_tasks(sandbox).map(drop)
    }

    fn count_tasks(&self, sandbox: &Sandbox) -> io::Result<u64> {
        usage::tasks(&self.cgroups, &sandbox.container)
            .filter(|tasks| *tasks > 0)
            .ok_or_else(|| io::Error::other("its watchdog has exited"))
    }

    /// Lists the processes in a sandbox's control group, if its tasks can be counted.
    fn sandbox_processes(&self, sandbox: &Sandbox) -> Vec<u32> {
        let root = &self.cgroups.root;
        self.cgroups
            .names(&sandbox.container)
            .flat_map(|name| [root.join(&name), root.join("pids").join(&name)])
            .find(|group| group.join("pids.current").exists())
            .map_or_else(Vec::new, |group| members(&group))
    }
}

/// Lists the processes in a control group. With systemd, crun puts them in the subgroup `container`.
fn members(group: &Path) -> Vec<u32> {
    let files = ["cgroup.procs", "container/cgroup.procs"].map(|file| group.join(file));
    let text: String = files.iter().flat_map(fs::read_to_string).collect();
    text.lines().flat_map(str::parse).collect()
}

fn process_status(pid: u32) -> Option<String> {
    fs::read_to_string(format!("/proc/{pid}/status")).ok()
}

/// Returns the memory that the kernel cannot reclaim from the process with this `status`, or `None` for the watchdog.
fn parent_memory(status: &str) -> Option<Memory> {
    let last_number = |field: &str| -> Option<u64> {
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        line.split_whitespace().rev().find_map(|word| word.parse().ok())
    };
    // A fork has a copy of the page tables.
    let kib = last_number("RssAnon:")? + 2 * last_number("VmPTE:")? + MARGIN_KIB;
    (last_number("NSpid:")? != 1).then_some(Memory::from_bytes(kib << 10))
}

/// Returns the imports of all Python files below `path`.
fn scan(path: &Path) -> Imports {
    if path.extension().is_some_and(|extension| extension == "py") {
        return Imports::scan(&fs::read_to_string(path).unwrap_or_default());
    }
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.fold(Imports::NONE, |found, entry| found.union(scan(&entry.path())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parent_is_charged_for_its_own_pages_but_not_for_files() {
        let status = |pid: u32| {
            format!("NSpid:\t4711\t{pid}\nRssAnon:\t 6144 kB\nRssFile:\t 9000 kB\nVmPTE:\t 512 kB\n")
        };
        assert_eq!(parent_memory(&status(7)), Some(Memory::from_mib(8)));
        assert_eq!(parent_memory(&status(1)), None);
    }

    #[test]
    fn processes_are_found_in_the_subgroup_that_crun_creates() {
        let group = tempfile::tempdir().unwrap();
        fs::create_dir(group.path().join("container")).unwrap();
        fs::write(group.path().join("container/cgroup.procs"), "40\n41\n").unwrap();
        assert_eq!(members(group.path()), [40, 41]);
    }
}
