//! Manages the files of this node's controller, including damaged and retired ones.
//!
//! ```text
//! DIR/raft/                 the log, while the node runs a controller
//! DIR/raft-next/BRAMBLE/    on a former controller: the start of its next log, with the old log's vote and last log id
//! DIR/raft-damaged/         unreadable files, retained until the node is no longer a controller
//! DIR/raft-recovered/       a complete log recovered from DIR/raft, until it replaces that directory
//! ```
//!
//! Directories are renamed atomically, so a power cut never leaves a partial one. The `succession` module of the `raft`
//! crate explains why the next log must know about the previous one.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, Result};
use api::{NodeId, nodes::join::BrambleId};
use cluster::{Recovery, State};
use raft::{StoreCondition, create_successor, has_other_voters, log::RealDisk, recover_as_sole_voter};

use crate::card::home::NodeDirectory;

impl NodeDirectory {
    /// The directory of the controller's log.
    pub(crate) fn raft_dir(&self) -> PathBuf {
        self.path().join("raft")
    }

    /// The directory that stores the requests of queued calls.
    pub(crate) fn queue_dir(&self) -> PathBuf {
        self.path().join("queue")
    }

    /// The directory of the Python wheels.
    pub(crate) fn wheels_dir(&self) -> PathBuf {
        self.path().join("wheels")
    }

    fn damaged_dir(&self) -> PathBuf {
        self.path().join("raft-damaged")
    }

    fn recovered_dir(&self) -> PathBuf {
        self.path().join("raft-recovered")
    }

    /// Whether this node's current Raft log was created to replace a damaged log.
    pub(crate) fn had_damage(&self) -> bool {
        self.damaged_dir().exists()
    }

    /// Whether this node has run a controller.
    pub(crate) fn has_controller(&self) -> bool {
        self.raft_dir().exists() || self.recovered_dir().exists()
    }

    /// Prepares the Raft directory so that a controller can start. If this node was a controller before, the new log
    /// inherits the old log's vote and last log id.
    pub(crate) fn resume_controller(&self) -> Result<()> {
        if self.recovered_dir().exists() {
            // Finish a recovery, which may have been interrupted, by replacing the old log with the recovered log.
            remove(&self.raft_dir())?;
            return self.rename(&self.recovered_dir(), &self.raft_dir());
        }
        if self.raft_dir().exists() {
            return Ok(());
        }
        match self.next_log() {
            Ok((_, next)) if next.exists() => self.rename(&next, &self.raft_dir()),
            next => next.map(drop),
        }
    }

    /// Builds a recovered Raft log from this controller's files. The recovered log replaces those files when a
    /// controller next starts.
    pub(crate) fn recover_controller(&self, recovery: &Recovery) -> Result<()> {
        let new = self.path().join("raft-recovering");
        remove(&new)?;
        let disk = |path: &Path| Ok::<_, io::Error>(Arc::new(RealDisk::new(path)?));
        recover_as_sole_voter::<State>(recovery.on, disk(&self.raft_dir())?, disk(&new)?, |state| {
            state.recover(recovery)
        })
        .context("failed to recover the bramble from this Pi's copy")?;
        self.rename(&new, &self.recovered_dir())
    }

    /// Deletes the controller's files, but preserves its Raft vote and last log id, which other controllers rely on.
    pub(crate) fn forget_controller(&self) -> Result<()> {
        remove(&self.recovered_dir())?;
        if self.raft_dir().exists() {
            self.create_next_log(StoreCondition::Intact)?;
            remove(&self.damaged_dir())?;
            self.rename(&self.raft_dir(), &self.damaged_dir())?;
        }
        remove(&self.queue_dir())?;
        remove(&self.wheels_dir())?;
        remove(&self.damaged_dir())
    }

    /// Replaces a damaged log with a new one if other controllers can resend everything. Returns `false` otherwise.
    pub(crate) fn renew_controller(&self) -> Result<bool> {
        let (node, _) = self.next_log()?;
        if !has_other_voters::<State>(node, &RealDisk::new(&self.raft_dir())?) {
            return Ok(false);
        }
        let next = self.create_next_log(StoreCondition::Damaged)?;
        remove(&self.damaged_dir())?;
        self.rename(&self.raft_dir(), &self.damaged_dir())?;
        self.rename(&next, &self.raft_dir())?;
        Ok(true)
    }

