//! The protocol between the watchdog and an interpreter, over a socket that is the interpreter's standard input.
//!
//! Each frame starts with four native-endian 32-bit numbers: its kind, its call id, and the lengths of the head and
//! body that follow. The interpreters' side is in functions/src/runtime (`channel.rs`, and `channel.py` for Python).
//!
//! ```text
//!   LOAD   ►          load the code                      ◄ ANSWER, empty
//!   CALL   ► head: method, target, headers; body         ◄ ANSWER, head: status, headers; body
//!   STOP   ► body: the limit, such as `10s`              ◄ ANSWER, with the line that the call was running
//!   ASK    ► can it accept another call?                 ◄ FREE, as soon as it can
//!                                                        ◄ JOB, body: `+` or `-`, when a call starts or ends a job
//! ```
//!
//! Data that is not a frame is treated as the interpreter's final output, because Python writes its traceback to the
//! socket when it crashes.

use std::io;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::failure::Failure;

pub(super) const LOAD: u32 = 0;
pub(super) const CALL: u32 = 1;
pub(super) const STOP: u32 = 2;
pub(super) const ASK: u32 = 3;

const ANSWER: u32 = 1;
pub(super) const JOB: u32 = 2;
const CRASH: u32 = u32::MAX;

/// The size of the four numbers at the start of a frame, in bytes.
const NUMBERS: usize = 16;

/// The maximum size of a request or response body, which both sides hold in memory.
pub(super) const MOST: usize = 16 << 20;

/// The maximum size of a response head or a crash report.
pub(super) const MOST_HEAD: usize = 1 << 20;

/// A message to or from an interpreter.
#[derive(Debug, Default)]
pub(super) struct Frame {
    pub(super) kind: u32,
    pub(super) call: u32,
    /// The method and target (or the status), followed by the headers, one per line.
    pub(super) head: Vec<u8>,
    pub(super) body: Bytes,
}

impl Frame {
    /// Whether this frame is the response to a call.
    pub(super) fn is_answer(&self) -> bool {
        self.kind == ANSWER
    }

    /// Whether the body is a Python crash report.
    pub(super) fn is_crash(&self) -> bool {
        self.kind == CRASH
    }

    /// Creates a response on behalf of an interpreter.
    pub(super) fn answer(head: String, body: String) -> Self {
        Self {
            kind: ANSWER,
            call: 0,
            head: head.into(),
            body: body.into(),
        }
    }

    /// Reads the next frame. An oversized response is replaced with an error response.
    ///
    /// # Errors
    /// If the stream is closed.
    pub(super) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut bytes = [0; NUMBERS];
        from.read_exact(&mut bytes).await?;
        let mut numbers = bytes.as_chunks().0.iter().map(|four| u32::from_ne_bytes(*four));
        let mut next = || numbers.next().unwrap_or_default();
        let (kind, call, head_length, body_length) = (next(), next(), next() as usize, next() as usize);
        if kind > JOB {
            let mut text = bytes.to_vec();
            // Ignore the reset that occurs if the interpreter exits with unread input.
            _ = from.take(MOST_HEAD as u64).read_to_end(&mut text).await;
            return Ok(Self {
                kind: CRASH,
                body: text.into(),
                ..Self::default()
            });
        }
        let failure = (head_length > MOST_HEAD).then_some(Failure::HeadersTooLarge(head_length));
        if let Some(failure) =
            failure.or((body_length > MOST).then_some(Failure::ResponseTooLarge(body_length)))
        {
            let rest = head_length as u64 + body_length as u64;
            tokio::io::copy(&mut from.take(rest), &mut tokio::io::sink()).await?;
            return Ok(Self {
                call,
                ..failure.frame()
            });
        }
        let mut head = vec![0; head_length];
        from.read_exact(&mut head).await?;
        let mut body = vec![0; body_length];
        from.read_exact(&mut body).await?;
        Ok(Self {
            kind,
            call,
            head,
            body: body.into(),
        })
    }

    /// Writes the frame.
    ///
    /// # Errors
    /// If the interpreter has exited.
    pub(super) async fn write(&self, to: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let length = |length: usize| u32::try_from(length).map_err(io::Error::other);
        let numbers = [
            self.kind,
            self.call,
            length(self.head.len())?,
            length(self.body.len())?,
        ];
        to.write_all(numbers.map(u32::to_ne_bytes).as_flattened()).await?;
        to.write_all(&self.head).await?;
        to.write_all(&self.body).await?;
        to.flush().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(body: usize) -> Frame {
        Frame {
            kind: ANSWER,
            call: 7,
            head: b"200".to_vec(),
            body: vec![1; body].into(),
        }
    }

    async fn there_and_back(frame: Frame) -> Frame {
        let mut bytes = Vec::new();
        frame.write(&mut bytes).await.unwrap();
        Frame::default().write(&mut bytes).await.unwrap();
        let mut from = bytes.as_slice();
        let back = Frame::read(&mut from).await.unwrap();
        assert!(!Frame::read(&mut from).await.unwrap().is_answer());
        assert!(Frame::read(&mut from).await.is_err(), "the end");
        back
    }

    #[tokio::test(flavor = "current_thread")]
    async fn frame_round_trips() {
        let back = there_and_back(answer(3)).await;
        assert!(back.is_answer());
        assert_eq!(
            (back.call, back.head.as_slice(), &back.body[..]),
            (7, &b"200"[..], &[1; 3][..])
        );
    }

    #[tokio::test(flavor = "current_thread")]
    async fn oversized_response_is_skipped_and_becomes_an_error() {
        let back = there_and_back(answer(MOST + 1)).await;
        assert!(back.head.starts_with(b"500\n"));
        assert_eq!(
            &back.body[..],
            b"The response is 17 MiB, but the limit is 16 MiB.\n"
        );
        let head = vec![b'x'; MOST_HEAD + 1];
        let back = there_and_back(Frame { head, ..answer(3) }).await;
        assert_eq!(
            &back.body[..],
            b"The response headers are 2 MiB, but the limit is 1 MiB.\n"
        );
    }

    #[tokio::test(flavor = "current_thread")]
    async fn pythons_crash_output_is_read_to_the_end() {
        let text = "Fatal Python error: Aborted\n\nThread 1 (most recent call first):\n";
        let crash = Frame::read(&mut text.as_bytes()).await.unwrap();
        assert!(crash.is_crash() && !crash.is_answer());
        assert_eq!(crash.body, text);
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_crash_is_reported_even_if_the_interpreter_left_input_unread() {
        let (mut ours, mut theirs) = tokio::net::UnixStream::pair().unwrap();
        ours.write_all(b"never read").await.unwrap();
        let text = "Fatal Python error: Aborted";
        theirs.write_all(text.as_bytes()).await.unwrap();
        drop(theirs);
        assert_eq!(Frame::read(&mut ours).await.unwrap().body, text);
    }
}
