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
pub(crate) enum Reply {
    /// The whole request has been sent.
    Direct(Lease),
    /// The response started before the request was fully sent. A task sends the rest, because a caller may not read
    /// until it has sent everything.
    Early {
        /// `None` marks the end of the body. If the channel closes without it, the response was interrupted.
        pieces: mpsc::Receiver<Option<Bytes>>,
        left: Option<u64>,
    },
    /// The body arrives on a dedicated connection driven by hyper.
    Apart(Incoming),
}

impl Reply {
    /// Creates the body for the response whose headers `lease` has just read.
    pub(super) fn new(mut lease: Lease, write_timeout: Duration) -> Result<Self, Error> {
        let connection = lease.connection();
        if connection
            .poll_sent(&mut Context::from_waker(Waker::noop()))?
            .is_ready()
        {
            return Ok(Self::Direct(lease));
        }
        let left = connection.remaining();
        let (sender, pieces) = mpsc::channel(1);
        spawn_local(send_and_receive(lease, sender, write_timeout));
        Ok(Self::Early { pieces, left })
    }

    /// Returns the number of bytes left, if known.
    fn left(&self) -> Option<u64> {
        match self {
            Self::Direct(lease) => lease.remaining(),
            Self::Early { left, .. } => *left,
            Self::Apart(body) => body.size_hint().exact(),
        }
    }
}

/// Forwards the response while sending the rest of the request. Sending continues while the channel is full, and for up
/// to `write_timeout` after the response ends.
async fn send_and_receive(
    mut lease: Lease,
    pieces: mpsc::Sender<Option<Bytes>>,
    write_timeout: Duration,
) -> Option<()> {
    let connection = lease.connection();
    while connection.remaining() != Some(0) {
        let room = tokio::select! {
            biased;
            room = pieces.reserve() => room.ok()?,
            Err(_) = poll_fn(|context| connection.poll_sent(context)) => return None,
        };
        tokio::select! {
            biased;
            piece = poll_fn(|context| connection.poll_data(context)) => room.send(piece.ok()?),
            () = pieces.closed() => return None,
        }
    }
    let sent = timeout(write_timeout, poll_fn(|context| connection.poll_sent(context)));
    let (_, sent) = tokio::join!(pieces.send(None), sent);
    sent.ok()?.ok()
}

impl Body for Reply {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let piece = match self.get_mut() {
            Self::Direct(lease) => ready!(lease.connection().poll_data(context))?,
            Self::Early { pieces, left } => {
                let piece = ready!(pieces.poll_recv(context)).ok_or(Error::Incomplete)?;
                *left = match &piece {
                    Some(piece) => left.map(|left| left - piece.len() as u64),
                    None => Some(0),
                };
                piece
            }
            Self::Apart(body) => return Pin::new(body).poll_frame(context).map_err(Into::into),
        };
        Poll::Ready(piece.map(Frame::data).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.left() == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.left().map(SizeHint::with_exact).unwrap_or_default()
    }
}
