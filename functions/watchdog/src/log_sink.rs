//! Writes log lines to standard output and standard error without blocking, even if the reader is slow or gone.
//!
//! Lines are written immediately while the pipe has room. Otherwise they are queued for a writer thread, which starts
//! on first use. The queue is bounded, so lines that do not fit are dropped, and their number is logged once there is
//! room again. Lines are never reordered.
//!
//! Requests that finish in the same turn of the event loop are logged in one write, because each write wakes the
//! reader.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::IoSlice;
use std::os::fd::BorrowedFd;
use std::sync::OnceLock;
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rustix::event::{PollFd, PollFlags};
use rustix::io::{Errno, ReadWriteFlags};
use rustix::stdio::{stderr, stdout};

/// The queue's capacity in bytes. Each line also counts [`LINE_OVERHEAD`] towards it.
const MAX_QUEUE_BYTES: usize = 256 * 1024;
const LINE_OVERHEAD: usize = 64;

/// How long a slow log reader may block a function's output before the watchdog assumes that nothing reads the log.
/// This allows for storage stalls, which can last for seconds.
const READER_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long the program waits for the queue to drain before it exits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum size of a batch. Writes to a pipe are atomic up to this size (`PIPE_BUF`).
const MAX_BATCH_BYTES: usize = 4096;

/// Tagged lines must be shorter than 16 KiB, because Docker splits longer lines and the second part would have no tag.
const MAX_TAGGED_LINE_LENGTH: usize = 16_000;

/// A prefix for every log line. In a recycled sandbox, the node uses it to distinguish this function's lines from those
/// of other functions that used the sandbox.
static TAG: OnceLock<Vec<u8>> = OnceLock::new();

static SINK: LogSink = LogSink {
    state: Mutex::new(State {
        batch: String::new(),
        batch_writer: None,
        queue: Queue::new(),
        is_busy: false,
        has_writer: false,
        blocking_only: [false; 2],
    }),
    queued: Condvar::new(),
    drained: Condvar::new(),
};

/// One of the watchdog's output streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stream {
    Stdout,
    Stderr,
}

impl Stream {
    fn file(self) -> BorrowedFd<'static> {
        match self {
            Self::Stdout => stdout(),
            Self::Stderr => stderr(),
        }
    }
}

/// Starts every line with `tag` from now on.
pub(crate) fn set_tag(tag: Vec<u8>) {
    _ = TAG.set(tag);
}

pub(crate) fn has_tag() -> bool {
    TAG.get().is_some()
}

fn tagged(lines: &[u8]) -> Cow<'_, [u8]> {
    let Some(tag) = TAG.get() else { return lines.into() };
    let lines = lines.split_inclusive(|byte| *byte == b'\n');
    let mut text = Vec::new();
    for chunk in lines.flat_map(|line| line.chunks(MAX_TAGGED_LINE_LENGTH)) {
        text.extend_from_slice(tag);
        text.extend_from_slice(chunk.strip_suffix(b"\n").unwrap_or(chunk));
        text.push(b'\n');
    }
    text.into()
}

/// Writes or queues a line, which must include its newline. The line is silently dropped if the stream is closed.
pub(crate) fn write(stream: Stream, text: &[u8]) {
    let mut state = SINK.state.lock();
    state.write_batch();
    state.write(stream, text);
}

/// Adds a line to the batch for standard error, which is written after the currently runnable tasks have run.
pub(crate) fn batch(append: impl FnOnce(&mut String)) {
    let mut state = SINK.state.lock();
    let before = state.batch.len();
    append(&mut state.batch);
    if state.batch.len() > MAX_BATCH_BYTES {
        let line = state.batch.split_off(before);
        state.write_batch();
        state.batch = line;
    }
    if let Some(writer) = state.batch_writer.take() {
        writer.wake();
    }
}

/// Writes each pending batch. Runs as a task and never returns.
pub(crate) async fn write_batches() {
    poll_fn(|context| {
        let mut state = SINK.state.lock();
        state.write_batch();
        state.batch_writer = Some(context.waker().clone());
        Poll::Pending
    })
    .await
}

