//! Freezes containers through their control groups.
//!
//! `docker pause` and `docker unpause` write the same cgroup files, but start a process to do so, which would delay
//! calls. Docker still reports a container that is frozen this way as running.

use std::{collections::HashMap, fs, io, path::PathBuf};

use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use super::cgroups::Cgroups;

/// The values of the cgroup freezer file for a running container and for a frozen container.
type StateValues = [&'static str; 2];

/// Freezes and resumes containers by writing to their control group files.
#[derive(Debug)]
pub(super) struct Freezer {
    cgroups: Cgroups,
    /// Whether each container was frozen when it was last checked.
    cache: Mutex<HashMap<String, bool>>,
}

impl Freezer {
    pub(super) fn new(cgroups: Cgroups) -> Self {
        Self {
            cgroups,
            cache: Mutex::default(),
        }
    }

    /// A cached version of [`Self::is_frozen`]. Changes by other programs are detected only after
    /// [`Self::clear_cache`].
    pub(super) fn was_frozen(&self, id: &str) -> bool {
        *self
            .cache
            .lock()
            .entry(id.to_owned())
            .or_insert_with(|| self.is_frozen(id))
    }

    pub(super) fn clear_cache(&self) {
        self.cache.lock().clear();
    }

    /// Returns the cgroup file that controls whether container `id` is frozen, and the values to write to it.
    fn file(&self, id: &str) -> Option<(PathBuf, StateValues)> {
        let mut files = self.cgroups.names(id).flat_map(|group| {
            let file = self.cgroups.root.join(&group).join("cgroup.freeze");
            let v1_file = self
                .cgroups
                .root
                .join("freezer")
                .join(group)
                .join("freezer.state");
            [(file, ["0", "1"]), (v1_file, ["THAWED", "FROZEN"])]
        });
        files.find(|(file, _)| file.exists())
    }

    /// Whether the container `id` is frozen, or about to be.
    pub(super) fn is_frozen(&self, id: &str) -> bool {
        let Some((file, [awake, _])) = self.file(id) else {
            return false;
        };
        fs::read_to_string(file).is_ok_and(|state| state.trim() != awake)
    }

    /// Freezes the container `id`, or resumes it.
    ///
    /// # Errors
    /// Fails if the control group is not writable, or cannot be found.
    pub(super) async fn set(&self, id: &str, freeze: bool) -> io::Result<()> {
        let (file, states) = self.file(id).ok_or(io::ErrorKind::NotFound)?;
        // The write can block, because the kernel changes one control group at a time and may be busy starting a
        // container.
        let written = spawn_blocking(move || fs::write(file, states[usize::from(freeze)])).await;
        self.cache.lock().remove(id);
        written?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "system.slice/docker-c0ffee.scope/cgroup.freeze";
    const V1: &str = "freezer/docker/c0ffee/freezer.state";

    /// Creates a control group directory in which one file has this content.
    fn cgroups(file: &str, content: &str) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, content).unwrap();
        root
    }

    #[tokio::test]
    async fn freezing_and_resuming_work_with_cgroup_v1_and_v2() {
        for (file, awake, frozen) in [(V2, "0", "1"), (V1, "THAWED", "FROZEN")] {
            let root = cgroups(file, &format!("{awake}\n"));
            let freezer = Freezer::new(Cgroups::new(root.path()));
            assert!(!freezer.is_frozen("c0ffee"));
            for (freeze, expected) in [(true, frozen), (false, awake)] {
                freezer.set("c0ffee", freeze).await.unwrap();
                assert_eq!(fs::read_to_string(root.path().join(file)).unwrap(), expected);
                assert_eq!(freezer.is_frozen("c0ffee"), freeze);
            }
        }
    }

    #[test]
    fn freezing_state_counts_as_frozen() {
        let root = cgroups(V1, "FREEZING\n");
        assert!(Freezer::new(Cgroups::new(root.path())).is_frozen("c0ffee"));
    }

    #[tokio::test]
    async fn freezing_fails_if_the_control_group_is_missing() {
        let root = cgroups(V2, "1\n");
        let freezer = Freezer::new(Cgroups::new(root.path()));
        assert!(!freezer.is_frozen("another"));
        let error = freezer.set("another", true).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
}
