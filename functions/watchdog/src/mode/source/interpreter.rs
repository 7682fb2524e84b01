//! Manages one interpreter process and its in-flight calls.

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

/// How long a process may take to exit after closing its socket.
const LAST_MOMENTS: Duration = Duration::from_secs(1);

/// A file name and line number in the function's code.
pub(super) type Place = (String, String);

/// A call that is waiting for its response.
struct Waiting {
    answer: oneshot::Sender<Frame>,
    /// The number of jobs that the call is running.
    jobs: watch::Sender<u32>,
}

/// A running interpreter. Dropping it kills the process and its children.
pub(super) struct Interpreter {
    /// Set once the interpreter starts reading frames, which takes Python a second on a small Pi.
    started: SetOnce<()>,
    /// Whether the interpreter can accept a call, because it is idle or has sent `FREE`.
    is_free: Cell<bool>,
    /// Whether an `ASK` frame is awaiting its reply.
    asked: Cell<bool>,
    /// A wrapping count of the frames received after startup. It is 0 only before the first frame.
    heard: Cell<u32>,
    ended: Cell<Option<Ended>>,
    crashed_in: RefCell<Option<Place>>,
    /// The folder that contains the code.
    folder: String,
    /// The in-flight calls, by id.
    calls: RefCell<HashMap<u32, Waiting>>,
    last_call: Cell<u32>,
    outbox: mpsc::UnboundedSender<Frame>,
    /// Gets a permit whenever an interpreter becomes free.
    turns: Rc<Semaphore>,
    /// `None` after the process exits, because its pid may then be reused.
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
        // The reply to this frame shows that the interpreter has started.
        interpreter.tell(Frame {
            kind: ASK,
            ..Frame::default()
        });
        // The first call can be sent straight away, because the socket buffers it.
        interpreter.set_free();
        Ok(interpreter)
    }

    /// Whether the interpreter has started and not yet exited.
    pub(super) fn is_up(&self) -> bool {
        self.started.initialized() && self.ended().is_none()
    }

    /// Waits until the interpreter has started.
    pub(super) async fn started(&self) {
        self.started.wait().await;
    }

    /// Reserves the interpreter for a call. Returns false if it is busy.
    pub(super) fn take(&self) -> bool {
        self.is_free.replace(false)
    }

    pub(super) fn set_free(&self) {
        if !self.is_free.replace(true) {
            self.turns.add_permits(1);
        }
    }

    /// Sends `ASK` to find out when the interpreter can accept another call. A hung interpreter does not reply.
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

    /// Returns a counter of received frames, which stops changing if the interpreter hangs. Returns `None` while it is
    /// starting and loading the code.
    pub(super) fn heard(&self) -> Option<u32> {
        Some(self.heard.get()).filter(|heard| *heard != 0)
    }

    /// Returns the exit status, if the process has exited.
    pub(super) fn ended(&self) -> Option<Ended> {
        self.ended.get()
    }

    /// Returns the location of the crash, if the interpreter reported it.
    pub(super) fn crashed_in(&self) -> Option<Place> {
        self.crashed_in.borrow().clone()
    }

    /// Aborts an unresponsive process, which makes Python print a traceback.
    pub(super) fn abort(&self) {
        if let Some(group) = &*self.group.borrow() {
            group.signal_leader(Signal::ABORT);
        }
    }

    /// Starts a call, and returns its id and receivers for its response and job count. The response channel closes if
    /// the process exits.
    pub(super) fn begin(
        &self,
        kind: u32,
        head: Vec<u8>,
        body: Bytes,
    ) -> (u32, oneshot::Receiver<Frame>, watch::Receiver<u32>) {
        // Skip 0, which marks frames that belong to no call.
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

    /// Queues a frame. Errors are ignored, because `read_frames` detects when the process exits.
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
            // Do not mark the interpreter as free yet, because another call may be blocking it.
            if self.calls_under_way() > 0 {
                return;
            }
        } else {
            self.asked.set(false);
        }
        self.set_free();
    }
}

/// Returns the first location inside `folder` in a Python traceback, such as `File "FOLDER/handler.py", line 3 in
/// handle`.
fn place(trace: &str, folder: &str) -> Option<Place> {
    let (_, found) = trace.split_once(&format!("\"{folder}/"))?;
    let (file, rest) = found.split_once("\", line ")?;
    let line = rest.split(|letter: char| !letter.is_ascii_digit()).next()?;
    Some((file.to_owned(), line.to_owned()))
}

/// Writes each queued frame in full, even if its caller stops waiting.
async fn send(mut messages: mpsc::UnboundedReceiver<Frame>, write: OwnedWriteHalf) {
    let mut to = BufWriter::new(write);
    while let Some(frame) = messages.recv().await {
        if frame.write(&mut to).await.is_err() {
            return;
        }
    }
}

/// Handles the interpreter's frames until it exits.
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
            // Leftover child processes may hold the socket open.
            kill_rest();
            _ = timeout(LAST_MOMENTS, hears).await;
            Some(ended)
        }
    };
    kill_rest();
    if let Some(interpreter) = interpreter.upgrade() {
        let ended = ended.and_then(Result::ok);
        interpreter.ended.set(Some(ended.unwrap_or(Ended::Exited(0))));
        // Dropping the senders fails all pending calls.
        drop(interpreter.calls.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crash_location_is_the_first_frame_in_user_code() {
        let trace = "Thread 0x1 (most recent call first):\n  File \"serve.py\", line 98 in receive\n\n\
             Thread 0x2 (most recent call first):\n  File \"/usr/lib/python3/json.py\", line 5 in dumps\n  \
             File \"/home/app/function/7/lib/dice.py\", line 31 in roll\n  File \"/home/app/function/7/handler.py\", line 2 in handle\n";
        let found = place(trace, "/home/app/function/7");
        assert_eq!(found, Some(("lib/dice.py".to_owned(), "31".to_owned())));
        assert_eq!(place("Segmentation fault", "/home/app/function/7"), None);
    }
}
