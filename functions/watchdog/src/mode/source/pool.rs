//! The interpreters that run one version of the code.
//!
//! One interpreter handles several calls concurrently. If it hangs, another is started for new calls. A call that times
//! out reports the line that was running, and its interpreter is retired.

use std::cell::RefCell;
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
use super::frame::{Frame, STOP};
use super::interpreter::Interpreter;
use super::time_limits::Client;
use crate::children::{Children, Ended};
use crate::config::{Fprocess, LogFormat};
use crate::duration::GoDuration;
use crate::mode::http::START_PATIENCE;

/// How long all interpreters may be unresponsive while a call is waiting, before another one is started.
const SILENCE: Duration = Duration::from_millis(100);

/// The maximum number of interpreters, excluding retired ones.
const MOST_INTERPRETERS: usize = 4;

/// How long an interpreter may take to report the location of a call that has timed out.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// The settings for starting an interpreter, shared by all pools.
pub(super) struct Launcher {
    pub(super) fprocess: Fprocess,
    /// The folder that contains all versions.
    pub(super) folder: PathBuf,
    pub(super) relaying: LogFormat,
    pub(super) children: Rc<Children>,
}

pub(super) struct Pool {
    launcher: Rc<Launcher>,
    pub(super) version: String,
    interpreters: RefCell<Vec<Rc<Interpreter>>>,
    /// One permit per free interpreter. A permit can outlive its interpreter, so a call that finds none free waits
    /// again.
    turns: Rc<Semaphore>,
    /// Cloned by each call that is waiting for an interpreter, so the reference count shows whether there are any.
    line: Rc<()>,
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
            interpreters: RefCell::default(),
            turns: Rc::new(Semaphore::new(0)),
            line: Rc::default(),
            _lock: handlers.find(|handler| handler.try_lock_shared().is_ok()),
        })
    }

    /// Stops each interpreter as soon as it has no calls.
    pub(super) fn retire(&self) {
        self.interpreters.borrow_mut().clear();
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
        let is_starting = !self.interpreters.borrow().iter().any(|one| one.is_up());
        let patience = if is_starting {
            START_PATIENCE
        } else {
            Duration::ZERO
        };
        let mut late = pin!(sleep(limit.saturating_add(patience)));
        let interpreter = tokio::select! {
            found = self.interpreter() => found?,
            () = &mut late => return Err(Failure::TooSlow(GoDuration(limit), None)),
        };
        let is_starting = is_starting || !interpreter.is_up();
        if let Some(client) = &client {
            if client.is_too_late() {
                interpreter.set_free();
                return Err(Failure::CallerTimedOut);
            }
            let own = if is_starting {
                limit.saturating_add(START_PATIENCE)
            } else {
                late.deadline() - Instant::now()
            };
            client.stamp(&mut head, own);
        }
        let (call, mut answer, jobs) = interpreter.begin(kind, head, body);
        let late = async {
            if is_starting {
                _ = timeout(START_PATIENCE, interpreter.started()).await;
                late.set(sleep(limit));
            }
            match client {
                Some(client) => client.outwait(late, limit, jobs).await,
                None => {
                    late.await;
                    limit
                }
            }
        };
        if Rc::strong_count(&self.line) > 1 {
            interpreter.ask();
        }
        let answer = tokio::select! {
            answer = &mut answer => answer,
            limit = late => return self.stop(&interpreter, call, answer, GoDuration(limit)).await,
        };
        self.release();
        let ended = || interpreter.ended().unwrap_or(Ended::Exited(0));
        answer.map_err(|_| Failure::Ended(ended(), interpreter.crashed_in()))
    }

    /// Stops a call that has timed out, and reports the line that it was running. The interpreter gets no new calls and
    /// exits after its last one.
    async fn stop(
        &self,
        interpreter: &Rc<Interpreter>,
        call: u32,
        mut answer: oneshot::Receiver<Frame>,
        limit: GoDuration,
    ) -> Result<Frame, Failure> {
        self.interpreters
            .borrow_mut()
            .retain(|other| !Rc::ptr_eq(other, interpreter));
        interpreter.tell(Frame {
            kind: STOP,
            call,
            body: limit.to_string().into(),
            ..Frame::default()
        });
        if let Ok(Ok(answer)) = timeout(LAST_WORDS, &mut answer).await {
            return Ok(answer);
        }
        if interpreter.calls_under_way() == 1 {
            // The interpreter is not responding, and no other call needs it.
            interpreter.abort();
            _ = timeout(LAST_WORDS, answer).await;
        }
        Err(Failure::TooSlow(limit, interpreter.crashed_in()))
    }

    /// Waits for a free interpreter and reserves it.
    async fn interpreter(&self) -> Result<Rc<Interpreter>, Failure> {
        loop {
            match self.turns.try_acquire() {
                Ok(turn) => turn.forget(),
                Err(_) => self.wait().await.map_err(Failure::NotStarted)?,
            }
            let interpreters = self.interpreters.borrow();
            let mut living = interpreters.iter().filter(|one| one.ended().is_none());
            if let Some(free) = living.find(|one| one.take()) {
                return Ok(free.clone());
            }
        }
    }

    /// Waits until an interpreter may be free. Starts another if there is none or all of them hang.
    async fn wait(&self) -> io::Result<()> {
        // Reuse one `acquire` future across timeouts, so that the call keeps its place in the queue.
        let _waits = self.line.clone();
        let mut turn = pin!(self.turns.acquire());
        loop {
            let heard = self.ask();
            if heard.is_empty() {
                self.start()?;
            }
            if let Ok(turn) = timeout(SILENCE, turn.as_mut()).await {
                turn.expect("the semaphore is never closed").forget();
                return Ok(());
            }
            let all_hang = heard.iter().all(Option::is_some) && heard == self.ask();
            if all_hang && (1..MOST_INTERPRETERS).contains(&heard.len()) {
                // If another interpreter cannot be started, keep waiting for the existing ones.
                _ = self.start();
            }
        }
    }

    fn start(&self) -> io::Result<()> {
        let Launcher {
            fprocess,
            folder,
            relaying,
            children,
        } = &*self.launcher;
        let folder = folder.join(&self.version);
        let folder = folder.to_str().ok_or(io::ErrorKind::InvalidFilename)?;
        let interpreter = Interpreter::start(fprocess, folder, *relaying, children, &self.turns)?;
        self.interpreters.borrow_mut().push(interpreter);
        Ok(())
    }

    /// Probes each running interpreter, and returns the number of frames received from each.
    fn ask(&self) -> Vec<Option<u32>> {
        let mut interpreters = self.interpreters.borrow_mut();
        interpreters.retain(|interpreter| interpreter.ended().is_none());
        interpreters.iter().for_each(|interpreter| interpreter.ask());
        interpreters
            .iter()
            .map(|interpreter| interpreter.heard())
            .collect()
    }

    /// Shrinks the pool to one interpreter once all of them are idle.
    fn release(&self) {
        let mut interpreters = self.interpreters.borrow_mut();
        if interpreters.len() > 1 && interpreters.iter().all(|one| one.calls_under_way() == 0) {
            interpreters.truncate(1);
        }
    }
}
