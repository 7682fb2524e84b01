//! The files through which the node and the installer communicate.
//!
//! Fields may only be added, because different versions read and write these files. After a program update, the node is
//! newer than the installer. After a rollback, an older installer reads the record that a newer one wrote.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use api::{
    Message,
    encoding::versioned::{Versioned, decode, encode_checked},
    i18n,
    updates::{Architecture, Version},
};
use durable::replace;
use serde::{Deserialize, Serialize};

use super::Slot;

/// A request from the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Write an update to the inactive system slot.
    Install(Install),
    /// At the next reboot only, boot the newly written system.
    Try,
    /// Accept the system that is on trial, and boot it by default from now on.
    Commit,
}

impl Versioned for Request {
    const NAME: &'static str = "system update request";
    const VERSION: u32 = 1;
}

/// The details of [`Request::Install`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Install {
    /// The number that identifies this update within the bramble.
    pub update: u64,
    /// The new system's version.
    pub version: Version,
    /// The version of the node's current program. This version would run again after a rollback.
    pub program: Version,
    /// The update file.
    pub file: PathBuf,
}

/// The progress of an [`Attempt`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The new system is being written to its slot.
    Writing,
    /// The new system has been written to its slot and verified.
    Staged,
    /// The Pi is rebooting into the new system.
    Trying,
    /// The new system has started its trial.
    Started,
    /// The new system did not become healthy in time.
    TimedOut,
    /// The attempt has failed. Unknown phases are also read as `Failed`.
    #[default]
    Failed,
}

/// The record of an unfinished or failed update. It is stored in `/var`, which the old and new systems share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The node's request.
    pub install: Install,
    /// The slot for the new system.
    pub slot: Slot,
    /// How far the update has progressed.
    #[serde(default)]
    pub phase: Phase,
    /// The reason for the failure, worded so that it can be embedded in a sentence.
    #[serde(flatten, with = "i18n::problem")]
    problem: Option<Message>,
}

impl Versioned for Attempt {
    const NAME: &'static str = "system update record";
    const VERSION: u32 = 1;
}

impl Attempt {
    pub(super) fn new(install: Install, slot: Slot) -> Self {
        Self {
            install,
            slot,
            phase: Phase::Writing,
            problem: None,
        }
    }

    pub(super) fn in_phase(&self, phase: Phase) -> Self {
        Self {
            phase,
            ..self.clone()
        }
    }

    pub(super) fn failed(&self, problem: Message) -> Self {
        Self {
            problem: Some(problem),
            ..self.in_phase(Phase::Failed)
        }
    }

    /// Returns the reason for the failure, if there was one.
    pub fn problem(&self) -> Option<Message> {
        self.problem.clone()
    }
}

/// The card's system update status. The installer publishes it at boot and after each change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The version of the system that boots by default. While a new system is on trial, this is still the old version.
    pub version: Version,
    /// The architecture of the card.
    pub architecture: Architecture,
    /// The system on trial. Set only if the running system is not the one that boots by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<Trial>,
    /// The latest update attempt, or `None` if it succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<Attempt>,
}

impl Versioned for Status {
    const NAME: &'static str = "system status";
    const VERSION: u32 = 1;
}

/// A newly installed system that is running, but has not yet been accepted as the default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// The system's version.
    pub version: Version,
    /// The version of the program that would run after a rollback.
    pub program: Version,
}

/// The folder in `/run` that holds the node's request and the installer's status. The installer locks the folder while
/// handling a request.
#[derive(Clone, Debug)]
pub struct Exchange(PathBuf);

impl Exchange {
    /// Returns the exchange folder of the machine whose file system is at `root`.
    pub fn of(root: &Path) -> Self {
        Self(root.join("run/bramble-system"))
    }

    /// Returns the status, or `None` if this machine does not support system updates.
    pub fn status(&self) -> Option<Status> {
        load(&self.0.join("status"))
    }

    /// Sends a request. `bramble-system.path` then starts the installer.
    ///
    /// # Errors
    /// Fails if `/run` cannot be written.
    pub fn send(&self, request: &Request) -> io::Result<()> {
        save(&self.0.join("request"), request)
    }

    /// Returns whether a request is waiting for the installer.
    pub fn is_pending(&self) -> bool {
        self.0.join("request").exists()
    }

    /// Returns whether the installer is handling a request. Call [`Self::is_pending`] first. In the opposite order,
    /// both checks would miss a request that the installer takes in between.
    pub fn is_busy(&self) -> bool {
        File::open(&self.0)
            .is_ok_and(|folder| matches!(folder.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// Takes the pending request, if it is valid. The exchange folder stays locked until the returned file is dropped.
    pub(super) fn take(&self) -> io::Result<(File, Option<Request>)> {
        let lock = File::open(&self.0)?;
        lock.lock()?;
        let taken = self.0.join("taken");
        match fs::rename(self.0.join("request"), &taken) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok((lock, None)),
            renamed => renamed.map(|()| (lock, load(&taken))),
        }
    }

    pub(super) fn publish(&self, status: &Status) -> io::Result<()> {
        save(&self.0.join("status"), status)
    }
}

/// Reads a file. A damaged one is treated as missing.
pub(super) fn load<T: Versioned>(path: &Path) -> Option<T> {
    decode(&fs::read(path).ok()?).ok()
}

pub(super) fn save<T: Versioned>(path: &Path, value: &T) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    replace(path, 0o600, |file| file.write_all(&encode_checked(value)))
}

#[cfg(test)]
mod tests {
    use api::encoding::versioned::encode;

    use super::*;

    fn round_trip<T: Versioned>(body: &str) {
        let text = format!(r#"{{"v":1,"body":{body}}}"#);
        let value: T = decode(text.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(encode(&value)).unwrap(), text);
    }

    /// Deployed Pis write files in exactly these formats, so these examples must never change.
    #[test]
    fn file_formats_are_stable() {
        let install = r#"{"update":7,"version":"0.8.0","program":"0.7.1","file":"/var/x.update"}"#;
        round_trip::<Request>(&format!(r#"{{"install":{install}}}"#));
        round_trip::<Request>(r#""try""#);
        round_trip::<Request>(r#""commit""#);
        let attempt =
            |phase| format!(r#"{{"install":{install},"slot":"b","phase":"{phase}","problem":"why"}}"#);
        for phase in ["writing", "staged", "trying", "started", "timed_out", "failed"] {
            round_trip::<Attempt>(&attempt(phase));
        }
        round_trip::<Status>(&format!(
            r#"{{"version":"0.7.0","architecture":"arm64","trial":{{"version":"0.8.0","program":"0.7.1"}},"attempt":{}}}"#,
            attempt("started")
        ));
    }
}
