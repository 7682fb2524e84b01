//! `mode=streaming` runs one process per request, with the body as its input, and streams its output.
//!
//! The status is sent before any output, so it is 200 unless the process cannot be started. If the process fails later,
//! the response simply ends and the log shows 500. On a timeout the connection is closed instead ([`crate::deadline`]),
//! so that the caller can see that the response is incomplete.
//!
//! A scheduled run needs the result more than the stream, so it gets the end of the output once the process has exited.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes, BytesMut};
use http1::Response;
use http1::name::CONTENT_TYPE;
use hyper::{Method, StatusCode};
use tokio::time::timeout;

use super::content::Content;
use super::fork::{Failure, Fork, Running};
use super::{set_duration, timed_error_response};
use crate::children::Children;
use crate::config::{Config, Fprocess};
use crate::deadline::{Limit, Reason};
use crate::duration::GoDuration;
use crate::log::log;
use crate::request::Request;

/// The maximum chunk size. A new buffer is allocated when the current buffer has room for less than an eighth of a
/// chunk.
const CHUNK_SIZE: usize = 16 * 1024;

pub(crate) struct Streaming {
    fork: Fork,
}

impl Streaming {
    pub(crate) fn new(config: &Config, fprocess: &Fprocess, children: Rc<Children>) -> Self {
        Self {
            fork: Fork::new(config, fprocess, children),
        }
    }

    pub(crate) async fn call(&self, request: Request, started: Instant) -> Response<Content> {
        let wants_body = request.head.method != Method::HEAD;
        let is_scheduled = request.head.scheduled.is_some();
        let limit = request.head.exec_timeout(self.fork.exec_timeout);
        let mut running = match self.fork.start(request) {
            Ok(running) => running,
            Err(error) => {
                log!("Function failed: {error}");
                return timed_error_response(StatusCode::INTERNAL_SERVER_ERROR, error, started);
            }
        };
        let upload_started = running.upload_started.take();
        // `Duration::MAX` acts as no limit.
        let max_duration = limit.unwrap_or(Duration::MAX);
        if is_scheduled {
            let end = timeout(max_duration, read_end(running)).await;
            return match end.unwrap_or(Err(Failure::TimedOut(GoDuration(max_duration)))) {
                Ok(end) => {
                    let mut response = Response::new(StatusCode::OK, Content::Whole(end));
                    response.headers.append(CONTENT_TYPE, &self.fork.content_type);
                    set_duration(&mut response.headers, started);
                    response
                }
                Err(error) => {
                    log!("Function failed: {error}");
                    timed_error_response(StatusCode::INTERNAL_SERVER_ERROR, error, started)
                }
            };
        }
        let mut output = Box::new(Output {
            running: Some(running),
            buffer: BytesMut::new(),
            reading: true,
            limit: limit.and_then(|limit| Limit::new(started, limit, Reason::Process(GoDuration(limit)))),
            failed: false,
        });
        if !wants_body {
            // The body of a HEAD response is never polled, so drain the output here to let the process finish.
            let drain = async { while poll_fn(|context| output.poll_chunk(context)).await.is_some() {} };
            if timeout(max_duration, drain).await.is_err() {
                output.fail(&Failure::TimedOut(GoDuration(max_duration)));
            }
        } else if let Some(receiver) = upload_started {
            // Delay the headers, because `100 Continue` cannot be sent after them. On a timeout, the connection aborts
            // the response.
            let readable = poll_fn(|context| output.poll_readable(context));
            let either = async {
                tokio::select! { _ = receiver => {}, () = readable => {} }
            };
            _ = timeout(max_duration, either).await;
        }
        let mut response = Response::new(StatusCode::OK, Content::Output(output));
        response.headers.append(CONTENT_TYPE, &self.fork.content_type);
        response
    }
}

/// Waits for the process to succeed, and returns the last [`CHUNK_SIZE`] bytes of its output.
async fn read_end(mut running: Running) -> Result<Bytes, Failure> {
    let (mut buffer, mut reading, mut end) = (BytesMut::new(), true, BytesMut::new());
    while let Some(chunk) =
        poll_fn(|context| Output::poll_running(&mut running, &mut buffer, &mut reading, context)).await?
    {
        end.extend_from_slice(&chunk);
        end.advance(end.len().saturating_sub(CHUNK_SIZE));
        // A process that never stops writing must not keep the time limit from being checked.
        tokio::task::yield_now().await;
    }
    running.group.detach();
    Ok(end.freeze())
}

/// A running process's output. Dropping it early kills the process and its children.
pub(crate) struct Output {
    /// `None` once the process has finished or failed.
    running: Option<Running>,
    buffer: BytesMut,
    /// Whether stdout is still open. After it closes, only the exit status is awaited.
    reading: bool,
    limit: Option<Limit>,
    failed: bool,
}

impl Output {
    /// Polls for the next chunk. Yields `None` at the end of the output or after a failure.
    pub(crate) fn poll_chunk(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let Some(running) = &mut self.running else {
            return Poll::Ready(None);
        };
        match ready!(Self::poll_running(
            running,
            &mut self.buffer,
            &mut self.reading,
            context
        )) {
            Ok(Some(chunk)) => return Poll::Ready(Some(chunk)),
            Ok(None) => {
                if let Some(running) = self.running.take() {
                    running.group.detach();
                }
            }
            Err(error) => self.fail(&error),
        }
        Poll::Ready(None)
    }

    /// Resolves when the process has written something, or its output has ended.
    fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match &self.running {
            Some(running) => running.stdout.poll_read_ready(context).map(drop),
            None => Poll::Ready(()),
        }
    }

    fn fail(&mut self, error: &Failure) {
        log!("Function failed: {error}");
        self.failed = true;
        self.running = None;
    }

    /// Returns the time limit while the process is still running.
    pub(crate) fn limit(&self) -> Option<Limit> {
        self.limit.filter(|_| !self.is_finished())
    }

    fn poll_running(
        running: &mut Running,
        buffer: &mut BytesMut,
        reading: &mut bool,
        context: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, Failure>> {
        while *reading {
            ready!(running.stdout.poll_read_ready(context)).map_err(Failure::Unreadable)?;
            if buffer.capacity() < CHUNK_SIZE / 8 {
                *buffer = BytesMut::with_capacity(CHUNK_SIZE);
            }
            match running.stdout.try_read_buf(buffer) {
                Ok(0) => *reading = false,
                Ok(_) => return Poll::Ready(Ok(Some(buffer.split().freeze()))),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(Failure::Unreadable(error))),
            }
        }
        let status = ready!(Pin::new(&mut running.exit_receiver).poll(context));
        let status = status.map_err(|error| Failure::Unreadable(io::Error::other(error)))?;
        Poll::Ready(match status {
            _ if running.upload_failed.get() => Err(Failure::IncompleteBody),
            status if status.is_success() => Ok(None),
            status => Err(Failure::Exited(status)),
        })
    }

    /// Whether the output is complete.
    pub(crate) fn is_finished(&self) -> bool {
        self.running.is_none()
    }

    /// Whether the process failed.
    pub(crate) fn failed(&self) -> bool {
        self.failed
    }
}
