//! The protocol between the watchdog and an interpreter, over a socket that is the interpreter's standard input.
//!
//! Each frame starts with four native-endian 32-bit numbers: its kind, its call id, and the lengths of the head and
//! body that follow. The interpreters' side is in functions/src/runtime (`channel.rs`, and `channel.py` for Python).
//!
//! ```text
//!   LOAD   ►          prepare for the first call         ◄ ANSWER, empty
//!   LOAD   ► head: `trial`                               ◄ ANSWER, empty, or like that of a failed call
//!   CALL   ► head: method, target, headers; body         ◄ ANSWER, head: status, headers; body
//!   STOP   ► body: the limit, such as `10s`              ◄ ANSWER, with the line that the call was running
//!   ASK    ► can it accept another call?                 ◄ FREE, as soon as it can
//!                                                        ◄ JOB, body: `+` or `-`, when a call starts or ends a job
//!                                                        ◄ FILES, body: a path, before the ANSWER of a call
//! ```
//!
//! A trial compiles a script without running it, and imports a handler without calling it.
//!
//! `FILES` hands over the copy of the code's folder in which a call may have written. The watchdog deletes it.
//!
//! The head of `STOP` is `waiting` if the replica was mostly idle, and `delayed` if the program is not to blame.
//!
//! Data that is not a frame is treated as the interpreter's final output, because Python writes its traceback to the
//! socket when it crashes.

use std::io;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::failure::Failure;
use super::interpreter::Location;
use super::written::Written;

pub(super) const LOAD: u32 = 0;
pub(super) const CALL: u32 = 1;
pub(super) const STOP: u32 = 2;
pub(super) const ASK: u32 = 3;

const ANSWER: u32 = 1;
pub(super) const JOB: u32 = 2;
pub(super) const FILES: u32 = 3;
const CRASH: u32 = u32::MAX;

/// The size of the four numbers at the start of a frame, in bytes.
const PREFIX_BYTES: usize = 16;

/// The maximum size of a request or response body, which both sides hold in memory.
pub(super) const MAX_BODY_BYTES: usize = 16 << 20;

/// The maximum size of a response head or a crash report.
pub(super) const MAX_HEAD_BYTES: usize = 1 << 20;

/// A message to or from an interpreter.
#[derive(Clone, Debug, Default)]
pub(super) struct Frame {
    pub(super) kind: u32,
    pub(super) call: u32,
    /// The method and target (or the status), followed by the headers, one per line.
    pub(super) head: Vec<u8>,
    pub(super) body: Bytes,
    /// The files that the call has changed, if this is its response.
    pub(super) written: Option<Box<Written>>,
}

impl Frame {
    /// Whether this frame is the response to a call.
    pub(super) fn is_response(&self) -> bool {
        self.kind == ANSWER
    }

    /// Whether the body is a Python crash report.
    pub(super) fn is_crash(&self) -> bool {
        self.kind == CRASH
    }

    pub(super) fn is_timeout(&self) -> bool {
        self.head.starts_with(b"504")
    }

    /// Returns a header that a runtime or the watchdog has added to a response.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let mut lines = str::from_utf8(&self.head).ok()?.lines();
        lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    /// Returns the file and line that an error response names.
    pub(super) fn location(&self) -> Option<Location> {
        let (file, line) = self.header("x-function-error")?.rsplit_once(':')?;
        Some((file.to_owned(), line.to_owned()))
    }

    /// Creates a response on behalf of an interpreter.
    pub(super) fn response(head: String, body: String) -> Self {
        Self {
            kind: ANSWER,
            call: 0,
            head: head.into(),
            body: body.into(),
            written: None,
        }
    }

