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

use super::buffered::{BufferBudget, BufferError, BufferedAnswer};
use super::fork::{Failure, Fork, Running};
use super::{failure, set_duration};
use crate::children::{Children, Ended, Group};
use crate::config::{Config, Fprocess};
use crate::duration::GoDuration;
use crate::log::{HumanSize, log};
use crate::request::Request;
use crate::response::Content;

/// The initial and maximum size of the output buffer. Most responses are small, and a pipe holds 64 KiB. Longer output
/// goes to a [`BufferedResponse`].
const FIRST: usize = 4 * 1024;
const LARGEST: usize = 64 * 1024;

pub(crate) struct Serializing {
    fork: Fork,
    room: Rc<BufferBudget>,
}

impl Serializing {
    pub(crate) fn new(config: &Config, fprocess: &Fprocess, children: Rc<Children>) -> Self {
        Self {
            fork: Fork::new(config, fprocess, children),
            room: BufferBudget::of_machine(),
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
            Err(why) => {
                log!("Function failed: {why}");
                let status = match why {
                    Failure::NoBody => StatusCode::REQUEST_TIMEOUT,
                    _ => StatusCode::INTERNAL_SERVER_ERROR,
                };
                failure(status, why, started)
            }
        }
    }

    /// Runs the process and returns its complete output. Dropping the future kills the process and its children.
    async fn output(&self, request: Request) -> Result<Content, Failure> {
        let Running {
            stdout,
            group,
            when_ended,
            body_broke,
            ..
        } = self.fork.start(request)?;
        let finished = self.finish(stdout, group, when_ended);
        let (content, ended) = match self.fork.exec_timeout {
            Some(limit) => tokio::time::timeout(limit, finished)
                .await
                .map_err(|_| Failure::TooLong(GoDuration(limit)))??,
            None => finished.await?,
        };
        match ended {
            _ if body_broke.get() => Err(Failure::NoBody),
            ended if ended.well() => Ok(content),
            ended => Err(Failure::Ended(ended)),
        }
    }

    /// Collects all output and then the status of the process.
    async fn finish(
        &self,
        stdout: pipe::Receiver,
        group: Group,
        when_ended: oneshot::Receiver<Ended>,
    ) -> Result<(Content, Ended), Failure> {
        let content = self.collect(stdout).await?;
        let ended = when_ended.await;
        let ended = ended.map_err(|lost| Failure::Unreadable(io::Error::other(lost)))?;
        group.let_be();
        Ok((content, ended))
    }

    /// Reads all output, spilling it to an in-memory file if it is large.
    async fn collect(&self, mut stdout: pipe::Receiver) -> Result<Content, Failure> {
        let mut piece = BytesMut::with_capacity(FIRST);
        let mut held = None;
        loop {
            let read = stdout.read_buf(&mut piece).await.map_err(Failure::Unreadable)?;
            if read == 0 {
                break;
            }
            if piece.len() < piece.capacity() {
                continue;
            }
            if piece.len() < LARGEST {
                piece.reserve(LARGEST - piece.len());
                continue;
            }
            self.hold(&mut held, &piece)?;
            piece.clear();
        }
        if held.is_some() {
            self.hold(&mut held, &piece)?;
        }
        Ok(match held {
            Some(held) => Content::BufferedAnswer(held.finished().map_err(Failure::BufferError)?),
            None => Content::Whole(piece.freeze()),
        })
    }

    fn hold(&self, held: &mut Option<BufferedAnswer>, piece: &[u8]) -> Result<(), Failure> {
        let held = match held {
            Some(held) => held,
            None => held.insert(BufferedAnswer::new(&self.room).map_err(Failure::BufferError)?),
        };
        held.add(piece).map_err(|why| match why {
            BufferError::Full(most) => Failure::TooMuch(HumanSize(most)),
            why @ BufferError::NoFile(_) => Failure::BufferError(why),
        })
    }
}
