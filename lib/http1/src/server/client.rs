//! A connection from a client. It holds no buffers while idle.

use std::{
    future::poll_fn,
    mem::MaybeUninit,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Buf;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    time::{Instant, Sleep, sleep, timeout},
};

use super::{
    Escaping,
    request::{Parsed, Request, parse},
};
use crate::limits::MAX_REQUEST_BYTES;

/// A request must arrive completely within this time to stay on the fast path. The limit allows for clients that write
/// the head and body separately, and wait 40 ms for a delayed ACK in between.
const REQUEST_READ_TIMEOUT: Duration = Duration::from_millis(100);

/// The timeout for sending the TLS `close_notify`, which blocks if the client is not reading.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The next event on a connection.
pub(super) enum Next {
    Ordinary(Request),
    Other,
    /// The client disconnected or was idle for too long.
    Closed,
}

pub(super) struct Client<S> {
    stream: S,
    /// Received bytes that are not part of an accepted request.
    unread: Vec<u8>,
    idle_timeout: Option<Duration>,
    /// The timer is reused across requests, because resetting it is cheap.
    timer: Pin<Box<Sleep>>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    pub(super) fn new(stream: S, idle_timeout: Option<Duration>) -> Self {
        Self {
            stream,
            unread: Vec::new(),
            idle_timeout,
            timer: Box::pin(sleep(Duration::ZERO)),
        }
    }

    /// Waits for the next request. The request takes the fast path only if `accepts` returns `true` for it.
    pub(super) async fn next(&mut self, accepts: impl Fn(&str, &crate::Headers) -> bool) -> Next {
        // How many bytes were parsed, and the time limit that the timer was set to.
        let (mut seen, mut limit) = (0, None);
        poll_fn(|context| {
            loop {
                if self.unread.len() > seen {
                    match parse(&self.unread, &accepts) {
                        Parsed::Complete(request, length) => {
                            self.unread = self.unread[length..].to_vec();
                            return Poll::Ready(Next::Ordinary(request));
                        }
                        Parsed::Other => return Poll::Ready(Next::Other),
                        Parsed::Partial => seen = self.unread.len(),
                    }
                }
                match self.poll_more(context) {
                    Poll::Ready(true) => {}
                    // A client that half-closes in the middle of a request can still read an error response.
                    Poll::Ready(false) if seen > 0 => return Poll::Ready(Next::Other),
                    Poll::Ready(false) => return Poll::Ready(Next::Closed),
                    Poll::Pending => break,
                }
            }
            let (next_limit, on_timeout) = match seen {
                0 => (self.idle_timeout, Next::Closed),
                _ => (Some(REQUEST_READ_TIMEOUT), Next::Other),
            };
            if next_limit != limit {
                let deadline = next_limit.and_then(|next_limit| Instant::now().checked_add(next_limit));
                limit = deadline.and_then(|deadline| {
                    self.timer.as_mut().reset(deadline);
                    next_limit
                });
            }
            match limit {
                Some(_) => self.timer.as_mut().poll(context).map(|()| on_timeout),
                None => Poll::Pending,
            }
        })
        .await
    }

    /// Whether a part of the next request has arrived.
    pub(super) fn has_partial_request(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Reads more data, up to the size limit for a fast-path request. Returns `false` if the connection has closed.
    fn poll_more(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let mut buffer = [MaybeUninit::uninit(); MAX_REQUEST_BYTES];
        let mut read = ReadBuf::uninit(&mut buffer[self.unread.len()..]);
        let outcome = ready!(Pin::new(&mut self.stream).poll_read(context, &mut read));
        self.unread.extend_from_slice(read.filled());
        Poll::Ready(outcome.is_ok() && !read.filled().is_empty())
    }

    /// Waits for `future`, or returns `None` if the client disconnects first. A disconnect is not detected once the
    /// client has pipelined another request.
    pub(super) async fn until_disconnected<F: Future + Unpin>(&mut self, mut future: F) -> Option<F::Output> {
        poll_fn(|context| {
            if let Poll::Ready(output) = Pin::new(&mut future).poll(context) {
                return Poll::Ready(Some(output));
            }
            if self.unread.is_empty() && self.poll_more(context) == Poll::Ready(false) {
                Poll::Ready(None)
            } else {
                Poll::Pending
            }
        })
        .await
    }

    /// Sends `first` and `second`, in one write if possible. Returns `None` if the connection failed.
    pub(super) async fn send(&mut self, first: &[u8], second: &[u8]) -> Option<()> {
        let sent = if second.is_empty() {
            // A plain write is faster than a vectored write of one buffer.
            self.stream.write_all(first).await
        } else {
            self.stream.write_all_buf(&mut Buf::chain(first, second)).await
        };
        sent.ok()?;
        self.stream.flush().await.ok()
    }

    /// Shuts the connection down cleanly.
    pub(super) async fn close(mut self) {
        _ = timeout(CLOSE_TIMEOUT, self.stream.shutdown()).await;
    }

    /// Returns the connection, rewound to the start of the current request.
    pub(super) fn rewind(self) -> Escaping<S> {
        Escaping::with_unread(self.stream, self.unread[..].into())
    }
}
