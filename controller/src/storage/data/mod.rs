//! Stores functions' data files (docs/internals/architecture.md#runtimes).
//!
//! A change is first checked, then the files are written to two controllers' cards, and only then is the change added
//! to the Raft log. [`http`] serves users, and [`node`] and [`calls`] serve the nodes that run the function.

pub(super) mod calls;
pub(super) mod earlier;
pub(super) mod http;
pub(super) mod node;

use std::collections::BTreeSet;

use ::http::StatusCode;
use api::{FunctionName, Message, functions::source::DataFile, ids::DEFAULT_NAMESPACE, message, v1};
use cluster::{
    FunctionAction, State,
    access::permissions::{self, Denied},
    functions::data::{
        ENTRY_BYTES, FileChanges,
        calls::CallAllowances,
        plan::{FilePlan, Planner},
    },
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _},
    sync::Semaphore,
    time::Instant,
};
use tokio_util::io::ReaderStream;

use super::{Incoming, Storage, copies::GRACE};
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
    /// Does the same for calls, with one permit for each byte of their requests.
    calls: Semaphore,
    call_allowances: Mutex<CallAllowances>,
    writes: Permits,
    recent_writes: Mutex<Vec<(Instant, Permit)>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            uploads: Permits::new(64),
            runs: Semaphore::new(2),
            calls: Semaphore::new(calls::MAX_HELD_BYTES),
            call_allowances: Mutex::default(),
            writes: Permits::new(8 * WRITE_SHARE),
            recent_writes: Mutex::default(),
        }
    }
}

impl Limits {
    fn start_upload(&self, namespace: &str) -> Result<Permit, ApiError> {
        let share = if namespace == DEFAULT_NAMESPACE { 32 } else { 2 };
        self.uploads.try_acquire(namespace, 1, share).ok_or_else(|| {
            let reason = message!(
                "files.busy",
                "other files are still being uploaded; try again when they have finished"
            );
            ApiError::with_status(StatusCode::TOO_MANY_REQUESTS, reason)
        })
    }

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

/// Counts the sets of earlier files that were removed early in the namespace of `name`.
fn removed_early(state: &State, name: &FunctionName) -> u64 {
    let functions = state.functions_in(name.namespace());
    functions
        .map(|(_, function)| u64::from(function.earlier_files.removed_early))
        .sum()
}

/// Returns the version of the files of the function `name`, or 0 if it has no source code.
fn version(state: &State, name: &FunctionName) -> u64 {
    state.current_source(name).map_or(0, |current| current.version)
}

impl Storage {
    /// Carries out the change that `plan` returns for a function's current files. `contents` holds any files that may
    /// not be stored yet. The caller must have checked the permissions of `user`.
    pub(crate) async fn change_files(
        &self,
        user: &str,
        name: &FunctionName,
        contents: Vec<Incoming>,
        plan: impl Fn(Planner<'_>) -> Result<FilePlan, Message> + Send + Sync,
    ) -> Result<v1::FilesSaved, ApiError> {
        let checked = || -> Result<(u64, FilePlan), ApiError> {
            let state = self.bramble.state();
            let plan = plan(Planner::new(&state, name)?).map_err(ApiError::forbidden)?;
            Ok((version(&state, name), plan))
        };
        if !contents.is_empty() {
            checked()?;
            self.store_written(name.namespace(), contents).await?;
        }
        let attempt = || async {
            let (based_on, plan) = checked()?;
            self.execute_plan(user, name, based_on, plan).await
        };
        self.in_turn(name, attempt).await
    }

    /// Makes an `attempt` to plan and commit a change to the files of `name`, while no other such change can use up the
    /// storage. It is repeated if it fails and the files have changed in the meantime.
    pub(crate) async fn in_turn<T, F: Future<Output = Result<T, ApiError>>>(
        &self,
        name: &FunctionName,
        attempt: impl Fn() -> F,
    ) -> Result<T, ApiError> {
        let _turn = self.admitting.lock().await;
        let mut retries = 0..RETRIES;
        loop {
            let based_on = version(&self.bramble.state(), name);
            let result = attempt().await;
            if result.is_ok() || version(&self.bramble.state(), name) == based_on || retries.next().is_none()
            {
                return result;
            }
        }
    }

    /// Receives and stores the `files` of a function in `namespace`, whose contents follow each other in `body`.
    pub(crate) async fn store_attached(
        &self,
        namespace: &str,
        files: Vec<(String, DataFile)>,
        mut body: impl AsyncRead + Send + Unpin,
    ) -> Result<(), ApiError> {
        if files.is_empty() {
            return Ok(());
        }
        let _permit = self.data_limits.start_upload(namespace)?;
        let mut contents = Vec::new();
        for (name, file) in files {
            let mut incoming = self.store.begin().await?;
            let chunks = ReaderStream::with_capacity((&mut body).take(file.bytes), 64 << 10);
            incoming.add_all(chunks, file.bytes).await?;
            if incoming.bytes != file.bytes || incoming.sha256() != file.sha256 {
                return Err(ApiError::bad_request(message!(
                    "files.attachment-mismatch",
                    "the attached contents of {name} do not match its size and SHA-256; send it again",
                    name
                )));
            }
            contents.push(incoming);
        }
        self.store_written(namespace, contents).await
    }

    /// Stores the text files that a planned change refers to by hash.
    pub(crate) async fn store_texts(&self, texts: &[String]) -> Result<(), ApiError> {
        for text in texts {
            let incoming = self.receive_bytes(text.as_bytes()).await?;
            self.store_contents(vec![incoming]).await?;
        }
        Ok(())
    }

    /// Stores `contents`, within the amount that `namespace` may write.
    async fn store_written(&self, namespace: &str, contents: Vec<Incoming>) -> Result<(), ApiError> {
        let bytes = contents.iter().map(|file| file.bytes + ENTRY_BYTES).sum();
        self.data_limits.count_write(namespace, bytes)?;
        self.store_contents(contents).await
    }

    async fn execute_plan(
        &self,
        user: &str,
        name: &FunctionName,
        mut version: u64,
        plan: FilePlan,
    ) -> Result<v1::FilesSaved, ApiError> {
        let removed_before = removed_early(&self.bramble.state(), name);
        self.store_texts(&plan.texts).await?;
        if let Some(action) = plan.action {
            let changes_version = matches!(action, cluster::Action::Function(_));
            let revision = self.bramble.change_as(user, action).await?;
            if changes_version {
                version = revision.0;
            }
        }
        let state = self.bramble.state();
        let newest = state
            .function(name)
            .and_then(|function| function.earlier_files.sets.last());
        let removal = (removed_early(&state, name) > removed_before).then(|| {
            message!(
                "files.made-room",
                "the oldest earlier files were removed to make room"
            )
        });
        let notice = plan
            .notice
            .map(|notice| Message::join("; ", [notice].into_iter().chain(removal)));
        Ok(v1::FilesSaved {
            version,
            earlier: newest.filter(|_| plan.has_set).map(|stored| stored.id),
            notice: notice.map(Into::into),
        })
    }

    async fn receive_bytes(&self, bytes: &[u8]) -> Result<Incoming, ApiError> {
        let mut incoming = self.store.begin().await?;
        for chunk in bytes.chunks(256 << 10) {
            incoming.add(chunk).await?;
        }
        Ok(incoming)
    }

    async fn store_contents(&self, contents: Vec<Incoming>) -> Result<(), ApiError> {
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
