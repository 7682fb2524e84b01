//! Response bodies, and the bookkeeping at the end of a call.
//!
//! A mode produces a [`Content`], and a [`ResponseBody`] pairs it with its [`Call`]. Once the last byte is sent or the
//! client disconnects, the call is logged and no longer counts as in flight.

use std::fs::File;
use std::io::{self, Read};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::{BufMut, Bytes, BytesMut};
use http_body::{Body, Frame, SizeHint};
use http1::BoxError;
use hyper::{Method, StatusCode};

use crate::deadline::{Deadline, Limit};
use crate::duration::append_seconds;
use crate::limit::Permit;
use crate::log::{self, HumanSize};
use crate::metrics::Metrics;
use crate::mode::{BufferedAnswer, Output, Reply};

/// The content of a response, as produced by a mode.
pub(crate) enum Content {
    /// A complete body in memory.
    Whole(Bytes),
    /// A complete body that is large enough to be sent in chunks.
    BufferedAnswer(BufferedAnswer),
    /// An upstream body that is forwarded as it arrives.
    Streamed { body: Reply, limit: Option<Limit> },
    /// A process's output, forwarded as it is written.
    Output(Box<Output>),
    /// The next `remaining` bytes of a file.
    File { file: File, left: u64 },
}

/// The chunk size for sending files, in bytes.
const FILE_PIECE: u64 = 64 * 1024;

impl Content {
    pub(crate) fn empty() -> Self {
        Self::Whole(Bytes::new())
    }

    pub(crate) fn text(text: String) -> Self {
        Self::Whole(text.into())
    }

    /// Returns the time limit for content that is still being streamed.
    pub(crate) fn limit(&self) -> Option<Limit> {
        match self {
            Self::Streamed { limit, .. } => *limit,
            Self::Output(output) => output.limit(),
            Self::Whole(_) | Self::BufferedAnswer(_) | Self::File { .. } => None,
        }
    }
}

