//! The interpreters that run one version of the code.
//!
//! One interpreter handles several calls concurrently. If it hangs, another is started for new calls. When a call times
//! out, the error names the line that was running, and the interpreter is retired, which means that it gets no new
//! calls.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::HANDLERS;
use super::failure::Failure;
use super::frame::{Frame, LOAD, STOP};
use super::interpreter::Interpreter;
use super::time_limits::Client;
use crate::children::{Children, ExitStatus};
use crate::config::{Fprocess, LogFormat};
use crate::duration::GoDuration;
use crate::mode::http::START_TIMEOUT;
use crate::usage::{Sample, Spent};

/// If a call is waiting and all interpreters have been unresponsive for this long, another interpreter is started.
const HANG_TIMEOUT: Duration = Duration::from_millis(100);

/// The maximum number of interpreters, not counting retired interpreters that are only finishing their last calls.
const MAX_INTERPRETERS: usize = 4;

/// How long an interpreter may take to report which line a timed-out call was running.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// A call's use of the processor is measured only after this long, so that quick calls cost nothing. Calls also share
/// any sample that is newer than this.
const SAMPLE_AFTER: Duration = Duration::from_millis(400);

/// The settings for starting an interpreter, shared by all pools.
pub(super) struct Launcher {
    pub(super) fprocess: Fprocess,
    /// The folder that contains all versions.
    pub(super) folder: PathBuf,
    pub(super) log_format: LogFormat,
    pub(super) children: Rc<Children>,
}

pub(super) struct Pool {
    launcher: Rc<Launcher>,
    /// The name of the code's folder.
    pub(super) version: String,
    has_loaded: Cell<bool>,
    interpreters: RefCell<Vec<Rc<Interpreter>>>,
    /// One permit per free interpreter. A permit can be left over from an interpreter that has exited, so a call that
    /// gets a permit but finds no free interpreter waits again.
    available: Rc<Semaphore>,
    /// Each call that is waiting for an interpreter holds a clone, so the reference count shows whether any calls are
    /// waiting.
    waiters: Rc<()>,
    last_sample: RefCell<Option<Rc<Sample>>>,
    /// A shared lock on the handler file, which signals to the node that this version is in use.
    _lock: Option<File>,
}

impl Pool {
    pub(super) fn new(launcher: &Rc<Launcher>, version: &str) -> Rc<Self> {
        let folder = launcher.folder.join(version);
        let mut handlers = HANDLERS.iter().flat_map(|name| File::open(folder.join(name)));
        Rc::new(Self {
            launcher: launcher.clone(),
            version: version.to_owned(),
            has_loaded: Cell::default(),
            interpreters: RefCell::default(),
            available: Rc::new(Semaphore::new(0)),
            waiters: Rc::default(),
            last_sample: RefCell::default(),
            _lock: handlers.find(|handler| handler.try_lock_shared().is_ok()),
        })
    }

    /// Makes each interpreter exit as soon as it has finished its current calls.
    pub(super) fn retire(&self) {
        self.interpreters.borrow_mut().clear();
    }

    /// Retires this pool in favour of one with the same code. Background commands keep running.
    pub(super) fn hand_over_to(&self, next: &Self) {
        next.has_loaded
            .set(next.has_loaded.get() || self.has_loaded.get());
        for interpreter in self.interpreters.take() {
            interpreter.exit_alone();
        }
    }

    /// Whether an interpreter is running.
    pub(super) fn is_up(&self) -> bool {
        let interpreters = self.interpreters.borrow();
        interpreters.iter().any(|interpreter| interpreter.is_up())
    }

    /// Waits until an interpreter is running, or should be.
    pub(super) async fn started(&self) {
        let deadline = Instant::now() + START_TIMEOUT;
        while !self.is_up() && Instant::now() < deadline {
            Box::pin(sleep(HANG_TIMEOUT)).await;
        }
    }

    /// Returns the code's folder, provided that [`Self::load`] has succeeded.
    pub(super) fn loaded(&self) -> Option<&str> {
        self.has_loaded.get().then_some(self.version.as_str())
    }

