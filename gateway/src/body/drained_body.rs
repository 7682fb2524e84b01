//! Drains the request body of a client that is still sending when the response is ready.
//!
//! A response can be ready early if a function ignores its input or a body is too large. Closing the connection at that
//! point would reset it, and the client would lose the response. The rest of the body is therefore read and discarded,
//! within limits.

use std::{
    any::Any,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::{runtime::Handle, time::timeout};

/// The time and size limits for reading an unwanted body.
const LINGER_TIMEOUT: Duration = Duration::from_secs(30);
const LINGER_BYTES: usize = 256 << 20;

/// A request body that is read to its end even if it is not needed.
#[derive(Debug)]
pub struct DrainedBody {
    incoming: Option<Incoming>,
    guard: Option<Box<dyn Any + Send + Sync>>,
}

impl From<Incoming> for DrainedBody {
    fn from(body: Incoming) -> Self {
        Self {
            incoming: Some(body),
            guard: None,
        }
    }
}

impl DrainedBody {
    /// Holds `guard` until the body has been read completely or is dropped.
    pub fn with_guard(mut self, guard: impl Send + Sync + 'static) -> Self {
        self.guard = Some(Box::new(guard));
        self
    }
}

impl Drop for DrainedBody {
    fn drop(&mut self) {
        if let Some(rest) = self.incoming.take().filter(|rest| !rest.is_end_stream())
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(timeout(LINGER_TIMEOUT, discard(rest)));
        }
    }
}

/// Discards the rest of the body, within the limits.
async fn discard(mut rest: Incoming) {
    let mut bytes = 0;
    while let Some(Ok(frame)) = rest.frame().await {
        bytes += frame.data_ref().map_or(0, Bytes::len);
        if bytes > LINGER_BYTES {
            return;
        }
    }
}

impl Body for DrainedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(body) = &mut self.incoming else {
            return Poll::Ready(None);
        };
        let frame = Pin::new(&mut *body).poll_frame(context);
        if self.guard.is_some() && (matches!(frame, Poll::Ready(None)) || self.is_end_stream()) {
            self.guard = None;
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.incoming
            .as_ref()
            .map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}
