//! Streams response bodies from the function's server in http mode.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http1::BoxError;
use http1::client::Error;
use hyper::body::Incoming;
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tokio::time::timeout;

use super::pool::Lease;

/// A response body from the function's server. Dropping it early closes its connection.
pub(crate) enum UpstreamBody {
    /// The whole request has been sent.
    Direct(Lease),
    /// The response started before the request was fully sent. A background task sends the rest of the request, because
    /// some callers do not read the response until they have sent everything.
    Early {
        /// The body's chunks, followed by `None`. If the channel closes before `None` arrives, the response was
        /// interrupted.
        chunks: mpsc::Receiver<Option<Bytes>>,
        remaining: Option<u64>,
    },
    /// The body arrives on a dedicated connection driven by hyper.
    Hyper(Incoming),
}

impl UpstreamBody {
    /// Creates the body for the response whose headers `lease` has just read.
    pub(super) fn new(mut lease: Lease, write_timeout: Duration) -> Result<Self, Error> {
        let connection = lease.connection();
        if connection
            .poll_sent(&mut Context::from_waker(Waker::noop()))?
            .is_ready()
        {
            return Ok(Self::Direct(lease));
        }
        let remaining = connection.remaining();
        let (sender, chunks) = mpsc::channel(1);
        spawn_local(send_and_receive(lease, sender, write_timeout));
        Ok(Self::Early { chunks, remaining })
    }

    /// Returns the number of bytes left, if known.
    fn remaining(&self) -> Option<u64> {
        match self {
            Self::Direct(lease) => lease.remaining(),
            Self::Early { remaining: left, .. } => *left,
            Self::Hyper(body) => body.size_hint().exact(),
        }
    }
}

/// Forwards the response while sending the rest of the request. The request continues to be sent even while the
/// `chunks` channel is full, and for up to `write_timeout` after the response ends.
async fn send_and_receive(
    mut lease: Lease,
    chunks: mpsc::Sender<Option<Bytes>>,
    write_timeout: Duration,
) -> Option<()> {
    let connection = lease.connection();
    while connection.remaining() != Some(0) {
        let permit = tokio::select! {
            biased;
            permit = chunks.reserve() => permit.ok()?,
            Err(_) = poll_fn(|context| connection.poll_sent(context)) => return None,
        };
        tokio::select! {
            biased;
            chunk = poll_fn(|context| connection.poll_data(context)) => permit.send(chunk.ok()?),
            () = chunks.closed() => return None,
        }
    }
    let sent = timeout(write_timeout, poll_fn(|context| connection.poll_sent(context)));
    let (_, sent) = tokio::join!(chunks.send(None), sent);
    sent.ok()?.ok()
}

impl Body for UpstreamBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let chunk = match self.get_mut() {
            Self::Direct(lease) => ready!(lease.connection().poll_data(context))?,
            Self::Early { chunks, remaining } => {
                let chunk = ready!(chunks.poll_recv(context)).ok_or(Error::Incomplete)?;
                *remaining = match &chunk {
                    Some(chunk) => remaining.map(|remaining| remaining - chunk.len() as u64),
                    None => Some(0),
                };
                chunk
            }
            Self::Hyper(body) => return Pin::new(body).poll_frame(context).map_err(Into::into),
        };
        Poll::Ready(chunk.map(Frame::data).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining().map(SizeHint::with_exact).unwrap_or_default()
    }
}