/// An error that interrupts a response after its headers were sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AnswerError {
    #[error("the function's response was interrupted")]
    Broken(#[source] BoxError),
    #[error("cannot read the response")]
    Unreadable(#[source] io::Error),
}

/// One call, from the request's headers to the end of the response.
pub(crate) struct Call {
    pub(crate) method: Method,
    pub(crate) target: String,
    pub(crate) started: Instant,
    /// The call id, if it should be logged.
    pub(crate) id: Option<String>,
    /// Readiness probes are not logged.
    pub(crate) logged: bool,
    pub(crate) status: StatusCode,
    /// Whether the call failed after its status was sent. Such calls are logged as 500.
    pub(crate) failed: bool,
    pub(crate) sent: u64,
    /// The deadline for closing the connection. Cleared when the call ends.
    pub(crate) deadline: Rc<Deadline>,
    /// Counts the call as in flight until it is dropped.
    pub(crate) permit: Permit,
    /// Where the call is recorded, or `None` for readiness probes.
    pub(crate) metrics: Option<Rc<Metrics>>,
}

impl Drop for Call {
    fn drop(&mut self) {
        self.deadline.clear();
        let took = self.started.elapsed();
        // A truncated response is not recorded with the status that was sent, because the caller sees it as incomplete.
        let status = self.deadline.status_if_cut().unwrap_or(self.status);
        if let Some(metrics) = &self.metrics {
            metrics.record(status, &self.method, took);
        }
        if self.logged {
            let status = if self.failed {
                StatusCode::INTERNAL_SERVER_ERROR
            } else {
                status
            };
            log::batched(|line| self.describe(status, took, line));
        }
    }
}

impl Call {
    /// Appends `GET /path - 200 OK - ContentLength: 6B (0.0012s) [id]` to `line`, without the cost of `format!`.
    fn describe(&self, status: StatusCode, took: Duration, line: &mut String) {
        line.extend([self.method.as_str(), " ", &self.target, " - ", status.as_str()]);
        // Custom status codes have no reason phrase.
        if let Some(name) = status.canonical_reason() {
            line.extend([" ", name]);
        }
        line.push_str(" - ContentLength: ");
        HumanSize(self.sent).append_to(line);
        line.push_str(" (");
        append_seconds::<4>(took, line);
        line.push_str("s)");
        if let Some(id) = &self.id {
            line.extend([" [", id, "]"]);
        }
    }
}

/// The response body that is passed to the connection.
pub(crate) struct Answer {
    content: Content,
    /// `None` for the watchdog's own responses, and after the call has ended.
    call: Option<Box<Call>>,
}

impl Answer {
    pub(crate) fn new(content: Content, call: Option<Box<Call>>) -> Self {
        Self { content, call }
    }

    fn poll_content(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, AnswerError>>> {
        match &mut self.content {
            Content::Whole(all) => {
                let all = std::mem::take(all);
                Poll::Ready((!all.is_empty()).then(|| Ok(Frame::data(all))))
            }
            Content::BufferedAnswer(held) => {
                let piece = held.next_piece().map_err(AnswerError::Unreadable);
                Poll::Ready(piece.transpose().map(|piece| piece.map(Frame::data)))
            }
            Content::Streamed { body, .. } => Pin::new(body)
                .poll_frame(context)
                .map(|frame| frame.map(|frame| frame.map_err(AnswerError::Broken))),
            Content::Output(output) => output
                .poll_piece(context)
                .map(|piece| piece.map(|piece| Ok(Frame::data(piece)))),
            Content::File { file, left } => Poll::Ready(read_piece(file, left).transpose()),
        }
    }

    /// Ends the call once all content has been sent.
    fn complete(&mut self) {
        if let (Content::Output(output), Some(call)) = (&self.content, &mut self.call) {
            call.failed = output.failed();
        }
        self.call = None;
    }
}

/// Reads the next chunk of a file. Fails if the file has shrunk, because its length has already been sent.
fn read_piece(file: &mut File, left: &mut u64) -> Result<Option<Frame<Bytes>>, AnswerError> {
    if *left == 0 {
        return Ok(None);
    }
    let most = (*left).min(FILE_PIECE);
    let mut piece = BytesMut::with_capacity(most as usize).writer();
    let read = io::copy(&mut file.take(most), &mut piece).map_err(AnswerError::Unreadable)?;
    if read == 0 {
        return Err(AnswerError::Unreadable(io::ErrorKind::UnexpectedEof.into()));
    }
    *left -= read;
    Ok(Some(Frame::data(piece.into_inner().freeze())))
}

impl Body for Answer {
    type Data = Bytes;
    type Error = AnswerError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, AnswerError>>> {
        let this = self.get_mut();
        let polled = this.poll_content(context);
        if let Poll::Ready(Some(Ok(frame))) = &polled
            && let (Some(call), Some(data)) = (&mut this.call, frame.data_ref())
        {
            call.sent += data.len() as u64;
        }
        let ended = matches!(polled, Poll::Ready(None)) || (polled.is_ready() && this.is_end_stream());
        if let Poll::Ready(Some(Err(_))) = &polled {
            if let Some(call) = &mut this.call {
                call.failed = true;
            }
        } else if ended {
            this.complete();
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        match &self.content {
            Content::Whole(all) => all.is_empty(),
            Content::BufferedAnswer(held) => held.left() == 0,
            Content::File { left, .. } => *left == 0,
            Content::Output(output) => output.is_over(),
            Content::Streamed { body, .. } => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Whole(all) => SizeHint::with_exact(all.len() as u64),
            Content::BufferedAnswer(held) => SizeHint::with_exact(held.left()),
            Content::File { left, .. } => SizeHint::with_exact(*left),
            Content::Output(output) if output.is_over() => SizeHint::with_exact(0),
            Content::Output(_) => SizeHint::new(),
            Content::Streamed { body, .. } => body.size_hint(),
        }
    }
}

impl Drop for Answer {
    fn drop(&mut self) {
        // A body without content is never polled.
        if self.is_end_stream() {
            self.complete();
        }
    }
}