/// Waits until the queue has room for a burst of lines, or until the log appears to have no reader.
pub(crate) async fn wait_for_room() {
    let deadline = Instant::now() + READER_TIMEOUT;
    while SINK.state.lock().queue.needs_backpressure() {
        if Instant::now() >= deadline {
            SINK.state.lock().queue.is_unread = true;
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Flushes the log before exit, waiting at most [`FLUSH_TIMEOUT`].
pub(crate) fn flush() {
    SINK.state.lock().write_batch();
    SINK.drained
        .wait_while_for(&mut SINK.state.lock(), |state| state.is_busy, FLUSH_TIMEOUT);
}

struct LogSink {
    state: Mutex<State>,
    /// `queued` wakes the writer thread. The thread notifies `drained` once it has written every queued line.
    queued: Condvar,
    drained: Condvar,
}

struct State {
    /// Pending lines for standard error, which must be written before any later line. `batch_writer` wakes the task
    /// that writes them.
    batch: String,
    batch_writer: Option<Waker>,
    queue: Queue,
    /// Whether the writer thread still has lines to write. While this is set, callers must queue lines instead of
    /// writing them directly.
    is_busy: bool,
    has_writer: bool,
    /// Streams that do not support non-blocking writes.
    blocking_only: [bool; 2],
}

impl State {
    fn write_batch(&mut self) {
        let mut batch = std::mem::take(&mut self.batch);
        self.write(Stream::Stderr, batch.as_bytes());
        batch.clear();
        batch.shrink_to(2 * MAX_BATCH_BYTES);
        self.batch = batch;
    }

    /// Writes as many lines as possible immediately and queues the rest.
    fn write(&mut self, stream: Stream, lines: &[u8]) {
        let mut lines = &*tagged(lines);
        if !self.is_busy && !lines.is_empty() {
            lines = &lines[self.write_now(stream, lines)..];
        }
        if lines.is_empty() {
            return;
        }
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let text = line.into();
            self.queue.add(Line { stream, text });
        }
        self.is_busy = true;
        if self.has_writer {
            SINK.queued.notify_one();
        } else {
            // If the writer thread cannot be started now, try again when the next line is logged.
            let writer = std::thread::Builder::new().name("log".to_owned());
            self.has_writer = writer.stack_size(64 * 1024).spawn(run_writer).is_ok();
        }
    }

    /// Writes as much as possible without blocking, and returns the number of bytes written.
    fn write_now(&mut self, stream: Stream, text: &[u8]) -> usize {
        let blocking_only = &mut self.blocking_only[stream as usize];
        if *blocking_only {
            return 0;
        }
        // Use a per-call flag, because setting `O_NONBLOCK` would also affect the parent process.
        match rustix::io::pwritev2(
            stream.file(),
            &[IoSlice::new(text)],
            u64::MAX,
            ReadWriteFlags::NOWAIT,
        ) {
            Ok(written) => written,
            Err(Errno::AGAIN | Errno::INTR) => 0,
            Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL) => {
                *blocking_only = true;
                0
            }
            // The stream is broken, so discard the text.
            Err(_) => text.len(),
        }
    }
}

/// Runs the writer thread, which drains the queue with blocking writes.
fn run_writer() {
    let mut state = SINK.state.lock();
    loop {
        if let Some(line) = state.queue.next() {
            drop(state);
            write_all(&line);
            state = SINK.state.lock();
        } else {
            state.is_busy = false;
            SINK.drained.notify_all();
            SINK.queued.wait(&mut state);
        }
    }
}

fn write_all(line: &Line) {
    let file = line.stream.file();
    let mut rest = &*line.text;
    while !rest.is_empty() {
        match rustix::io::write(file, rest) {
            Ok(written @ 1..) => rest = &rest[written..],
            Err(Errno::INTR) => {}
            // Another process made the stream non-blocking, so wait until it is writable.
            Err(Errno::AGAIN) => {
                _ = rustix::event::poll(&mut [PollFd::new(&file, PollFlags::OUT)], None);
            }
            Ok(0) | Err(_) => return,
        }
    }
}

/// The lines waiting to be written.
struct Queue {
    lines: VecDeque<Line>,
    bytes: usize,
    /// The number of dropped lines. New lines are also dropped until a notice with this number is queued, so that the
    /// notice appears exactly where the lines are missing.
    lost: u64,
    /// Whether the log appears to have no reader.
    is_unread: bool,
}

#[derive(Debug, PartialEq, Eq)]
struct Line {
    stream: Stream,
    text: Box<[u8]>,
}

impl Line {
    fn size(&self) -> usize {
        self.text.len() + LINE_OVERHEAD
    }
}

impl Queue {
    const fn new() -> Self {
        Self {
            lines: VecDeque::new(),
            bytes: 0,
            lost: 0,
            is_unread: false,
        }
    }

    /// Queues a line if there is room. An empty queue accepts a line of any length.
    fn add(&mut self, line: Line) {
        let has_room = self.lines.is_empty() || self.bytes + line.size() <= MAX_QUEUE_BYTES;
        if self.lost > 0 || !has_room {
            self.lost += 1;
            return;
        }
        self.bytes += line.size();
        self.lines.push_back(line);
    }

    /// Removes and returns the next line to write.
    fn next(&mut self) -> Option<Line> {
        if self.bytes <= MAX_QUEUE_BYTES / 2 {
            self.is_unread = false;
            let lost = std::mem::take(&mut self.lost);
            if lost > 0 {
                let text =
                    format!("{lost} lines of this log were lost because it was not read fast enough\n");
                self.add(Line {
                    stream: Stream::Stderr,
                    text: tagged(text.as_bytes()).into(),
                });
            }
        }
        let Some(line) = self.lines.pop_front() else {
            // Release the queue's capacity now that it is empty.
            self.lines = VecDeque::new();
            return None;
        };
        self.bytes -= line.size();
        Some(line)
    }

    /// Whether writers should pause to let the queue drain.
    fn needs_backpressure(&self) -> bool {
        !self.is_unread && self.bytes > MAX_QUEUE_BYTES / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(number: usize) -> Line {
        Line {
            stream: Stream::Stdout,
            text: format!("{number:01000}").into_bytes().into(),
        }
    }

    #[test]
    fn dropped_lines_are_replaced_by_a_notice_with_their_count() {
        let mut queue = Queue::new();
        for number in 0..1000 {
            queue.add(line(number));
        }
        let accepted = queue.lines.len();
        assert!(
            (200..260).contains(&accepted) && queue.bytes <= MAX_QUEUE_BYTES,
            "{accepted}"
        );

        assert_eq!(queue.next(), Some(line(0)));
        // The queue has room again, but drops this line because it has not yet reported the earlier dropped lines.
        queue.add(line(1000));
        for number in 1..accepted {
            assert_eq!(queue.next(), Some(line(number)));
        }
        queue.add(line(1001));

        let note = queue.next().unwrap();
        let text = str::from_utf8(&note.text).unwrap();
        assert!(text.starts_with(&format!("{} lines", 1001 - accepted)), "{text}");
        assert_eq!(queue.next(), Some(line(1001)));
        assert_eq!(queue.next(), None);
        assert_eq!((queue.bytes, queue.lost, queue.lines.capacity()), (0, 0, 0));
    }

    #[test]
    fn empty_queue_accepts_an_oversized_line() {
        let mut queue = Queue::new();
        let long = Line {
            stream: Stream::Stderr,
            text: vec![b'x'; 2 * MAX_QUEUE_BYTES].into(),
        };
        queue.add(long);
        queue.add(line(1));

        assert_eq!(queue.lines.len(), 1);
        assert_eq!(queue.lost, 1);
    }

    #[test]
    fn half_full_queue_pauses_writers_only_if_the_log_has_a_reader() {
        let mut queue = Queue::new();
        while !queue.needs_backpressure() {
            queue.add(line(1));
        }
        assert_eq!(queue.lost, 0);
        queue.is_unread = true;
        assert!(!queue.needs_backpressure());

        while queue.next().is_some() {}

        assert!(!queue.is_unread, "the log was read");
    }
}
