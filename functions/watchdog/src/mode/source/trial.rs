//! Tries the saved code: loads it without running a script or calling a handler.
//!
//! The code loads beside the serving code, and the same interpreter takes over if that works. If the serving code may
//! have caused a failure, it makes way for a second attempt, because working code must never be rejected.

use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http1::{Name, Response};
use hyper::StatusCode;
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::{sleep, timeout};

use super::choice::{Progress, number};
use super::failure::Failure;
use super::frame::Frame;
use super::jobs::TASK;
use super::pool::Pool;
use super::{Source, VERSION, parse_response};
use crate::children::ExitStatus;
use crate::duration::GoDuration;
use crate::log::log;
use crate::mode::http::START_TIMEOUT;
use crate::mode::{Content, error_response};
use crate::request::Head;
use crate::usage::out_of_memory_kills;

/// How long ordinary calls wait for the saved code before they use its fallback. A small Pi needs a second to start
/// Python.
const PATIENCE: Duration = Duration::from_secs(2);

/// The same if the serving code is so large that the kernel would kill it, and its calls, to make room for the saved
/// code.
const CROWDED_PATIENCE: Duration = Duration::from_secs(10);

/// How long the first attempt waits for running calls to end, so that it can have the temporary folders to itself.
const SHORT_DRAIN: Duration = Duration::from_millis(100);

/// The longest wait for slow calls to end before a second attempt. Other calls are served meanwhile.
const LONG_DRAIN: Duration = Duration::from_secs(30);

/// The time that killed interpreters get to release their memory, pins and locks.
const EXIT_PAUSE: Duration = Duration::from_millis(100);

/// The time limit for loading if calls have none.
const LONGEST_LOAD: Duration = Duration::from_secs(600);

/// The shortest pause before code is tried again after an outage.
const OUTAGE_PAUSE: Duration = Duration::from_secs(5);

/// How long the node's request for the result is held before it is told to ask again.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum length of a failure's explanation, in bytes.
const MAX_EXPLANATION_BYTES: usize = 4 << 10;

/// The header with which a runtime reports that the code needs something that is taken, such as a pin or a port.
const IN_USE: Name = Name::new("x-bramble-in-use");

/// The types of error that other code cannot cause.
const MISTAKES: [&str; 7] = [
    "ImportError",
    "IndentationError",
    "ModuleNotFoundError",
    "NameError",
    "ReferenceError",
    "SyntaxError",
    "TabError",
];

/// The state of the saved code.
#[derive(Default)]
pub(super) enum Trial {
    #[default]
    Untried,
    Loading(Rc<Pool>, AbortHandle),
    Passed,
    Failed(Frame),
    /// The bramble could not serve the code's import at this time, so there is no result.
    Postponed(Instant),
}

/// What happened around an attempt.
#[derive(Clone, Copy, Debug, Default)]
struct Circumstances {
    /// The replica was frozen for a while.
    was_frozen: bool,
    lacked_room: bool,
    /// The temporary folders held files of other code.
    shared_files: bool,
}

/// A cause of a failure that is not the code's fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Excuse {
    Outage,
    Delay,
    /// The serving code has the memory or the devices.
    Neighbour,
    Files,
}

fn excuse(failure: &Frame, circumstances: Circumstances) -> Option<Excuse> {
    let kind = failure.header("x-function-error-type");
    if kind == Some("BrambleUnavailable") {
        Some(Excuse::Outage)
    } else if kind.is_some_and(|kind| MISTAKES.contains(&kind)) {
        None
    } else if circumstances.lacked_room || failure.header(IN_USE.as_str()).is_some() {
        Some(Excuse::Neighbour)
    } else if failure.is_timeout() {
        let message = failure.header("x-function-error-i18n").unwrap_or_default();
        (circumstances.was_frozen || message.contains("watchdog.timeout-starved")).then_some(Excuse::Delay)
    } else {
        (circumstances.shared_files && kind.is_some()).then_some(Excuse::Files)
    }
}

