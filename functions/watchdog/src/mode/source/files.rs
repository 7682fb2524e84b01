//! Decides when the replica's temporary files are deleted, and hides them from code that does not serve.
//!
//! Code that is being tried must neither find nor change the files of the serving code. While no call is running, those
//! files are therefore moved aside, and the newcomer gets empty folders. If it takes over, it keeps what it has written.
//! Otherwise the files are put back, at the latest when another call needs them.

use std::rc::Rc;
use std::time::{Duration, Instant};

use super::Source;
use super::failure::Failure;
use super::frame::Frame;
use super::pool::Pool;
use crate::children::ExitStatus;
use crate::scratch;
use crate::usage::{MemoryEvents, out_of_memory_kills};

/// A call that succeeds within this time is not checked for a lack of memory, so that it costs nothing extra. A slower
/// one may have lost a process without noticing, as shell scripts do.
const QUICK_CALL: Duration = Duration::from_millis(10);

impl Source {
    /// Whether no call, console run or trial can be using the files.
    pub(super) fn is_quiet(&self) -> bool {
        self.running() == 0 && self.loading().is_none()
    }

    /// Gives `newcomer` empty folders, unless calls are running.
    pub(super) fn set_files_aside(&self, newcomer: &Rc<Pool>) {
        if self.running() > 0 {
            return;
        }
        if self.newcomer.replace(Some(Rc::downgrade(newcomer))).is_some() {
            self.scratch.remove_files();
        } else {
            self.scratch.set_aside();
        }
    }

    /// Whether the folders hold only files that `pool` has written.
    pub(super) fn has_own_files(&self, pool: &Rc<Pool>) -> bool {
        let newcomer = self.newcomer.borrow();
        newcomer
            .as_ref()
            .is_some_and(|newcomer| newcomer.as_ptr() == Rc::as_ptr(pool))
    }

    /// Deletes the files that were set aside for `pool`. Returns false if it does not have the folders to itself.
    pub(super) fn keep_own_files(&self, pool: &Rc<Pool>) -> bool {
        let has_own_files = self.has_own_files(pool);
        if has_own_files {
            self.newcomer.replace(None);
            self.needs_cleaning.set(false);
            self.workers.retire();
            self.scratch.remove_leftovers(&pool.version);
        }
        has_own_files
    }

    /// Returns the files that were set aside, if any. Deletes the newcomer's, unless it may still be using them.
    pub(super) fn put_files_back(&self) {
        if self.newcomer.take().is_some() {
            if self.is_quiet() {
                self.scratch.remove_files();
            }
            self.scratch.put_back();
        }
    }

    /// Ensures that a call's temporary files cannot break the next call. Replaces `result` if they, or a full node, broke
    /// this one.
    pub(super) fn check_files(
        &self,
        pool: &Pool,
        started: Instant,
        result: Result<Frame, Failure>,
    ) -> Result<Frame, Failure> {
        let has_failed = !matches!(&result, Ok(frame) if !frame.head.starts_with(b"5"));
        if !has_failed && started.elapsed() < QUICK_CALL {
            return result;
        }
        // SIGKILL can mean that the replica ran out of memory, to which even a few files contribute.
        let is_killed = matches!(result, Err(Failure::Exited(ExitStatus::Killed(9), _)));
        let was_node_full = is_killed && {
            let events = MemoryEvents::read();
            events.show_full_node(self.at_last_kill.replace(events))
        };
        self.recover_memory(is_killed);
        if let Some((_, excess)) = self.overflow.get().filter(|(at, _)| *at >= started) {
            return Err(Failure::FilesTooLarge(excess));
        }
        let lacks_room = has_failed && self.scratch.memory_limit_bytes.is_some() && self.scratch.is_full();
        if (is_killed || lacks_room) && pool.version == self.serving().version {
            self.needs_cleaning.set(true);
        }
        if was_node_full {
            Err(Failure::NodeFull)
        } else {
            result
        }
    }

    /// Deletes the temporary files at once if they have caused a kill, because the watchdog could be the next victim.
    pub(super) fn recover_memory(&self, is_killed: bool) {
        let kills = out_of_memory_kills();
        if (self.kills.replace(kills) != kills || is_killed)
            && let Some(excess) = self.scratch.excess()
        {
            self.overflow.set(Some((Instant::now(), excess)));
            self.clean(false);
        }
    }

    /// Deletes the temporary files. This is postponed while they may be in use, unless the folders are full. Without
    /// `is_forced`, the interpreters are spared if the function has written nothing.
    pub(super) fn clean(&self, is_forced: bool) {
        let is_full = self.scratch.is_full() || self.scratch.excess().is_some();
        if is_full {
            scratch::kill_writers();
        } else if !self.is_quiet() {
            return;
        }
        self.needs_cleaning.set(false);
        if is_forced || is_full || self.newcomer.borrow().is_some() || self.scratch.is_used() {
            self.reset();
        }
    }

    /// Empties the folders. Stops the interpreters too, because their code may rely on the files.
    pub(super) fn reset(&self) {
        self.serving().retire();
        self.workers.retire();
        self.newcomer.replace(None);
        self.scratch.clear();
    }
}
