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

use crate::deadline::Deadline;
use crate::duration::append_seconds;
use crate::limit::Permit;
use crate::log::{self, HumanSize};
use crate::metrics::Metrics;
use crate::mode::Content;

/// The chunk size for sending files, in bytes.
const FILE_CHUNK_SIZE: u64 = 64 * 1024;

/// An error that interrupts a response after its headers were sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ResponseError {
    #[error("the function's response was interrupted")]
    Interrupted(#[source] BoxError),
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
    /// Whether the call is logged. This is false for job items and for requests from `kube-probe`.
    pub(crate) logged: bool,
    pub(crate) status: StatusCode,
    /// Whether the call failed after its status was sent. Such calls are logged as 500.
    pub(crate) failed: bool,
    pub(crate) sent: u64,
    /// The deadline for closing the connection. Cleared when the call ends.
    pub(crate) deadline: Rc<Deadline>,
    /// The call counts as in flight until this permit is dropped.
    pub(crate) permit: Permit,
    /// Where the call is recorded, or `None` for readiness probes.
    pub(crate) metrics: Option<Rc<Metrics>>,
}

impl Drop for Call {
    fn drop(&mut self) {
        self.deadline.clear();
        let elapsed = self.started.elapsed();
        // If a timeout truncated the response, record an error status instead of the status that was sent, because the
        // caller received an incomplete response.
        let status = self.deadline.status_if_expired().unwrap_or(self.status);
        if let Some(metrics) = &self.metrics {
            metrics.record(status, &self.method, elapsed);
        }
        if self.logged {
            let status = if self.failed {
                StatusCode::INTERNAL_SERVER_ERROR
            } else {
                status
            };
            log::batched(|line| self.describe(status, elapsed, line));
        }
    }
}

impl Call {
    /// Appends `GET /path - 200 OK - ContentLength: 6B (0.0012s) [id]` to `line`, without the cost of `format!`.
    fn describe(&self, status: StatusCode, elapsed: Duration, line: &mut String) {
        line.extend([self.method.as_str(), " ", &self.target, " - ", status.as_str()]);
        // Custom status codes have no reason phrase.
        if let Some(name) = status.canonical_reason() {
            line.extend([" ", name]);
        }
        line.push_str(" - ContentLength: ");
        HumanSize(self.sent).append_to(line);
        line.push_str(" (");
        append_seconds::<4>(elapsed, line);
        line.push_str("s)");
        if let Some(id) = &self.id {
            line.extend([" [", id, "]"]);
        }
    }
}

/// The response body that is passed to the connection.
pub(crate) struct ResponseBody {
    content: Content,
    /// `None` for the watchdog's own responses, and after the call has ended.
    call: Option<Box<Call>>,
}

impl ResponseBody {
    pub(crate) fn new(content: Content, call: Option<Box<Call>>) -> Self {
        Self { content, call }
    }

    fn poll_content(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, ResponseError>>> {
        match &mut self.content {
            Content::Whole(bytes) => {
                let bytes = std::mem::take(bytes);
                Poll::Ready((!bytes.is_empty()).then(|| Ok(Frame::data(bytes))))
            }
            Content::Buffered(buffered) => {
                let chunk = buffered.next_chunk().map_err(ResponseError::Unreadable);
                Poll::Ready(chunk.transpose().map(|chunk| chunk.map(Frame::data)))
            }
            Content::Streamed { body, .. } => Pin::new(body)
                .poll_frame(context)
                .map(|frame| frame.map(|frame| frame.map_err(ResponseError::Interrupted))),
            Content::Output(output) => output
                .poll_chunk(context)
                .map(|chunk| chunk.map(|chunk| Ok(Frame::data(chunk)))),
            Content::File {
                file,
                remaining: left,
            } => Poll::Ready(read_chunk(file, left).transpose()),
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
fn read_chunk(file: &mut File, remaining: &mut u64) -> Result<Option<Frame<Bytes>>, ResponseError> {
    if *remaining == 0 {
        return Ok(None);
    }
    let chunk_size = (*remaining).min(FILE_CHUNK_SIZE);
    let mut chunk = BytesMut::with_capacity(chunk_size as usize).writer();
    let read = io::copy(&mut file.take(chunk_size), &mut chunk).map_err(ResponseError::Unreadable)?;
    if read == 0 {
        return Err(ResponseError::Unreadable(io::ErrorKind::UnexpectedEof.into()));
    }
    *remaining -= read;
    Ok(Some(Frame::data(chunk.into_inner().freeze())))
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = ResponseError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, ResponseError>>> {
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
            Content::Whole(bytes) => bytes.is_empty(),
            Content::Buffered(buffered) => buffered.remaining() == 0,
            Content::File { remaining: left, .. } => *left == 0,
            Content::Output(output) => output.is_finished(),
            Content::Streamed { body, .. } => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Content::Buffered(buffered) => SizeHint::with_exact(buffered.remaining()),
            Content::File { remaining: left, .. } => SizeHint::with_exact(*left),
            Content::Output(output) if output.is_finished() => SizeHint::with_exact(0),
            Content::Output(_) => SizeHint::new(),
            Content::Streamed { body, .. } => body.size_hint(),
        }
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        // An empty body is never polled, so end the call here.
        if self.is_end_stream() {
            self.complete();
        }
    }
}