    /// Returns this node's id, and the directory that holds the initial Raft log for the node's next controller.
    fn next_log(&self) -> Result<(NodeId, PathBuf)> {
        let (identity, _) = self.membership()?.context("this node is not part of a bramble")?;
        let bramble = BrambleId::from_authority(identity.authority()).to_string();
        Ok((identity.id(), self.path().join("raft-next").join(bramble)))
    }

    fn create_next_log(&self, state: StoreCondition) -> Result<PathBuf> {
        let (node, next) = self.next_log()?;
        remove(&next)?;
        let last = RealDisk::new(&self.raft_dir())?;
        create_successor::<State>(node, &last, state, Arc::new(RealDisk::new(&next)?))
            .context("failed to start the controller's new log")?;
        Ok(next)
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        let rename_and_sync = || {
            // New directory names must be synced to disk before anything else is removed.
            if let Some(parent) = from.parent() {
                File::open(parent)?.sync_all()?;
            }
            fs::rename(from, to)?;
            File::open(self.path())?.sync_all()
        };
        rename_and_sync().with_context(|| format!("failed to rename {} to {}", from.display(), to.display()))
    }
}

/// Removes a directory if it exists.
fn remove(directory: &Path) -> Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("failed to remove {}", directory.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use raft::log::{Disk, sim::SimDisk};

    use super::*;
    use crate::card::home::tests::{home, join_new_bramble};

    /// Returns the contents of the log, or an empty string if it does not exist.
    fn log(home: &NodeDirectory) -> String {
        let disk = RealDisk::new(&home.raft_dir()).unwrap();
        let files = disk
            .list()
            .unwrap()
            .into_iter()
            .map(|name| disk.read(&name).unwrap());
        files
            .map(|file| String::from_utf8_lossy(&file).into_owned())
            .collect()
    }

    #[test]
    fn raft_vote_and_log_position_survive_leaving_and_rejoining() {
        let (_folder, home) = home();
        let (identity, membership) = join_new_bramble(&home);
        let promised = Arc::new(RealDisk::new(&home.raft_dir()).unwrap());
        create_successor::<State>(identity.id(), &SimDisk::new(), StoreCondition::Damaged, promised).unwrap();
        let before = log(&home);
        assert!(before.contains("acknowledged"), "{before}");

        home.leave().unwrap();
        assert!(!home.has_controller());
        home.join(&identity, &membership).unwrap();
        home.resume_controller().unwrap();
        assert_eq!(log(&home), before);

        // The Raft state saved for one bramble is not used when the node joins another bramble.
        home.leave().unwrap();
        join_new_bramble(&home);
        home.resume_controller().unwrap();
        assert!(!home.has_controller());
    }

    #[test]
    fn recovered_log_replaces_the_old_log_even_after_a_power_cut() {
        let (_folder, home) = home();
        let (identity, _) = join_new_bramble(&home);
        let recovery = Recovery {
            on: identity.id(),
            by: "ada".to_owned(),
            at: api::Timestamp::default(),
            after: 0,
            tie_breaker: 0,
        };
        for is_cut in [false, true] {
            let old = Arc::new(RealDisk::new(&home.raft_dir()).unwrap());
            if old.list().unwrap().is_empty() {
                create_successor::<State>(identity.id(), &SimDisk::new(), StoreCondition::Damaged, old)
                    .unwrap();
            }
            home.recover_controller(&recovery).unwrap();
            assert!(!log(&home).contains("was recovered"), "nothing has changed yet");
            if is_cut {
                // The power is cut while the old log is being deleted.
                remove(&home.raft_dir()).unwrap();
            }
            assert!(home.has_controller());
            home.resume_controller().unwrap();
            assert!(log(&home).contains("was recovered from the copy on"));
            home.forget_controller().unwrap();
            assert!(!home.has_controller());
        }
    }

    #[test]
    fn a_damaged_log_is_retained_if_there_is_no_other_copy() {
        let (_folder, home) = home();
        join_new_bramble(&home);
        fs::create_dir(home.raft_dir()).unwrap();
        fs::write(home.raft_dir().join("log-0000000000000001"), "rubbish").unwrap();
        assert!(!home.renew_controller().unwrap());
        assert_eq!(log(&home), "rubbish");
    }
}
