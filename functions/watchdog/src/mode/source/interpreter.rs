//! One process that runs a version of the code, and the calls that it has.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream as Pair;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use rustix::process::Signal;
use tokio::io::{BufReader, BufWriter};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::{Semaphore, SetOnce, mpsc, oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::timeout;

use super::frame::{ASK, Frame, JOB};
use crate::children::{Children, Ended, Group};
use crate::config::{Fprocess, LogFormat};
use crate::log::log;
use crate::mode::http::Forked;

/// How long a process may take to exit once it has closed its side.
const LAST_MOMENTS: Duration = Duration::from_secs(1);

/// A line of the function's code: its file, and its number.
pub(super) type Place = (String, String);

/// A call without a response.
struct Waiting {
    answer: oneshot::Sender<Frame>,
    /// The number of its running jobs.
    jobs: watch::Sender<u32>,
}

/// A running interpreter. Dropped, it is killed with everything it has started.
pub(super) struct Interpreter {
    /// Set once it reads messages: Python takes a second for that on a small Pi.
    started: SetOnce<()>,
    /// Whether it can take a call: it has none, or has said so.
    is_free: Cell<bool>,
    /// Whether it has been asked for that, and has not answered.
    asked: Cell<bool>,
    /// Another number after each message that has come from it since its start; 0 before the first.
    heard: Cell<u32>,
    ended: Cell<Option<Ended>>,
    /// The location of the crash.
    crashed_in: RefCell<Option<Place>>,
    /// The folder of the code.
    folder: String,
    /// Those who wait for answers, by the number of the call.
    calls: RefCell<HashMap<u32, Waiting>>,
    last_call: Cell<u32>,
    outbox: mpsc::UnboundedSender<Frame>,
    /// Gets a permit whenever an interpreter becomes free.
    turns: Rc<Semaphore>,
    /// None once it has ended: its number may be another's then.
    group: RefCell<Option<Group>>,
}

impl Interpreter {
    /// Starts `fprocess` with the folder of the code as its last argument.
    ///
    /// # Errors
    /// When its program cannot be started.
    pub(super) fn start(
        fprocess: &Fprocess,
        folder: &str,
        relaying: LogFormat,
        children: &Rc<Children>,
        turns: &Rc<Semaphore>,
    ) -> io::Result<Rc<Self>> {
        let (ours, theirs) = Pair::pair()?;
        ours.set_nonblocking(true)?;
        let (read, write) = UnixStream::from_std(ours)?.into_split();
        let theirs = OwnedFd::from(theirs).into();
        let Forked { group, when_ended } = Forked::start(fprocess, Some(folder), theirs, relaying, children)?;
        let (outbox, messages) = mpsc::unbounded_channel();
        let interpreter = Rc::new(Self {
            started: SetOnce::new(),
            is_free: Cell::new(false),
            asked: Cell::new(false),
            heard: Cell::new(0),
            ended: Cell::new(None),
            crashed_in: RefCell::default(),
            folder: folder.to_owned(),
            calls: RefCell::default(),
            last_call: Cell::new(0),
            outbox,
            turns: turns.clone(),
            group: RefCell::new(Some(group)),
        });
        spawn_local(send(messages, write));
        spawn_local(listen(Rc::downgrade(&interpreter), read, when_ended));
        // The answer says that it has started.
        interpreter.tell(Frame {
            kind: ASK,
            ..Frame::default()
        });
        // The first call may wait in the socket.
        interpreter.set_free();
        Ok(interpreter)
    }

    /// Whether it has started, and has not ended.
    pub(super) fn is_up(&self) -> bool {
        self.started.initialized() && self.ended().is_none()
    }

    /// Returns once it has started.
    pub(super) async fn started(&self) {
        self.started.wait().await;
    }

    /// Makes it take a call, if it can.
    pub(super) fn take(&self) -> bool {
        self.is_free.replace(false)
    }

    pub(super) fn set_free(&self) {
        if !self.is_free.replace(true) {
            self.turns.add_permits(1);
        }
    }

    /// Asks whether it can take another call. It does not answer while it hangs.
    pub(super) fn ask(&self) {
        if !self.is_free.get() && !self.asked.replace(true) {
            self.tell(Frame {
                kind: ASK,
                ..Frame::default()
            });
        }
    }

    pub(super) fn calls_under_way(&self) -> usize {
        self.calls.borrow().len()
    }

    /// Changes with each message that comes from it: it hangs while there are none. `None` before the first, while it starts and
    /// loads the code.
    pub(super) fn heard(&self) -> Option<u32> {
        Some(self.heard.get()).filter(|heard| *heard != 0)
    }

    /// The process's exit status, once it has exited.
    pub(super) fn ended(&self) -> Option<Ended> {
        self.ended.get()
    }

    /// Returns the location of the crash, if the interpreter reported it.
    pub(super) fn crashed_in(&self) -> Option<Place> {
        self.crashed_in.borrow().clone()
    }

    /// Ends a process that does not listen. Python says where it was.
    pub(super) fn abort(&self) {
        if let Some(group) = &*self.group.borrow() {
            group.signal_leader(Signal::ABORT);
        }
    }

    /// Sends the first message of a call. The answer is lost when the process ends.
    pub(super) fn begin(
        &self,
        kind: u32,
        head: Vec<u8>,
        body: Bytes,
    ) -> (u32, oneshot::Receiver<Frame>, watch::Receiver<u32>) {
        // 0 is no call.
        let call = self.last_call.get().checked_add(1).unwrap_or(1);
        self.last_call.set(call);
        let (sender, answer) = oneshot::channel();
        let (jobs, running_jobs) = watch::channel(0);
        if self.ended.get().is_none() {
            self.calls
                .borrow_mut()
                .insert(call, Waiting { answer: sender, jobs });
        }
        self.tell(Frame {
            kind,
            call,
            head,
            body,
        });
        (call, answer, running_jobs)
    }

    /// Sends a message. An end of the process is noticed by `listen`.
    pub(super) fn tell(&self, frame: Frame) {
        _ = self.outbox.send(frame);
    }

    fn hear(&self, frame: Frame) {
        if frame.is_crash() {
            let text = String::from_utf8_lossy(&frame.body);
            log!("{text}");
            self.crashed_in.replace(place(&text, &self.folder));
            return;
        }
        if frame.kind == JOB {
            if let Some(waiting) = self.calls.borrow().get(&frame.call) {
                let change = if frame.body == "+" { 1 } else { -1 };
                waiting
                    .jobs
                    .send_modify(|jobs| *jobs = jobs.saturating_add_signed(change));
            }
            return;
        }
        if self.started.set(()).is_ok() {
            return;
        }
        self.heard.set(self.heard.get().wrapping_add(1).max(1));
        if frame.is_answer() {
            let waiting = self.calls.borrow_mut().remove(&frame.call);
            // The caller may have stopped waiting.
            _ = waiting.map(|waiting| waiting.answer.send(frame));
            // The state of the other calls is unknown.
            if self.calls_under_way() > 0 {
                return;
            }
        } else {
            self.asked.set(false);
        }
        self.set_free();
    }
}

/// The first line of the code in `folder` that a trace of Python's names: `File "FOLDER/handler.py", line 3 in handle`.
fn place(trace: &str, folder: &str) -> Option<Place> {
    let (_, found) = trace.split_once(&format!("\"{folder}/"))?;
    let (file, rest) = found.split_once("\", line ")?;
    let line = rest.split(|letter: char| !letter.is_ascii_digit()).next()?;
    Some((file.to_owned(), line.to_owned()))
}

/// Sends each message completely, even if its caller stops waiting.
async fn send(mut messages: mpsc::UnboundedReceiver<Frame>, write: OwnedWriteHalf) {
    let mut to = BufWriter::new(write);
    while let Some(frame) = messages.recv().await {
        if frame.write(&mut to).await.is_err() {
            return;
        }
    }
}

/// Passes on what the interpreter says, until it ends.
async fn listen(
    interpreter: Weak<Interpreter>,
    read: OwnedReadHalf,
    mut when_ended: oneshot::Receiver<Ended>,
) {
    let mut hears = pin!(async {
        let mut from = BufReader::new(read);
        while let Ok(frame) = Frame::read(&mut from).await {
            let Some(interpreter) = interpreter.upgrade() else {
                return;
            };
            interpreter.hear(frame);
        }
    });
    let kill_rest = || drop(interpreter.upgrade().map(|interpreter| interpreter.group.take()));
    let ended = tokio::select! {
        () = &mut hears => timeout(LAST_MOMENTS, when_ended).await.ok(),
        ended = &mut when_ended => {
            // Leftover child processes may hold its side open.
            kill_rest();
            _ = timeout(LAST_MOMENTS, hears).await;
            Some(ended)
        }
    };
    kill_rest();
    if let Some(interpreter) = interpreter.upgrade() {
        let ended = ended.and_then(Result::ok);
        interpreter.ended.set(Some(ended.unwrap_or(Ended::Exited(0))));
        // Those who wait for answers learn it.
        drop(interpreter.calls.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_place_of_a_crash_is_in_the_functions_own_code() {
        let trace = "Thread 0x1 (most recent call first):\n  File \"serve.py\", line 98 in receive\n\n\
             Thread 0x2 (most recent call first):\n  File \"/usr/lib/python3/json.py\", line 5 in dumps\n  \
             File \"/home/app/function/7/lib/dice.py\", line 31 in roll\n  File \"/home/app/function/7/handler.py\", line 2 in handle\n";
        let found = place(trace, "/home/app/function/7");
        assert_eq!(found, Some(("lib/dice.py".to_owned(), "31".to_owned())));
        assert_eq!(place("Segmentation fault", "/home/app/function/7"), None);
    }
}
