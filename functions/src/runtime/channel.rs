//! The runtime's side of the framed channel to the watchdog. functions/watchdog/src/mode/source/frame.rs defines the
//! format.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process;

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

/// Asks the runtime to load the function's code. The response is empty, unless a trial fails.
pub(super) const LOAD: u32 = 0;
/// A call. The head has the method, URL and headers, one per line.
pub(super) const CALL: u32 = 1;
/// A call has timed out and needs an immediate response. The body holds the time limit.
pub(super) const STOP: u32 = 2;
/// The watchdog has another call to send, and asks the runtime to report when it can take one.
pub(super) const ASK: u32 = 3;

/// The runtime can take another call.
const FREE: u32 = 0;
/// A response. The head has the status and headers, one per line.
const RESPONSE: u32 = 1;
/// A call has started (`+`) or ended (`-`) a job.
const JOB: u32 = 2;
/// The path of a call's working folder, which now belongs to the watchdog.
const FILES: u32 = 3;

/// A message from the watchdog.
#[derive(Debug)]
pub(super) struct Frame {
    pub(super) kind: u32,
    pub(super) call: u32,
    pub(super) head: String,
    pub(super) body: Vec<u8>,
}

impl Frame {
    /// Whether this asks if the code can start. Any other [`LOAD`] only prepares for the first call.
    pub(super) fn is_trial(&self) -> bool {
        self.kind == LOAD && self.head == "trial"
    }
}

/// Receives messages from the watchdog.
pub(super) struct Inbox(BufReader<File>);

/// Sends messages to the watchdog from any thread.
pub(super) struct Outbox(Mutex<BufWriter<File>>);

/// Takes over standard input as the channel, and leaves /dev/null in its place for child processes.
///
/// # Errors
/// If standard input is closed.
pub(super) fn open() -> io::Result<(Inbox, Outbox)> {
    let socket = io::stdin().as_fd().try_clone_to_owned()?;
    let inbox = Inbox(BufReader::new(File::from(socket.try_clone()?)));
    rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
    Ok((inbox, Outbox::new(File::from(socket))))
}

impl Inbox {
    /// Waits for the next message. Exits the process if the watchdog is gone.
    pub(super) fn receive(&mut self) -> Frame {
        self.read().unwrap_or_else(|_| process::exit(0))
    }

    /// Returns the next message if it has started to arrive. Exits the process if the watchdog is gone.
    pub(super) fn try_receive(&mut self) -> Option<Frame> {
        self.has_input().then(|| self.receive())
    }

    fn has_input(&self) -> bool {
        let ready = || {
            poll(
                &mut [PollFd::new(self, PollFlags::IN)],
                Some(&Timespec::default()),
            )
        };
        !self.0.buffer().is_empty() || retry_on_intr(ready) == Ok(1)
    }

    fn read(&mut self) -> io::Result<Frame> {
        let mut numbers = [0; 4];
        for number in &mut numbers {
            let mut bytes = [0; 4];
            self.0.read_exact(&mut bytes)?;
            *number = u32::from_ne_bytes(bytes);
        }
        let [kind, call, head, body] = numbers;
        let head = String::from_utf8_lossy(&self.bytes(head)?).into_owned();
        let body = self.bytes(body)?;
        Ok(Frame {
            kind,
            call,
            head,
            body,
        })
    }

    fn bytes(&mut self, length: u32) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length as usize];
        self.0.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

impl AsFd for Inbox {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.get_ref().as_fd()
    }
}

impl Outbox {
    fn new(socket: File) -> Self {
        Self(Mutex::new(BufWriter::new(socket)))
    }

    /// Returns an outbox that discards all messages. Console runs use it, because they have no channel to the watchdog.
    pub(super) fn discarding() -> io::Result<Self> {
        Ok(Self::new(File::options().write(true).open("/dev/null")?))
    }

    /// Sends the response to a call.
    pub(super) fn respond(&self, call: u32, head: &str, body: &[u8]) {
        self.send(RESPONSE, call, head, body);
    }

    /// Replies to [`ASK`], reporting that the runtime can take another call while earlier calls are still in progress.
    pub(super) fn report_free(&self) {
        self.send(FREE, 0, "", b"");
    }

    /// Pauses or resumes the time limit of a call that waits for a job.
    pub(super) fn announce_job(&self, call: u32, is_start: bool) {
        self.send(JOB, call, "", if is_start { b"+" } else { b"-" });
    }

    /// Gives the watchdog the folder in which a call has written. This must precede the call's response.
    pub(super) fn report_files(&self, call: u32, folder: &Path) {
        self.send(FILES, call, "", folder.as_os_str().as_bytes());
    }

    fn send(&self, kind: u32, call: u32, head: &str, body: &[u8]) {
        let length = |bytes: &[u8]| u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        let numbers = [kind, call, length(head.as_bytes()), length(body)].map(u32::to_ne_bytes);
        let parts = [numbers.as_flattened(), head.as_bytes(), body];
        let mut socket = self.0.lock();
        // Ignore write errors. They mean that the watchdog has exited, which `Inbox::receive` detects.
        _ = parts.iter().try_for_each(|part| socket.write_all(part));
        _ = socket.flush();
    }
}

/// Builds the head and body of an error response, including the file and line if they are known.
pub(super) fn failure(status: u16, location: Option<(&str, &str)>, message: &str) -> (String, Vec<u8>) {
    let head = format!("{status}\ncontent-type: {}\nx-function-failed: true", super::TEXT);
    match location {
        Some((file, line)) => (
            format!("{head}\nx-function-error: {file}:{line}"),
            format!("{file}, line {line}: {message}\n").into_bytes(),
        ),
        None => (head, format!("{message}\n").into_bytes()),
    }
}
