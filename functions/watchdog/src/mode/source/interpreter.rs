//! Manages one interpreter process and its in-flight calls.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream as Pair;
use std::path::Path;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use rustix::process::Signal;
use rustix::stdio::{stderr, stdout};
use tokio::io::{AsyncWriteExt, BufReader, BufWriter};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf, pipe};
use tokio::sync::{Semaphore, SetOnce, mpsc, oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::timeout;

use super::frame::{ASK, FILES, Frame, JOB};
use super::written::Written;
use crate::children::{Children, ExitStatus, Group};
use crate::config::{Fprocess, LogFormat};
use crate::log::{log, relay};
use crate::log_sink::Stream;
use crate::mode::http::Forked;
use crate::parent::Parent;
use crate::usage;

/// How long a process may take to exit after closing its socket.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A file name and line number in the function's code.
pub(super) type Location = (String, String);

/// A call that is waiting for its response.
struct PendingCall {
    response: oneshot::Sender<Frame>,
    /// The number of jobs that the call is running.
    jobs: watch::Sender<u32>,
    written: Option<Box<Written>>,
}

/// A running interpreter. Dropping it kills the process and its children.
pub(super) struct Interpreter {
    /// Set once the interpreter starts reading frames. On a small Pi, Python needs a second to get that far.
    started: SetOnce<()>,
    /// Whether the interpreter can accept a call, because it is idle or has sent `FREE`.
    is_free: Cell<bool>,
    /// Whether an `ASK` frame is awaiting its reply.
    probe_pending: Cell<bool>,
    /// A wrapping count of the frames received after startup. It is 0 only before the first frame.
    frames_received: Cell<u32>,
    exit_status: Cell<Option<ExitStatus>>,
    crash_location: RefCell<Option<Location>>,
    /// The folder that contains the code.
    folder: String,
    /// The in-flight calls, by id.
    calls: RefCell<HashMap<u32, PendingCall>>,
    last_call: Cell<u32>,
    outbox: mpsc::UnboundedSender<Frame>,
    /// The pool's semaphore, to which a permit is added whenever an interpreter becomes free.
    available: Rc<Semaphore>,
    /// `None` after the process exits, because its pid may then be reused.
    group: RefCell<Option<Group>>,
}

impl Interpreter {
    /// Starts `fprocess` with the source code folder as its last argument, or forks an equivalent process.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub(super) fn start(
        fprocess: &Fprocess,
        folder: &str,
        log_format: LogFormat,
        children: &Rc<Children>,
        available: &Rc<Semaphore>,
    ) -> io::Result<Rc<Self>> {
        let (socket, child_socket) = Pair::pair()?;
        socket.set_nonblocking(true)?;
        let (reader, writer) = UnixStream::from_std(socket)?.into_split();
        let stdin = OwnedFd::from(child_socket);
        let Forked { group, exit_receiver } = match fork(fprocess, folder, &stdin, log_format, children) {
            Some(forked) => forked,
            None => Forked::start(fprocess, Some(folder), stdin.into(), log_format, children)?,
        };
        let (outbox, messages) = mpsc::unbounded_channel();
        let interpreter = Rc::new(Self {
            started: SetOnce::new(),
            is_free: Cell::new(false),
            probe_pending: Cell::new(false),
            frames_received: Cell::new(0),
            exit_status: Cell::new(None),
            crash_location: RefCell::default(),
            folder: folder.to_owned(),
            calls: RefCell::default(),
            last_call: Cell::new(0),
            outbox,
            available: available.clone(),
            group: RefCell::new(Some(group)),
        });
        spawn_local(write_frames(messages, writer));
        spawn_local(read_frames(Rc::downgrade(&interpreter), reader, exit_receiver));
        // The reply to this frame shows that the interpreter has started.
        interpreter.send(Frame {
            kind: ASK,
            ..Frame::default()
        });
        // The first call can be sent straight away, because the socket buffers it.
        interpreter.set_free();
        Ok(interpreter)
    }

    /// Whether the interpreter has started and not yet exited.
    pub(super) fn is_up(&self) -> bool {
        self.started.initialized() && self.exit_status().is_none()
    }

    /// Waits until the interpreter has started.
    pub(super) async fn started(&self) {
        self.started.wait().await;
    }

    /// Reserves the interpreter for a call. Returns false if it is busy.
    pub(super) fn try_reserve(&self) -> bool {
        self.is_free.replace(false)
    }

    pub(super) fn set_free(&self) {
        if !self.is_free.replace(true) {
            self.available.add_permits(1);
        }
    }

    /// Sends `ASK` to find out when the interpreter can accept another call. A hung interpreter does not reply.
    pub(super) fn probe(&self) {
        if !self.is_free.get() && !self.probe_pending.replace(true) {
            self.send(Frame {
                kind: ASK,
                ..Frame::default()
            });
        }
    }

    pub(super) fn calls_in_flight(&self) -> usize {
        self.calls.borrow().len()
    }

    /// Returns the number of frames received, which stops changing if the interpreter hangs. Returns `None` while the
    /// interpreter is starting and loading the code.
    pub(super) fn frames_received(&self) -> Option<u32> {
        Some(self.frames_received.get()).filter(|heard| *heard != 0)
    }

    /// Returns the exit status, if the process has exited.
    pub(super) fn exit_status(&self) -> Option<ExitStatus> {
        self.exit_status.get()
    }

    /// Returns the location of the crash, if the interpreter reported it.
    pub(super) fn crash_location(&self) -> Option<Location> {
        self.crash_location.borrow().clone()
    }

    pub(super) fn resident_bytes(&self) -> Option<u64> {
        usage::resident_bytes(self.group.borrow().as_ref()?.leader)
    }

    /// Aborts an unresponsive process, which makes Python print a traceback.
    pub(super) fn abort(&self) {
        if let Some(group) = &*self.group.borrow() {
            group.signal_leader(Signal::ABORT);
        }
    }

    /// Kills an idle interpreter, but not the processes that its calls have left running.
    pub(super) fn exit_alone(&self) {
        if self.calls_in_flight() == 0
            && let Some(group) = self.group.take()
        {
            group.signal_leader(Signal::KILL);
            group.detach();
        }
    }

    /// Starts a call. Returns the call's id, a receiver for the response, and a receiver for the number of jobs that
    /// the call is running. The response channel closes if the process exits.
    pub(super) fn start_call(
        &self,
        kind: u32,
        head: Vec<u8>,
        body: Bytes,
    ) -> (u32, oneshot::Receiver<Frame>, watch::Receiver<u32>) {
        // Skip 0, which marks frames that belong to no call.
        let call = self.last_call.get().checked_add(1).unwrap_or(1);
        self.last_call.set(call);
        let (sender, response) = oneshot::channel();
        let (jobs, running_jobs) = watch::channel(0);
        if self.exit_status.get().is_none() {
            self.calls.borrow_mut().insert(
                call,
                PendingCall {
                    response: sender,
                    jobs,
                    written: None,
                },
            );
        }
        self.send(Frame {
            kind,
            call,
            head,
            body,
            written: None,
        });
        (call, response, running_jobs)
    }

    /// Queues a frame. Errors are ignored, because `read_frames` detects when the process exits.
    pub(super) fn send(&self, frame: Frame) {
        _ = self.outbox.send(frame);
    }

    fn handle_frame(&self, frame: Frame) {
        if frame.is_crash() {
            let text = String::from_utf8_lossy(&frame.body);
            // The mark keeps the cause from those who may only view the function.
            for line in text.lines() {
                log!("stderr: {line}");
            }
            self.crash_location.replace(find_location(&text, &self.folder));
            return;
        }
        if frame.kind == FILES {
            // Read the copy at once, because whatever cleans up the temporary folder would seem to have deleted files.
            let written =
                Written::collect(Path::new(OsStr::from_bytes(&frame.body)), Path::new(&self.folder));
            if let Some(pending) = self.calls.borrow_mut().get_mut(&frame.call) {
                pending.written = written.map(Box::new);
            }
            return;
        }
        if frame.kind == JOB {
            if let Some(pending) = self.calls.borrow().get(&frame.call) {
                let change = if frame.body == "+" { 1 } else { -1 };
                pending
                    .jobs
                    .send_modify(|jobs| *jobs = jobs.saturating_add_signed(change));
            }
            return;
        }
        if self.started.set(()).is_ok() {
            return;
        }
        self.frames_received
            .set(self.frames_received.get().wrapping_add(1).max(1));
        if frame.is_response() {
            let pending = self.calls.borrow_mut().remove(&frame.call);
            if let Some(PendingCall {
                response, written, ..
            }) = pending
            {
                // The caller may have stopped waiting.
                _ = response.send(Frame { written, ..frame });
            }
            // Do not mark the interpreter as free yet, because another call may be blocking it.
            if self.calls_in_flight() > 0 {
                return;
            }
        } else {
            self.probe_pending.set(false);
        }
        self.set_free();
    }
}

