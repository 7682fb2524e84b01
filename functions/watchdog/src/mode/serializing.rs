//! `mode=serializing` runs one process per request, with the body as its input and its complete output as the response.

use std::io;
use std::rc::Rc;
use std::time::Instant;

use bytes::BytesMut;
use http1::Response;
use http1::name::CONTENT_TYPE;
use hyper::StatusCode;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::sync::oneshot;

use super::buffered::{BufferBudget, BufferError, BufferedResponse};
use super::content::Content;
use super::fork::{Failure, Fork, Running};
use super::{set_duration, timed_error_response};
use crate::children::{Children, ExitStatus, Group};
use crate::config::{Config, Fprocess};
use crate::duration::GoDuration;
use crate::log::{HumanSize, log};
use crate::request::Request;

/// The initial and maximum size of the output buffer. Most responses are small, and a pipe holds 64 KiB. Longer output
/// goes to a [`BufferedResponse`].
const INITIAL_BUFFER_SIZE: usize = 4 * 1024;
const MAX_BUFFER_SIZE: usize = 64 * 1024;

pub(crate) struct Serializing {
    fork: Fork,
    budget: Rc<BufferBudget>,
}

impl Serializing {
    pub(crate) fn new(config: &Config, fprocess: &Fprocess, children: Rc<Children>) -> Self {
        Self {
            fork: Fork::new(config, fprocess, children),
            budget: BufferBudget::for_system(),
        }
    }

    pub(crate) async fn call(&self, request: Request, started: Instant) -> Response<Content> {
        match self.output(request).await {
            Ok(content) => {
                let mut response = Response::new(StatusCode::OK, content);
                response.headers.append(CONTENT_TYPE, &self.fork.content_type);
                set_duration(&mut response.headers, started);
                response
            }
            Err(error) => {
                log!("Function failed: {error}");
                let status = match error {
                    Failure::IncompleteBody => StatusCode::REQUEST_TIMEOUT,
                    _ => StatusCode::INTERNAL_SERVER_ERROR,
                };
                timed_error_response(status, error, started)
            }
        }
    }

    /// Runs the process and returns its complete output. Dropping the future kills the process and its children.
    async fn output(&self, request: Request) -> Result<Content, Failure> {
        let limit = request.head.exec_timeout(self.fork.exec_timeout);
        let Running {
            stdout,
            group,
            exit_receiver,
            upload_failed,
            ..
        } = self.fork.start(request)?;
        let finished = self.finish(stdout, group, exit_receiver);
        let (content, status) = match limit {
            Some(limit) => tokio::time::timeout(limit, finished)
                .await
                .map_err(|_| Failure::TimedOut(GoDuration(limit)))??,
            None => finished.await?,
        };
        match status {
            _ if upload_failed.get() => Err(Failure::IncompleteBody),
            status if status.is_success() => Ok(content),
            status => Err(Failure::Exited(status)),
        }
    }

    /// Collects all output and then the status of the process.
    async fn finish(
        &self,
        stdout: pipe::Receiver,
        group: Group,
        exit_receiver: oneshot::Receiver<ExitStatus>,
    ) -> Result<(Content, ExitStatus), Failure> {
        let content = self.collect(stdout).await?;
        let status = exit_receiver.await;
        let status = status.map_err(|error| Failure::Unreadable(io::Error::other(error)))?;
        group.detach();
        Ok((content, status))
    }

    /// Reads all output, spilling it to an in-memory file if it is large.
    async fn collect(&self, mut stdout: pipe::Receiver) -> Result<Content, Failure> {
        let mut chunk = BytesMut::with_capacity(INITIAL_BUFFER_SIZE);
        let mut buffered = None;
        loop {
            let read = stdout.read_buf(&mut chunk).await.map_err(Failure::Unreadable)?;
            if read == 0 {
                break;
            }
            if chunk.len() < chunk.capacity() {
                continue;
            }
            if chunk.len() < MAX_BUFFER_SIZE {
                chunk.reserve(MAX_BUFFER_SIZE - chunk.len());
                continue;
            }
            self.spill(&mut buffered, &chunk)?;
            chunk.clear();
        }
        if buffered.is_some() {
            self.spill(&mut buffered, &chunk)?;
        }
        Ok(match buffered {
            Some(buffered) => Content::Buffered(buffered.finish().map_err(Failure::BufferError)?),
            None => Content::Whole(chunk.freeze()),
        })
    }

    fn spill(&self, buffered: &mut Option<BufferedResponse>, chunk: &[u8]) -> Result<(), Failure> {
        let buffered = match buffered {
            Some(buffered) => buffered,
            None => buffered.insert(BufferedResponse::new(&self.budget).map_err(Failure::BufferError)?),
        };
        buffered.append(chunk).map_err(|error| match error {
            BufferError::Full(limit) => Failure::OutputTooLarge(HumanSize(limit)),
            error @ BufferError::NoFile(_) => Failure::BufferError(error),
        })
    }
}
