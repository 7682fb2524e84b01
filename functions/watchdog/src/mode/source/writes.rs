//! Keeps the files that the calls of a script write. A response waits until they are stored, and fails if they are not.
//!
//! ```text
//!   turn ──► call writes in a copy ──► node ──► leader ──► new folder on each node ──► response, next turn
//! ```
//!
//! The new folder needs new interpreters, but it is the same version for the user, so it keeps `/tmp` and needs no trial.

use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_local;

use super::failure::Failure;
use super::frame::Frame;
use super::jobs::JOB;
use super::pool::Pool;
use super::turns::{Kind, Turn, is_code, may_write};
use super::written::{MAX_FILES, Written, differences};
use super::{Source, parse_response};
use crate::log::log;
use crate::request::Head;

impl Source {
    /// Like [`Self::select_pool`], but first waits for the call's turn if it may write files.
    pub(super) async fn select_in_turn(
        self: &Rc<Self>,
        head: &Head,
        is_task: bool,
        limit: Duration,
    ) -> Result<(Rc<Pool>, Option<OwnedSemaphorePermit>, Turn), Failure> {
        // The items of a job stay on one version, so waiting would not give them newer files.
        let (mut turn, mut is_due) = (
            self.turns.join(Kind::of(head)),
            is_task || head.headers.contains(JOB),
        );
        loop {
            let (pool, permit) = self.select_pool(head, is_task, limit).await?;
            if is_due || turn.try_take(|| may_write(&self.launcher.folder.join(&pool.version))) {
                return Ok((pool, permit, turn));
            }
            drop((pool, permit));
            Box::pin(turn.wait()).await;
            is_due = true;
        }
    }

    /// Stores what a call has `written`, and returns its response. As in the console, the files of a program that has
    /// failed are kept too.
    pub(super) async fn keep_files(
        self: &Rc<Self>,
        written: Written,
        response: Frame,
        turn: &mut Turn,
    ) -> Result<Frame, Failure> {
        let has_failed =
            response.header("x-function-failed").is_some() || parse_response(response.clone()).is_err();
        // A call that was stopped may have been in the middle of a file.
        if has_failed && response.is_timeout() {
            return Ok(response);
        }
        turn.note_write();
        self.remember(&written.names);
        match written.save(has_failed).await.map_err(Failure::FilesNotKept) {
            Ok(true) if !turn.has_waiters() => self.prepare_next_call(),
            Ok(_) => {}
            // The program's own error matters more. The mark keeps the line from those who may only view the function.
            Err(failure) if has_failed => log!("stderr: {failure}"),
            Err(failure) => return Err(failure),
        }
        Ok(response)
    }

    fn remember(&self, names: &[PathBuf]) {
        let mut written = self.written.borrow_mut();
        if written.len() > MAX_FILES {
            written.clear();
        }
        written.extend(names.iter().filter(|name| !is_code(name)).cloned());
    }

    fn prepare_next_call(self: &Rc<Self>) {
        _ = self.refresh();
        let pool = self.serving();
        if self.loading().is_none() && !pool.is_up() {
            spawn_local(async move { pool.warm_up().await });
        }
    }

    /// Whether two folders differ, but only in files that this replica's calls write.
    pub(super) fn is_same_version(&self, old: &str, new: &str) -> bool {
        let written = self.written.borrow();
        if written.is_empty() {
            return false;
        }
        let [old, new] = [old, new].map(|name| self.launcher.folder.join(name));
        let packages = |folder: &Path| fs::read(folder.join(".packages")).ok();
        let names = differences(&old, &new).unwrap_or_default();
        !names.is_empty()
            && names.iter().all(|name| written.contains(name))
            && packages(&old) == packages(&new)
    }
}