/// Forks an interpreter from the sandbox's parent, if it has a working one that can replace `fprocess`.
fn fork(
    fprocess: &Fprocess,
    folder: &str,
    stdin: &OwnedFd,
    log_format: LogFormat,
    children: &Rc<Children>,
) -> Option<Forked> {
    if fprocess.line != Parent::REPLACES || children.parent.borrow().is_none() {
        return None;
    }
    let relayed = |stream| {
        let (sender, receiver) = pipe::pipe().ok()?;
        spawn_local(relay(receiver, stream, log_format));
        sender.into_blocking_fd().ok()
    };
    let (group, exit_receiver) = if log_format.is_relayed() {
        let (output, errors) = (relayed(Stream::Stdout)?, relayed(Stream::Stderr)?);
        children.fork(folder, [stdin.as_fd(), output.as_fd(), errors.as_fd()])?
    } else {
        children.fork(folder, [stdin.as_fd(), stdout(), stderr()])?
    };
    Some(Forked { group, exit_receiver })
}

/// Returns the first location inside `folder` in a Python traceback, such as `File "FOLDER/handler.py", line 3 in
/// handle`.
fn find_location(trace: &str, folder: &str) -> Option<Location> {
    let (_, found) = trace.split_once(&format!("\"{folder}/"))?;
    let (file, rest) = found.split_once("\", line ")?;
    let line = rest.split(|letter: char| !letter.is_ascii_digit()).next()?;
    Some((file.to_owned(), line.to_owned()))
}

