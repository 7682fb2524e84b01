//! The body type of the gateway's responses. `pool` is here because a body holds its connection, and returns it at the end.

pub(crate) mod capture;
pub(crate) mod drained_body;
pub(crate) mod pool;
pub(crate) mod request_body;

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use http_body_util::{BodyExt as _, combinators::UnsyncBoxBody};
use hyper::body::Incoming;
use transport::BoxError;

use crate::{
    body::pool::PooledBody,
    count::{activity::LocalCall, counters::Call},
};

/// The most of an error that is read. It is longer than what is stored, so that secrets are masked before the cut.
const MAX_READ_BYTES: usize = 64 << 10;

/// Reads an error's body, up to a limit or an interruption.
pub(crate) async fn read_start(mut body: Body) -> Vec<u8> {
    let mut start = Vec::new();
    while start.len() < MAX_READ_BYTES
        && let Some(Ok(frame)) = body.frame().await
    {
        start.extend(frame.into_data().unwrap_or_default());
    }
    start.truncate(MAX_READ_BYTES);
    start
}

/// A response body: a short message, or a replica's streamed data. The call is in flight as long as the body exists.
/// Dropping the body finishes the call and discards any unread data.
#[derive(Debug, Default)]
pub struct Body {
    kind: Kind,
    call: Option<Call>,
    local_call: Option<LocalCall>,
}

#[derive(Default)]
enum Kind {
    #[default]
    Empty,
    Full(Bytes),
    Pooled(PooledBody),
    // These variants are boxed so that the common ones are cheap to move.
    Incoming(Box<Incoming>),
    Hop(Box<transport::ResponseBody>),
    Other(UnsyncBoxBody<Bytes, BoxError>),
}

impl std::fmt::Debug for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Empty => "Empty",
            Self::Full(_) => "Words",
            Self::Pooled(_) => "Pooled",
            Self::Incoming(_) => "Incoming",
            Self::Hop(_) => "Hop",
            Self::Other(_) => "Other",
        })
    }
}

impl Body {
    /// Creates an empty body.
    pub fn empty() -> Self {
        Self::default()
    }

    /// Boxes a body of any other type, for services that share a listener with the gateway.
    pub fn other<B>(body: B) -> Self
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<BoxError>,
    {
        Self::new(Kind::Other(body.map_err(Into::into).boxed_unsync()))
    }

    fn new(kind: Kind) -> Self {
        Self {
            kind,
            call: None,
            local_call: None,
        }
    }

    /// Finishes `call` when this body is dropped.
    pub(crate) fn attach_call(&mut self, call: Call) {
        self.call = Some(call);
    }

    /// Finishes the call at the local replica when this body is dropped, or abandons it if the body is incomplete.
    pub(crate) fn attach_local_call(&mut self, mut call: LocalCall) {
        if self.is_end_stream() {
            call.finish();
        }
        self.local_call = Some(call);
    }
}

impl From<Bytes> for Body {
    fn from(bytes: Bytes) -> Self {
        Self::new(if bytes.is_empty() {
            Kind::Empty
        } else {
            Kind::Full(bytes)
        })
    }
}

impl From<Incoming> for Body {
    fn from(body: Incoming) -> Self {
        Self::new(Kind::Incoming(Box::new(body)))
    }
}

impl From<transport::ResponseBody> for Body {
    fn from(body: transport::ResponseBody) -> Self {
        Self::new(Kind::Hop(Box::new(body)))
    }
}

impl From<PooledBody> for Body {
    fn from(body: PooledBody) -> Self {
        Self::new(Kind::Pooled(body))
    }
}

impl HttpBody for Body {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = match &mut self.kind {
            Kind::Empty => Poll::Ready(None),
            Kind::Full(bytes) => {
                let bytes = std::mem::take(bytes);
                self.kind = Kind::Empty;
                Poll::Ready(Some(Ok(Frame::data(bytes))))
            }
            Kind::Pooled(body) => Pin::new(body).poll_frame(context),
            Kind::Incoming(body) => Pin::new(&mut **body).poll_frame(context).map_err(Into::into),
            Kind::Hop(body) => Pin::new(&mut **body).poll_frame(context),
            Kind::Other(body) => Pin::new(body).poll_frame(context),
        };
        if self.local_call.is_some()
            && (matches!(frame, Poll::Ready(None | Some(Err(_)))) || self.is_end_stream())
            && let Some(call) = &mut self.local_call
        {
            call.finish();
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        match &self.kind {
            Kind::Empty => true,
            Kind::Full(_) => false,
            Kind::Pooled(body) => body.is_end_stream(),
            Kind::Incoming(body) => body.is_end_stream(),
            Kind::Hop(body) => body.is_end_stream(),
            Kind::Other(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.kind {
            Kind::Empty => SizeHint::with_exact(0),
            Kind::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Kind::Pooled(body) => body.size_hint(),
            Kind::Incoming(body) => body.size_hint(),
            Kind::Hop(body) => body.size_hint(),
            Kind::Other(body) => body.size_hint(),
        }
    }
}