    /// Reads the next frame. An oversized response is replaced with an error response.
    ///
    /// # Errors
    /// If the stream is closed.
    pub(super) async fn read(reader: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut bytes = [0; PREFIX_BYTES];
        reader.read_exact(&mut bytes).await?;
        let mut numbers = bytes.as_chunks().0.iter().map(|word| u32::from_ne_bytes(*word));
        let mut next = || numbers.next().unwrap_or_default();
        let (kind, call, head_length, body_length) = (next(), next(), next() as usize, next() as usize);
        if kind > FILES {
            let mut text = bytes.to_vec();
            // Ignore the "connection reset" error that occurs if the interpreter exits with unread input.
            _ = reader.take(MAX_HEAD_BYTES as u64).read_to_end(&mut text).await;
            return Ok(Self {
                kind: CRASH,
                body: text.into(),
                ..Self::default()
            });
        }
        let failure = (head_length > MAX_HEAD_BYTES).then_some(Failure::HeadersTooLarge(head_length));
        if let Some(failure) =
            failure.or((body_length > MAX_BODY_BYTES).then_some(Failure::ResponseTooLarge(body_length)))
        {
            let rest = head_length as u64 + body_length as u64;
            tokio::io::copy(&mut reader.take(rest), &mut tokio::io::sink()).await?;
            return Ok(Self {
                call,
                ..failure.frame()
            });
        }
        let mut head = vec![0; head_length];
        reader.read_exact(&mut head).await?;
        let mut body = vec![0; body_length];
        reader.read_exact(&mut body).await?;
        Ok(Self {
            kind,
            call,
            head,
            body: body.into(),
            written: None,
        })
    }

    /// Writes the frame, without flushing.
    ///
    /// # Errors
    /// If the interpreter has exited.
    pub(super) async fn write(&self, writer: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let length = |length: usize| u32::try_from(length).map_err(io::Error::other);
        let numbers = [
            self.kind,
            self.call,
            length(self.head.len())?,
            length(self.body.len())?,
        ];
        writer
            .write_all(numbers.map(u32::to_ne_bytes).as_flattened())
            .await?;
        writer.write_all(&self.head).await?;
        writer.write_all(&self.body).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response_frame(body_length: usize) -> Frame {
        Frame {
            kind: ANSWER,
            call: 7,
            head: b"200".to_vec(),
            body: vec![1; body_length].into(),
            written: None,
        }
    }

    async fn round_trip(frame: Frame) -> Frame {
        let mut bytes = Vec::new();
        frame.write(&mut bytes).await.unwrap();
        Frame::default().write(&mut bytes).await.unwrap();
        let mut reader = bytes.as_slice();
        let decoded = Frame::read(&mut reader).await.unwrap();
        assert!(!Frame::read(&mut reader).await.unwrap().is_response());
        assert!(Frame::read(&mut reader).await.is_err(), "expected end of stream");
        decoded
    }

    #[tokio::test(flavor = "current_thread")]
    async fn frame_is_unchanged_after_writing_and_reading() {
        let decoded = round_trip(response_frame(3)).await;
        assert!(decoded.is_response());
        assert_eq!(
            (decoded.call, decoded.head.as_slice(), &decoded.body[..]),
            (7, &b"200"[..], &[1; 3][..])
        );
    }

    #[tokio::test(flavor = "current_thread")]
    async fn oversized_response_is_skipped_and_becomes_an_error() {
        let decoded = round_trip(response_frame(MAX_BODY_BYTES + 1)).await;
        assert!(decoded.head.starts_with(b"500\n"));
        assert_eq!(
            &decoded.body[..],
            b"The response is 17 MiB, but the limit is 16 MiB.\n"
        );
        let head = vec![b'x'; MAX_HEAD_BYTES + 1];
        let decoded = round_trip(Frame {
            head,
            ..response_frame(3)
        })
        .await;
        assert_eq!(
            &decoded.body[..],
            b"The response headers are 2 MiB, but the limit is 1 MiB.\n"
        );
    }

    #[tokio::test(flavor = "current_thread")]
    async fn python_crash_output_is_read_in_full() {
        let text = "Fatal Python error: Aborted\n\nThread 1 (most recent call first):\n";
        let crash = Frame::read(&mut text.as_bytes()).await.unwrap();
        assert!(crash.is_crash() && !crash.is_response());
        assert_eq!(crash.body, text);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn crash_is_reported_even_if_the_interpreter_had_unread_input() {
        let (mut watchdog, mut interpreter) = tokio::net::UnixStream::pair().unwrap();
        watchdog.write_all(b"never read").await.unwrap();
        let text = "Fatal Python error: Aborted";
        interpreter.write_all(text.as_bytes()).await.unwrap();
        drop(interpreter);
        assert_eq!(Frame::read(&mut watchdog).await.unwrap().body, text);
    }
}