impl Source {
    pub(super) fn progress(&self) -> Progress {
        match &*self.trial.borrow() {
            Trial::Untried => Progress::Untried,
            Trial::Loading(..) if Instant::now() < self.held_until.get() => Progress::Loading,
            Trial::Loading(..) => Progress::Overdue,
            Trial::Passed => Progress::Passed,
            Trial::Failed(_) | Trial::Postponed(_) => Progress::Failed,
        }
    }

    /// Returns the interpreters that are loading the saved code.
    pub(super) fn loading(&self) -> Option<Rc<Pool>> {
        match &*self.trial.borrow() {
            Trial::Loading(pool, _) => Some(pool.clone()),
            _ => None,
        }
    }

    /// Fails if the saved code has not loaded in time.
    pub(super) fn check_timeout(&self) -> Result<(), Failure> {
        match &*self.trial.borrow() {
            Trial::Failed(frame) if frame.is_timeout() => {
                Err(Failure::TimedOut(GoDuration(self.load_limit()), frame.location()))
            }
            _ => Ok(()),
        }
    }

    /// Returns when a trial ends, and often enough otherwise for the caller to notice a change of `current`.
    pub(super) async fn trial_may_have_ended(&self) {
        _ = timeout(Duration::from_millis(100), self.trial_ended.notified()).await;
    }

    /// Stops the trial of code that has been replaced, and discards its result.
    pub(super) fn forget_trial(&self) {
        if let Trial::Loading(_, task) = self.trial.take() {
            task.abort();
            self.put_files_back();
        }
    }

    /// Starts to load the saved code. With `holds_calls`, ordinary calls briefly wait for it.
    pub(super) fn start_trial(self: &Rc<Self>, holds_calls: bool) {
        let (saved, mut pool) = (self.current.borrow().saved.clone(), self.serving());
        let memory_limit = self.scratch.memory_limit_bytes.unwrap_or(u64::MAX);
        let patience = if !holds_calls {
            Duration::ZERO
        } else if pool.version.is_empty() {
            // Nothing is running yet, so the fallback would be no faster.
            START_TIMEOUT
        } else if pool.resident_bytes() > memory_limit / 5 * 2 {
            CROWDED_PATIENCE
        } else {
            PATIENCE
        };
        // A series of saves must not hold a call for longer than one does.
        let remaining = self.held_until.get().checked_duration_since(Instant::now());
        self.hold_calls(remaining.map_or(patience, |remaining| remaining.min(patience)));
        if pool.version != saved {
            pool = Pool::new(&self.launcher, &saved);
            self.set_files_aside(&pool);
        }
        let task = spawn_local(self.clone().run_trial(pool.clone()));
        self.trial.replace(Trial::Loading(pool, task.abort_handle()));
    }

    /// Waits for the serving code to load, so that the first call is fast. If loading fails, calls report the error.
    pub(crate) async fn started(self: &Rc<Self>) {
        if self.refresh().is_err() || self.current.borrow().saved.is_empty() {
            return;
        }
        let started = Instant::now();
        while self.loading().is_some() && started.elapsed() < START_TIMEOUT {
            self.trial_may_have_ended().await;
        }
        _ = self.refresh();
        let pool = self.serving();
        if self.loading().is_none() && pool.loaded().is_none() {
            pool.warm_up().await;
            self.recover_memory(false);
        }
    }

    /// Responds to the node's question whether the saved code loads. [`TASK`] has the lowest version that it means.
    pub(crate) async fn report_trial(self: &Rc<Self>, head: &Head) -> Response<Content> {
        let (wanted, started) = (head.text(TASK).and_then(number), Instant::now());
        while started.elapsed() < REPORT_TIMEOUT
            && self.refresh().is_ok()
            && !self.current.borrow().is_behind(wanted)
        {
            let is_due = match &*self.trial.borrow() {
                Trial::Passed => return self.with_version(Response::new(StatusCode::OK, Content::empty())),
                Trial::Failed(frame) => return self.with_version(refusal(frame)),
                Trial::Untried => true,
                Trial::Postponed(at) => at.elapsed() > OUTAGE_PAUSE,
                Trial::Loading(..) => false,
            };
            if is_due {
                self.start_trial(false);
            }
            self.trial_may_have_ended().await;
        }
        Response::new(StatusCode::SERVICE_UNAVAILABLE, Content::empty())
    }