    /// Makes the first call fast. If loading fails, that call reports the error.
    pub(super) async fn warm_up(&self) {
        _ = self
            .exchange(LOAD, Vec::new(), Bytes::new(), START_TIMEOUT, None)
            .await;
    }

    /// Finds out whether the code can start. Returns the interpreter's explanation if the code is at fault.
    pub(super) async fn load(&self, limit: Duration) -> Result<Option<Frame>, Failure> {
        let response = self
            .exchange(LOAD, b"trial".to_vec(), Bytes::new(), limit, None)
            .await?;
        self.has_loaded.set(response.head.is_empty());
        Ok(Some(response).filter(|response| !response.head.is_empty()))
    }

    /// Returns the size of the largest interpreter, by which the kernel chooses a process to kill.
    pub(super) fn resident_bytes(&self) -> u64 {
        let interpreters = self.interpreters.borrow();
        let sizes = interpreters
            .iter()
            .filter_map(|interpreter| interpreter.resident_bytes());
        sizes.max().unwrap_or_default()
    }

    /// Sends a call to an interpreter and waits for the response.
    pub(super) async fn exchange(
        &self,
        kind: u32,
        mut head: Vec<u8>,
        body: Bytes,
        limit: Duration,
        client: Option<Client>,
    ) -> Result<Frame, Failure> {
        // Starting an interpreter does not count towards the time limit of any call that waits for it.
        let is_starting = !self.is_up();
        let startup_allowance = if is_starting {
            START_TIMEOUT
        } else {
            Duration::ZERO
        };
        let mut timer = pin!(sleep(limit.saturating_add(startup_allowance)));
        let interpreter = tokio::select! {
            found = self.acquire() => found?,
            () = &mut timer => return Err(Failure::TimedOut(GoDuration(limit), None)),
        };
        let is_starting = is_starting || !interpreter.is_up();
        if let Some(client) = &client {
            if client.has_timed_out() {
                interpreter.set_free();
                return Err(Failure::CallerTimedOut);
            }
            let remaining = if is_starting {
                limit.saturating_add(START_TIMEOUT)
            } else {
                timer.deadline() - Instant::now()
            };
            client.append_deadline(&mut head, remaining);
        }
        let (call, mut response, jobs) = interpreter.start_call(kind, head, body);
        let timer = async {
            if is_starting {
                _ = timeout(START_TIMEOUT, interpreter.started()).await;
                timer.set(sleep(limit));
            }
            match client {
                Some(client) => client.wait_for_timeout(timer, limit, jobs).await,
                None => {
                    timer.await;
                    limit
                }
            }
        };
        if Rc::strong_count(&self.waiters) > 1 {
            interpreter.probe();
        }
        let response = tokio::select! {
            response = &mut response => response,
            (allowed, spent) = self.measure(timer, limit) => {
                let is_cut_short = allowed < limit / 2;
                return self.stop(&interpreter, call, response, GoDuration(allowed), spent, is_cut_short).await;
            }
        };
        self.shrink();
        let exit_status = || interpreter.exit_status().unwrap_or(ExitStatus::Exited(0));
        response.map_err(|_| Failure::Exited(exit_status(), interpreter.crash_location()))
    }

    /// Waits for a call's `timer`. Returns its result, and how the replica spent the time.
    async fn measure(&self, timer: impl Future<Output = Duration>, limit: Duration) -> (Duration, Spent) {
        let mut timer = pin!(timer);
        if let Ok(allowed) = timeout(SAMPLE_AFTER.max(limit / 10), &mut timer).await {
            return (allowed, Spent::default());
        }
        let first = self.sample();
        (timer.await, self.sample().since(&first))
    }

    fn sample(&self) -> Rc<Sample> {
        let mut last = self.last_sample.borrow_mut();
        last.take_if(|sample| sample.age() > SAMPLE_AFTER);
        last.get_or_insert_with(|| Rc::new(Sample::take())).clone()
    }

