//! Follows the file `current`, and finds the interpreters for each call. [`super::choice`] makes the decisions.

use std::rc::Rc;
use std::time::{Duration, Instant};
use std::{fs, io};

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::choice::{Choice, Progress, Wish, number};
use super::failure::Failure;
use super::jobs::{JOB, TASK};
use super::pool::Pool;
use super::{Source, VERSION};
use crate::duration::GoDuration;
use crate::mode::http::START_TIMEOUT;
use crate::request::Head;

/// How long a call waits for the version that it asks for to arrive.
const VERSION_TIMEOUT: Duration = Duration::from_secs(5);

impl Source {
    /// Returns the interpreters of ordinary calls.
    pub(super) fn serving(&self) -> Rc<Pool> {
        self.serving.borrow().clone()
    }

    pub(super) fn is_serving(&self, pool: &Rc<Pool>) -> bool {
        Rc::ptr_eq(pool, &self.serving.borrow())
    }

    /// Reads the file `current`, starts a trial if one is due, and switches to the code that serves ordinary calls. The
    /// file is read every time, because modification times are unreliable on an offline Pi, which has no real-time
    /// clock.
    pub(super) fn refresh(self: &Rc<Self>) -> io::Result<Progress> {
        if self.runs.get() > 0 {
            // The user sees a run end before its guard is dropped.
            self.recover_memory(false);
        }
        let text = fs::read_to_string(self.launcher.folder.join("current"))?;
        self.follow_zone();
        if text != self.current.borrow().text {
            let next = self.current.borrow().followed_by(text);
            let saved = self.current.borrow().saved.clone();
            if next.saved != saved && (self.loading().is_some() || !self.is_same_version(&saved, &next.saved))
            {
                self.forget_trial();
            }
            self.current.replace(next);
        }
        if self.needs_cleaning.get() {
            self.clean(false);
        }
        let (current, serving) = (self.current.borrow(), self.serving());
        if self.progress() == Progress::Untried && current.is_on_trial(serving.loaded()) {
            self.start_trial(true);
        }
        let progress = self.progress();
        let folder = current.serving(progress, serving.loaded());
        if let Some(folder) = folder.filter(|folder| *folder != serving.version) {
            let loading = self.loading().filter(|pool| pool.version == folder);
            self.take_over(&loading.unwrap_or_else(|| Pool::new(&self.launcher, folder)));
        }
        Ok(progress)
    }

    /// Gives ordinary calls to `pool`. The previous interpreters exit after their last calls.
    pub(super) fn take_over(&self, pool: &Rc<Pool>) {
        let previous = self.serving.replace(pool.clone());
        let is_same = self.is_same_version(&previous.version, &pool.version);
        if is_same {
            previous.hand_over_to(pool);
        } else {
            previous.retire();
            self.turns.forget();
            self.written.borrow_mut().clear();
        }
        if !self.keep_own_files(pool) && !is_same && !previous.version.is_empty() {
            self.needs_cleaning.set(true);
            self.clean(pool.loaded().is_none());
        }
    }

    /// Selects the interpreters for a request, which may take `limit`. Waits briefly for the requested version, which
    /// may never arrive.
    pub(super) async fn select_pool(
        self: &Rc<Self>,
        head: &Head,
        is_task: bool,
        limit: Duration,
    ) -> Result<(Rc<Pool>, Option<OwnedSemaphorePermit>), Failure> {
        let job = head.text(JOB);
        let version = head.text(VERSION).and_then(|value| value.parse().ok());
        let caller = head.text(TASK).filter(|folder| number(folder).is_some());
        let mut wish = match (version, job) {
            _ if is_task => caller.map_or(Wish::Any, Wish::Folder),
            (Some(version), Some(_)) => Wish::Exactly(version),
            (Some(version), None) => Wish::AtLeast(version),
            (None, _) => Wish::Any,
        };
        let mut waiting_since = None;
        let mut has_seen_trial = false;
        let folder = loop {
            let progress = self.refresh().map_err(Failure::NoCode)?;
            let choice = self
                .current
                .borrow()
                .choose(wish, progress, self.serving().loaded());
            let mut waited = || waiting_since.get_or_insert_with(Instant::now).elapsed();
            match choice {
                Choice::Serving if is_task => break self.serving().version.clone(),
                Choice::Worker(folder) => break folder,
                Choice::Serving | Choice::Saved => {
                    let is_unserved = choice == Choice::Saved;
                    // The call has just waited for this code's import to time out, and need not do so again.
                    if has_seen_trial
                        && (is_unserved || self.serving().version == self.current.borrow().saved)
                    {
                        self.check_timeout()?;
                    }
                    let pool = if is_unserved {
                        self.unserved_pool()
                    } else {
                        self.serving()
                    };
                    return Ok((pool, None));
                }
                Choice::AwaitCode if waited() < VERSION_TIMEOUT => sleep(Duration::from_millis(10)).await,
                Choice::AwaitCode if is_task || job.is_some() => return Err(Failure::NotReadyForItem),
                Choice::AwaitCode => {
                    wish = number(&self.current.borrow().saved).map_or(Wish::Any, Wish::AtLeast);
                }
                Choice::AwaitTrial => {
                    // While ordinary calls are held, the trial limits the wait.
                    if progress == Progress::Overdue && waited() > limit.saturating_add(START_TIMEOUT) {
                        return Err(Failure::TimedOut(GoDuration(limit), None));
                    }
                    has_seen_trial = true;
                    Box::pin(self.trial_may_have_ended()).await;
                }
            }
        };
        let admitted = self
            .workers
            .admit(&self.launcher, job.unwrap_or_default(), &folder);
        let (pool, permit) = Box::pin(admitted).await?;
        Ok((pool, Some(permit)))
    }

    /// Returns interpreters for saved code that does not serve. Concurrent calls share them, and they exit with the last
    /// of those calls.
    fn unserved_pool(&self) -> Rc<Pool> {
        let saved = self.current.borrow().saved.clone();
        let existing = self.unserved.borrow().upgrade();
        existing.filter(|pool| pool.version == saved).unwrap_or_else(|| {
            let pool = Pool::new(&self.launcher, &saved);
            self.unserved.replace(Rc::downgrade(&pool));
            self.set_files_aside(&pool);
            pool
        })
    }
}