    fn with_version(&self, mut response: Response<Content>) -> Response<Content> {
        response.headers.insert(VERSION, &self.current.borrow().saved);
        response
    }

    /// Loading may take as long as a call, which would otherwise have to do it.
    fn load_limit(&self) -> Duration {
        self.exec_timeout.unwrap_or(LONGEST_LOAD).max(START_TIMEOUT)
    }

    fn hold_calls(&self, time: Duration) {
        self.held_until.set(Instant::now() + time.min(LONGEST_LOAD));
    }

    async fn run_trial(self: Rc<Self>, pool: Rc<Pool>) {
        let result = self.try_code(&pool).await;
        // Code that has been replaced or rejected meanwhile must not take over.
        _ = self.refresh();
        if !self.loading().is_some_and(|loading| Rc::ptr_eq(&loading, &pool)) {
            return;
        }
        let takes_over = matches!(result, Trial::Passed) && !self.current.borrow().is_rejected();
        self.trial.replace(result);
        self.hold_calls(Duration::ZERO);
        if takes_over && !self.is_serving(&pool) {
            self.take_over(&pool);
        }
        drop(pool);
        if self.is_quiet() {
            self.put_files_back();
        }
        self.trial_ended.notify_waiters();
    }

    async fn try_code(&self, pool: &Rc<Pool>) -> Trial {
        let mut limit = self.load_limit();
        if !self.is_serving(pool) && !self.has_own_files(pool) && self.becomes_idle(SHORT_DRAIN).await {
            self.set_files_aside(pool);
        }
        let mut is_last = false;
        loop {
            let Err((failure, excuse)) = self.attempt(pool, limit).await else {
                return Trial::Passed;
            };
            let may_displace = !self.is_serving(pool) && !self.current.borrow().is_rejected();
            match excuse {
                Some(Excuse::Outage) => return Trial::Postponed(Instant::now()),
                Some(Excuse::Delay) if !is_last => {
                    limit = limit.saturating_mul(3);
                    if may_displace {
                        self.set_files_aside(pool);
                    }
                }
                Some(excuse) if !is_last && may_displace => {
                    pool.retire();
                    self.make_way(pool, excuse, limit).await;
                }
                _ => return Trial::Failed(shortened(failure)),
            }
            is_last = true;
        }
    }

    async fn attempt(&self, pool: &Rc<Pool>, limit: Duration) -> Result<(), (Frame, Option<Excuse>)> {
        let (kills, was_frozen) = (out_of_memory_kills(), Cell::new(false));
        let shared_files = !self.has_own_files(pool) && self.scratch.is_used();
        let result = tokio::select! {
            biased;
            never = notice_freezing(&was_frozen) => match never {},
            result = pool.load(limit) => result,
        };
        let lacked_memory = match (&result, kills) {
            (Err(Failure::NotStarted(_)), _) => true,
            (Err(Failure::Exited(status, _)), None) => *status == ExitStatus::Killed(9),
            _ => out_of_memory_kills() != kills,
        };
        let is_full = self.scratch.is_full();
        self.recover_memory(false);
        let failure = match result {
            Ok(None) => return Ok(()),
            Ok(Some(frame)) => frame,
            Err(failure) => {
                log!("Function failed: {failure}");
                failure.frame()
            }
        };
        let circumstances = Circumstances {
            was_frozen: was_frozen.get(),
            lacked_room: lacked_memory || is_full,
            shared_files: shared_files || (!self.has_own_files(pool) && self.scratch.is_used()),
        };
        let excuse = excuse(&failure, circumstances);
        Err((failure, excuse))
    }

