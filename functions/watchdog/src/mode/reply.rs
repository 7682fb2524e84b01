//! The body of an answer from the server of http mode.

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

/// Dropped before its end, it closes its connection.
pub(crate) enum Reply {
    /// The whole request has been sent.
    Direct(Lease),
    /// The answer began before that. A task sends the rest, since a caller may read nothing until it has sent everything.
    Early {
        /// `None` is the end; without it, the answer broke off.
        pieces: mpsc::Receiver<Option<Bytes>>,
        left: Option<u64>,
    },
    /// On a connection of its own, which hyper drives.
    Apart(Incoming),
}

impl Reply {
    /// The body that follows the head which `lease` has just read.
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

    /// The number of bytes left, if known.
    fn left(&self) -> Option<u64> {
        match self {
            Self::Direct(lease) => lease.remaining(),
            Self::Early { left, .. } => *left,
            Self::Apart(body) => body.size_hint().exact(),
        }
    }
}

/// Sends the rest of the request, also while there is no room for the answer, and for `write_timeout` after its end.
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