/// Writes the queued frames to the interpreter. Each frame is written in full, even if the call that queued it has been
/// cancelled.
async fn write_frames(mut messages: mpsc::UnboundedReceiver<Frame>, socket: OwnedWriteHalf) {
    let mut writer = BufWriter::new(socket);
    while let Some(frame) = messages.recv().await {
        // A call and the `ASK` after it share one write, so that the interpreter wakes only once.
        if frame.write(&mut writer).await.is_err() || (messages.is_empty() && writer.flush().await.is_err()) {
            return;
        }
    }
}

/// Handles the interpreter's frames until it exits.
async fn read_frames(
    interpreter: Weak<Interpreter>,
    socket: OwnedReadHalf,
    mut exit_receiver: oneshot::Receiver<ExitStatus>,
) {
    let mut reading = pin!(async {
        let mut reader = BufReader::new(socket);
        while let Ok(frame) = Frame::read(&mut reader).await {
            let Some(interpreter) = interpreter.upgrade() else {
                return;
            };
            interpreter.handle_frame(frame);
        }
    });
    let kill_group = || drop(interpreter.upgrade().map(|interpreter| interpreter.group.take()));
    let status = tokio::select! {
        () = &mut reading => timeout(EXIT_TIMEOUT, exit_receiver).await.ok(),
        status = &mut exit_receiver => {
            // Leftover child processes may hold the socket open.
            kill_group();
            _ = timeout(EXIT_TIMEOUT, reading).await;
            Some(status)
        }
    };
    kill_group();
    if let Some(interpreter) = interpreter.upgrade() {
        let status = status.and_then(Result::ok);
        interpreter
            .exit_status
            .set(Some(status.unwrap_or(ExitStatus::Exited(0))));
        // Dropping the senders fails all pending calls.
        drop(interpreter.calls.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crash_location_is_the_first_traceback_entry_in_user_code() {
        let trace = "Thread 0x1 (most recent call first):\n  File \"serve.py\", line 98 in receive\n\n\
             Thread 0x2 (most recent call first):\n  File \"/usr/lib/python3/json.py\", line 5 in dumps\n  \
             File \"/home/app/function/7/lib/dice.py\", line 31 in roll\n  File \"/home/app/function/7/handler.py\", line 2 in handle\n";
        let found = find_location(trace, "/home/app/function/7");
        assert_eq!(found, Some(("lib/dice.py".to_owned(), "31".to_owned())));
        assert_eq!(find_location("Segmentation fault", "/home/app/function/7"), None);
    }
}
