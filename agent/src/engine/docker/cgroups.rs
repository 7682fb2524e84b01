//! Finds the control groups of containers.
//!
//! Docker's API does not reveal the daemon's `cgroup-parent` setting, so the kernel is asked about any container that
//! is not in a known place.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use bollard::{
    Docker,
    models::{ContainerSummary, ContainerSummaryStateEnum as Shown},
    query_parameters::InspectContainerOptions,
};
use parking_lot::Mutex;

use super::usage::has_group;

/// The location of the containers' control groups. Clones share their discoveries.
#[derive(Clone, Debug)]
pub(super) struct Cgroups {
    /// The root of the hierarchy.
    pub(super) root: PathBuf,
    /// The file with the whole machine's counters of memory events.
    pub(super) vmstat: PathBuf,
    /// The group that the node's containers share, if they have one.
    pub(super) parent: Option<String>,
    /// The other places in which groups were found, as the text before and after a container's id.
    pub(super) places: Arc<Mutex<BTreeSet<(String, String)>>>,
    /// The running containers that have been looked for.
    pub(super) checked: Arc<Mutex<BTreeSet<String>>>,
}

impl Cgroups {
    /// Returns Docker's default location below `root`.
    pub(super) fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            vmstat: "/proc/vmstat".into(),
            parent: None,
            places: Arc::default(),
            checked: Arc::default(),
        }
    }

    /// Returns the possible names of the container's control group, with and without systemd. `id` may be a run id with
    /// a tag.
    pub(super) fn names(&self, id: &str) -> impl Iterator<Item = String> {
        let id = id.split(' ').next().unwrap_or(id);
        let found: Vec<_> = self
            .places
            .lock()
            .iter()
            .map(|(before, after)| format!("{before}{id}{after}"))
            .collect();
        let shared = self.parent.as_deref().map(|parent| (parent, parent));
        let parents = shared.into_iter().chain([("system.slice", "docker")]);
        let usual = parents.flat_map(move |(slice, folder)| {
            [format!("{slice}/docker-{id}.scope"), format!("{folder}/{id}")]
        });
        found.into_iter().chain(usual)
    }

    /// Looks for the groups of the new containers in Docker's full list.
    pub(super) async fn locate(&self, docker: &Docker, containers: &[ContainerSummary]) {
        let running: BTreeSet<String> = containers
            .iter()
            .filter(|container| matches!(container.state, Some(Shown::RUNNING | Shown::PAUSED)))
            .filter_map(|container| container.id.clone())
            .collect();
        for id in &running {
            let is_known = self.checked.lock().contains(id) || has_group(self, id);
            if !is_known
                && let Ok(details) = docker
                    .inspect_container(id, None::<InspectContainerOptions>)
                    .await
                && let Some(pid) = details.state.and_then(|state| state.pid)
                && let Ok(memberships) = fs::read_to_string(format!("/proc/{pid}/cgroup"))
            {
                self.learn(id, &memberships);
            }
        }
        *self.checked.lock() = running;
    }

    /// Records the groups in the text of `/proc/PID/cgroup` that are named after the container `id`.
    fn learn(&self, id: &str, memberships: &str) {
        for line in memberships.lines() {
            if let Some((_, path)) = line.split_once(":/")
                && let Some((before, rest)) = path.split_once(id)
                // Such a group is outside this process's view of the hierarchy.
                && !before.starts_with("..")
            {
                let after = rest.split('/').next().unwrap_or_default();
                self.places.lock().insert((before.to_owned(), after.to_owned()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_container_reveals_where_the_others_are() {
        for (memberships, expected) in [
            (
                "0::/my.slice/docker-c0ffee.scope/init\n",
                "my.slice/docker-beef.scope",
            ),
            ("8:pids:/mine/c0ffee\n0::/\n", "mine/beef"),
            ("0::/../c0ffee\n1:cpu:/other\n", "system.slice/docker-beef.scope"),
        ] {
            let cgroups = Cgroups::new(Path::new("/"));
            cgroups.learn("c0ffee", memberships);
            assert_eq!(cgroups.names("beef tag").next().unwrap(), expected);
        }
    }
}