    /// Stops a call that has timed out, and reports the line that it was running. The interpreter gets no new calls and
    /// exits after its last one.
    async fn stop(
        &self,
        interpreter: &Rc<Interpreter>,
        call: u32,
        mut response: oneshot::Receiver<Frame>,
        limit: GoDuration,
        spent: Spent,
        is_cut_short: bool,
    ) -> Result<Frame, Failure> {
        let is_delayed = is_cut_short || spent == Spent::Starved;
        let cause = match spent {
            _ if is_delayed => "delayed",
            Spent::Waiting => "waiting",
            _ => "",
        };
        self.interpreters
            .borrow_mut()
            .retain(|other| !Rc::ptr_eq(other, interpreter));
        interpreter.send(Frame {
            kind: STOP,
            call,
            head: cause.into(),
            body: limit.to_string().into(),
            written: None,
        });
        let failure = |location| match spent {
            Spent::Starved => Failure::Starved(limit, location),
            _ if is_cut_short => Failure::CutShort(limit, location),
            _ => Failure::TimedOut(limit, location),
        };
        if let Ok(Ok(response)) = timeout(STOP_TIMEOUT, &mut response).await {
            if is_delayed && response.is_timeout() {
                return Ok(failure(response.location()).frame());
            }
            return Ok(response);
        }
        if interpreter.calls_in_flight() == 1 {
            // The interpreter is not responding, and no other call needs it.
            interpreter.abort();
            _ = timeout(STOP_TIMEOUT, response).await;
        }
        Err(failure(interpreter.crash_location()))
    }

    /// Waits for a free interpreter and reserves it.
    async fn acquire(&self) -> Result<Rc<Interpreter>, Failure> {
        loop {
            match self.available.try_acquire() {
                Ok(permit) => permit.forget(),
                Err(_) => self.wait().await.map_err(Failure::NotStarted)?,
            }
            let interpreters = self.interpreters.borrow();
            let mut running = interpreters
                .iter()
                .filter(|candidate| candidate.exit_status().is_none());
            if let Some(free) = running.find(|candidate| candidate.try_reserve()) {
                return Ok(free.clone());
            }
        }
    }

    /// Waits until an interpreter is likely to be free. Starts a new interpreter if there are none or all of them are
    /// unresponsive.
    async fn wait(&self) -> io::Result<()> {
        // Reuse one `acquire` future across timeouts, so that the call keeps its place in the queue.
        let _waiter = self.waiters.clone();
        let mut permit = pin!(self.available.acquire());
        loop {
            let frame_counts = self.probe_all();
            if frame_counts.is_empty() {
                self.start()?;
            }
            if let Ok(permit) = timeout(HANG_TIMEOUT, permit.as_mut()).await {
                permit.expect("the semaphore is never closed").forget();
                return Ok(());
            }
            let all_hung = frame_counts.iter().all(Option::is_some) && frame_counts == self.probe_all();
            if all_hung && (1..MAX_INTERPRETERS).contains(&frame_counts.len()) {
                // If another interpreter cannot be started, keep waiting for the existing ones.
                _ = self.start();
            }
        }
    }

    fn start(&self) -> io::Result<()> {
        let Launcher {
            fprocess,
            folder,
            log_format,
            children,
        } = &*self.launcher;
        let folder = folder.join(&self.version);
        let folder = folder.to_str().ok_or(io::ErrorKind::InvalidFilename)?;
        let interpreter = Interpreter::start(fprocess, folder, *log_format, children, &self.available)?;
        self.interpreters.borrow_mut().push(interpreter);
        Ok(())
    }

    /// Probes each running interpreter, and returns the number of frames received from each.
    fn probe_all(&self) -> Vec<Option<u32>> {
        let mut interpreters = self.interpreters.borrow_mut();
        interpreters.retain(|interpreter| interpreter.exit_status().is_none());
        interpreters.iter().for_each(|interpreter| interpreter.probe());
        interpreters
            .iter()
            .map(|interpreter| interpreter.frames_received())
            .collect()
    }

    /// Shrinks the pool to one interpreter once all of them are idle.
    fn shrink(&self) {
        let mut interpreters = self.interpreters.borrow_mut();
        if interpreters.len() > 1
            && interpreters
                .iter()
                .all(|interpreter| interpreter.calls_in_flight() == 0)
        {
            interpreters.truncate(1);
        }
    }
}
