//! A client's connection. It has no buffers while nothing is under way.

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
    Rewound,
    request::{LONGEST, Parsed, Request, parse},
};

/// Time within which the rest of an ordinary request follows its beginning. A client that writes head and body apart may wait
/// 40 ms for an acknowledgement in between.
const WHOLE_WITHIN: Duration = Duration::from_millis(100);

/// Time limit for the last words of TLS, which a client that reads nothing never takes.
const CLOSE_LIMIT: Duration = Duration::from_secs(1);

/// The next event on a connection.
pub(super) enum Next {
    Ordinary(Request),
    Other,
    /// The client has left, or has been idle for too long.
    Nothing,
}

pub(super) struct Client<S> {
    stream: S,
    /// Received bytes that are not part of an accepted request.
    unread: Vec<u8>,
    idle_limit: Option<Duration>,
    /// One for all requests: to put it off costs little.
    timer: Pin<Box<Sleep>>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    pub(super) fn new(stream: S, idle_limit: Option<Duration>) -> Self {
        Self {
            stream,
            unread: Vec::new(),
            idle_limit,
            timer: Box::pin(sleep(Duration::ZERO)),
        }
    }

    /// Waits for the next request. One that is not taken does not count as ordinary.
    pub(super) async fn next(&mut self, takes: impl Fn(&str, &crate::Headers) -> bool) -> Next {
        // How many bytes were parsed, and the time limit that the timer was set to.
        let (mut seen, mut limit) = (0, None);
        poll_fn(|context| {
            loop {
                if self.unread.len() > seen {
                    match parse(&self.unread, &takes) {
                        Parsed::Whole(request, length) => {
                            self.unread = self.unread[length..].to_vec();
                            return Poll::Ready(Next::Ordinary(request));
                        }
                        Parsed::Other => return Poll::Ready(Next::Other),
                        Parsed::Partial => seen = self.unread.len(),
                    }
                }
                match self.poll_more(context) {
                    Poll::Ready(true) => {}
                    // A client that has only stopped sending still reads what is wrong with half a request.
                    Poll::Ready(false) if seen > 0 => return Poll::Ready(Next::Other),
                    Poll::Ready(false) => return Poll::Ready(Next::Nothing),
                    Poll::Pending => break,
                }
            }
            let (wanted, late) = match seen {
                0 => (self.idle_limit, Next::Nothing),
                _ => (Some(WHOLE_WITHIN), Next::Other),
            };
            if wanted != limit {
                let end = wanted.and_then(|wanted| Instant::now().checked_add(wanted));
                limit = end.and_then(|end| {
                    self.timer.as_mut().reset(end);
                    wanted
                });
            }
            match limit {
                Some(_) => self.timer.as_mut().poll(context).map(|()| late),
                None => Poll::Pending,
            }
        })
        .await
    }

    /// Whether a part of the next request has arrived.
    pub(super) fn has_begun(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Reads up to the length of an ordinary request; `false` if the connection has ended.
    fn poll_more(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let mut room = [MaybeUninit::uninit(); LONGEST];
        let mut read = ReadBuf::uninit(&mut room[self.unread.len()..]);
        let outcome = ready!(Pin::new(&mut self.stream).poll_read(context, &mut read));
        self.unread.extend_from_slice(read.filled());
        Poll::Ready(outcome.is_ok() && !read.filled().is_empty())
    }

    /// Waits for `future`; `None` if the client leaves before. That goes unnoticed once it has sent a further request.
    pub(super) async fn unless_it_leaves<F: Future + Unpin>(&mut self, mut future: F) -> Option<F::Output> {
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

    /// Sends `first` and `then`, at once if that can be done; `None` if the connection broke.
    pub(super) async fn send(&mut self, first: &[u8], then: &[u8]) -> Option<()> {
        let sent = if then.is_empty() {
            // Quicker in the kernel.
            self.stream.write_all(first).await
        } else {
            self.stream.write_all_buf(&mut Buf::chain(first, then)).await
        };
        sent.ok()?;
        self.stream.flush().await.ok()
    }

    /// Ends the connection in order.
    pub(super) async fn close(mut self) {
        _ = timeout(CLOSE_LIMIT, self.stream.shutdown()).await;
    }

    /// The connection as it was before the present request.
    pub(super) fn rewind(self) -> Rewound<S> {
        Rewound::new(self.unread.into(), self.stream)
    }
}
