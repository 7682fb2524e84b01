//! Stores functions' data files (docs/internals/architecture.md#runtimes).
//!
//! A change is first checked, then the files are written to two controllers' cards, and only then is the change added
//! to the Raft log. [`http`] serves users, and [`node`] serves the nodes that run the function.

pub(super) mod http;
pub(super) mod node;

use std::collections::BTreeSet;

use ::http::StatusCode;
use api::{FunctionName, message};
use cluster::{
    Action, FunctionAction, State,
    access::permissions::{self, Denied},
    functions::{
        data::{self, ENTRY_BYTES, FileChanges},
        source::SourceVersion,
    },
    state::versions::Release,
};
use parking_lot::Mutex;
use tokio::{sync::Semaphore, time::Instant};

use super::{Incoming, Packages, copies::GRACE};
use crate::{
    access::{Permit, Permits},
    http::ApiError,
};

/// The number of bytes that a namespace may write per [`GRACE`] period. Replaced files stay on the cards for that long.
const WRITE_SHARE: usize = 256 << 20;

/// The maximum number of retries for a change that conflicts with a concurrent save.
const RETRIES: usize = 3;

/// Limits the work that data files cause on the leader.
#[derive(Debug)]
pub(super) struct Limits {
    uploads: Permits,
    /// Limits how many console runs can have their output files in memory at once.
    runs: Semaphore,
    writes: Permits,
    recent_writes: Mutex<Vec<(Instant, Permit)>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            uploads: Permits::new(64),
            runs: Semaphore::new(2),
            writes: Permits::new(8 * WRITE_SHARE),
            recent_writes: Mutex::default(),
        }
    }
}

impl Limits {
    fn count_write(&self, namespace: &str, bytes: u64) -> Result<(), ApiError> {
        let mut recent = self.recent_writes.lock();
        recent.retain(|(since, _)| since.elapsed() < GRACE);
        let permit = self.writes.try_acquire(
            namespace,
            usize::try_from(bytes).unwrap_or(usize::MAX),
            WRITE_SHARE,
        );
        let permit = permit.ok_or_else(|| {
            let reason = message!(
                "files.written-too-much",
                "too much data was saved in the last 30 minutes; try again later"
            );
            ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, reason)
        })?;
        recent.push((Instant::now(), permit));
        Ok(())
    }
}

/// Checks that `user` may change the files of the function `name`.
fn check_access(state: &State, user: &str, name: &FunctionName) -> Result<(), Denied> {
    let action = FunctionAction::ChangeFiles {
        name: name.clone(),
        based_on: 0,
        changes: FileChanges::default(),
    };
    permissions::check(state, user, &action.into())
}

impl Packages {
    /// Calls `plan` with a function's current files, applies the changes that it returns, and returns the new version
    /// number. `contents` holds any files that may not be stored yet. The caller must have checked the permissions of
    /// `user`.
    pub(crate) async fn change_files(
        &self,
        user: &str,
        name: &FunctionName,
        contents: Vec<Incoming>,
        mut plan: impl FnMut(&State, &SourceVersion) -> FileChanges + Send,
    ) -> Result<u64, ApiError> {
        let mut checked = || -> Result<(u64, FileChanges), ApiError> {
            let state = self.bramble.state();
            let current = state.current_source(name)?;
            let changes = plan(&state, current);
            data::admit(&state, name, current, &changes).map_err(ApiError::forbidden)?;
            // A controller that is being updated may still roll back to a version that does not support data files.
            if !changes.is_empty()
                && !state.uses_data_files()
                && !self.bramble.all_controllers_have(Release::V0_8)
            {
                return Err(ApiError::forbidden(message!(
                    "files.update-in-progress",
                    "files cannot be saved until all controllers have been updated; try again afterwards"
                )));
            }
            Ok((current.version, changes))
        };
        if !contents.is_empty() {
            checked()?;
            self.store_contents(name.namespace(), contents).await?;
        }
        let _turn = self.admitting.lock().await;
        let mut retries = 0..RETRIES;
        loop {
            let (based_on, changes) = checked()?;
            if changes.is_empty() {
                return Ok(based_on);
            }
            let action = Action::Function(FunctionAction::ChangeFiles {
                name: name.clone(),
                based_on,
                changes,
            });
            let changed = self.bramble.change_as(user, action).await;
            let is_current = self.bramble.state().current_source(name)?.version == based_on;
            if changed.is_ok() || is_current || retries.next().is_none() {
                return changed.map(|revision| revision.0);
            }
        }
    }

    async fn store_contents(&self, namespace: &str, contents: Vec<Incoming>) -> Result<(), ApiError> {
        let bytes = contents.iter().map(|file| file.bytes + ENTRY_BYTES).sum();
        self.data_limits.count_write(namespace, bytes)?;
        let hashes: BTreeSet<String> = contents.iter().map(Incoming::sha256).collect();
        for incoming in contents {
            self.store.persist(incoming).await?;
        }
        if self.replicate_to_any(&hashes).await {
            Ok(())
        } else {
            Err(ApiError::unavailable(message!(
                "files.not-copied",
                "no other controller could store a copy; check that the Pis are running and have free space"
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_namespace_cannot_fill_the_card_by_replacing_files() {
        let limits = Limits::default();
        assert!(limits.count_write("ada", WRITE_SHARE as u64).is_ok());
        assert!(limits.count_write("ada", 1).is_err());
        assert!(limits.count_write("ben", 1).is_ok());
        tokio::time::advance(GRACE).await;
        assert!(limits.count_write("ada", 1).is_ok());
    }
}
