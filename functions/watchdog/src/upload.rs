//! Streams a request body to the function, with a read timeout.
//!
//! If the body is dropped early, the rest is still read and discarded. Otherwise the client would be disconnected while
//! sending and might never see the response, because its operating system discards received data after a connection
//! reset.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use tokio::task::spawn_local;
use tokio::time::{Sleep, sleep};

/// A request body. It fails if the client disconnects or stalls for longer than `read_timeout`.
pub(crate) struct Upload {
    /// The unread bytes of a fully buffered body.
    buffered: Bytes,
    /// The remainder of a streamed body.
    rest: Option<Box<UnreadBody>>,
}

/// A body that is still being received.
struct UnreadBody {
    body: Incoming,
    read_timeout: Option<Duration>,
    /// The timer for `read_timeout`. It runs only while waiting for the client, so a body that arrives in one chunk
    /// needs no timer.
    timer: Option<Pin<Box<Sleep>>>,
}

/// An error while receiving a request body.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UploadError {
    #[error("the request body stalled for longer than read_timeout")]
    Stalled,
    #[error("the request body was interrupted")]
    Interrupted(#[source] hyper::Error),
}

impl Upload {
    pub(crate) fn new(body: Incoming, read_timeout: Option<Duration>) -> Self {
        let rest = (!body.is_end_stream()).then(|| {
            Box::new(UnreadBody {
                body,
                read_timeout,
                timer: None,
            })
        });
        let buffered = Bytes::new();
        Self { buffered, rest }
    }

    pub(crate) fn buffered(whole: Bytes) -> Self {
        Self {
            buffered: whole,
            rest: None,
        }
    }

    pub(crate) fn empty() -> Self {
        Self::buffered(Bytes::new())
    }

    /// Takes the body, leaving an empty one in its place.
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::empty())
    }
}

impl UnreadBody {
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, UploadError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            self.timer = None;
            return Poll::Ready(frame.map(|frame| frame.map_err(UploadError::Interrupted)));
        }
        let Some(timeout) = self.read_timeout else {
            return Poll::Pending;
        };
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(timeout)));
        ready!(timer.as_mut().poll(context));
        Poll::Ready(Some(Err(UploadError::Stalled)))
    }

    /// Reads and discards the rest of the body.
    async fn discard(mut self) {
        while let Some(Ok(_)) = poll_fn(|context| self.poll_frame(context)).await {}
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = UploadError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, UploadError>>> {
        let this = self.get_mut();
        let Some(rest) = &mut this.rest else {
            let buffered = std::mem::take(&mut this.buffered);
            return Poll::Ready((!buffered.is_empty()).then(|| Ok(Frame::data(buffered))));
        };
        let frame = ready!(rest.poll_frame(context));
        if !matches!(frame, Some(Ok(_))) || rest.body.is_end_stream() {
            this.rest = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_none() && self.buffered.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        match &self.rest {
            Some(rest) => rest.body.size_hint(),
            None => SizeHint::with_exact(self.buffered.len() as u64),
        }
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(rest) = self.rest.take() {
            spawn_local(rest.discard());
        }
    }
}