    /// Prepares a second attempt, during which ordinary calls wait. The next call starts the serving code again if it
    /// has been stopped.
    async fn make_way(&self, pool: &Rc<Pool>, excuse: Excuse, limit: Duration) {
        self.hold_calls(PATIENCE);
        if !self.becomes_idle(PATIENCE).await {
            self.becomes_idle(limit.min(LONG_DRAIN)).await;
        }
        self.hold_calls(limit.saturating_add(START_TIMEOUT));
        let is_idle = self.becomes_idle(PATIENCE).await;
        if self.is_serving(pool) {
            return;
        }
        if excuse == Excuse::Neighbour && is_idle {
            self.reset();
        } else if excuse == Excuse::Neighbour {
            self.serving().retire();
            self.needs_cleaning.set(true);
        }
        self.set_files_aside(pool);
        sleep(EXIT_PAUSE).await;
    }

    /// Waits up to `limit` for a moment without calls and console runs.
    async fn becomes_idle(&self, limit: Duration) -> bool {
        let started = Instant::now();
        while self.running() > 0 && started.elapsed() < limit {
            sleep(Duration::from_millis(5)).await;
        }
        self.running() == 0
    }
}

/// Sets `was_frozen` if this process stands still, as it does while the node has frozen its replica.
async fn notice_freezing(was_frozen: &Cell<bool>) -> Infallible {
    const TICK: Duration = Duration::from_millis(500);
    loop {
        let before = Instant::now();
        sleep(TICK).await;
        if before.elapsed() > 3 * TICK {
            was_frozen.set(true);
        }
    }
}

fn shortened(mut failure: Frame) -> Frame {
    let text = String::from_utf8_lossy(&failure.body).into_owned();
    failure.body = text[..text.floor_char_boundary(MAX_EXPLANATION_BYTES)]
        .to_owned()
        .into();
    failure
}

/// Returns the response that a failed call would have, with a status that cannot be mistaken for the watchdog's health.
fn refusal(failure: &Frame) -> Response<Content> {
    let status = StatusCode::UNPROCESSABLE_ENTITY;
    let mut response = parse_response(failure.clone()).unwrap_or_else(|error| error_response(status, error));
    response.status = status;
    response.headers.remove(&[IN_USE]);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_that_other_code_may_have_caused_are_excused() {
        let of_type =
            |kind: &str| Frame::response(format!("500\nx-function-error-type: {kind}"), String::new());
        let in_use = Frame::response("500\nx-bramble-in-use: true".to_owned(), String::new());
        let limit = || GoDuration(Duration::ZERO);
        let usual = Circumstances::default();
        let [mut frozen, mut crowded, mut shared] = [usual; 3];
        (frozen.was_frozen, crowded.lacked_room, shared.shared_files) = (true, true, true);
        let killed = || Failure::Exited(ExitStatus::Killed(9), None).frame();
        for (failure, circumstances, expected) in [
            (of_type("FileExistsError"), usual, None),
            (of_type("FileExistsError"), shared, Some(Excuse::Files)),
            (of_type("SyntaxError"), shared, None),
            (of_type("SyntaxError"), crowded, None),
            (of_type("ValueError"), frozen, None),
            (of_type("BrambleUnavailable"), usual, Some(Excuse::Outage)),
            (in_use, usual, Some(Excuse::Neighbour)),
            (killed(), shared, None),
            (killed(), crowded, Some(Excuse::Neighbour)),
            (Failure::TimedOut(limit(), None).frame(), shared, None),
            (
                Failure::TimedOut(limit(), None).frame(),
                frozen,
                Some(Excuse::Delay),
            ),
            (
                Failure::Starved(limit(), None).frame(),
                usual,
                Some(Excuse::Delay),
            ),
        ] {
            assert_eq!(
                excuse(&failure, circumstances),
                expected,
                "{failure:?} {circumstances:?}"
            );
        }
    }

    #[test]
    fn long_explanation_is_cut_between_characters() {
        let failure = shortened(Frame::response("500".to_owned(), "€".repeat(5000)));
        assert_eq!(failure.body, "€".repeat(MAX_EXPLANATION_BYTES / 3));
    }
}
