//! The HTTP/1.1 client.
//!
//! A connection has no task or channels of its own. It makes progress only while the caller polls the response future
//! or, later, the response body. Polling either one also continues to send the request body, because a function may
//! respond while it is still reading. An unread response therefore applies back-pressure, and dropping a response
//! aborts the exchange.

mod framing;
mod head;
#[cfg(test)]
mod tests;
mod trust;
mod upload;

use std::{
    future::poll_fn,
    io,
    mem::MaybeUninit,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};

use bytes::{Bytes, BytesMut};
use http_body::Body;
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_util::io::poll_read_buf;

use crate::{BoxError, Response};
pub(crate) use framing::{Framing, Step};
pub(crate) use head::may_be_complete;
pub use head::{HeadLimit, RequestHead, take_transfer_encoding};
pub use trust::Trust;
use upload::Upload;

/// The read size starts small and grows while a long body is arriving.
const INITIAL_READ_BYTES: usize = 4 << 10;
const MAX_READ_BYTES: usize = 64 << 10;

/// For this many exchanges on a new connection, the client sends a TCP ACK for each response before the next request.
/// It then stops, because the extra packet per call is costly under sustained load, and only such load exceeds this
/// count.
const ACKNOWLEDGED_EXCHANGES: u32 = 1000;

/// Why an exchange failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The connection was closed before anything was sent.
    #[error("the connection was already closed")]
    NotSent,
    /// The server closed the connection without responding. Without TLS, the client cannot tell whether the close was
    /// deliberate.
    #[error("the connection was closed before a response arrived")]
    Closed,
    /// The connection failed before any of the response arrived.
    #[error("the connection failed before a response arrived")]
    NoResponse,
    /// The connection ended in the middle of the response.
    #[error("the response is incomplete")]
    Incomplete,
    /// The response is not valid HTTP/1.1.
    #[error("the response has {0}")]
    Invalid(&'static str),
    /// The response's body has a transfer coding that cannot be passed on.
    #[error("the response has a Transfer-Encoding other than chunked: use Content-Encoding for compression")]
    UnsupportedEncoding,
    /// Reading the request body failed.
    #[error("the request body was interrupted")]
    Body(#[source] BoxError),
}

/// A client connection and the state of its current exchange.
#[derive(Debug)]
pub struct Connection<S, B> {
    stream: S,
    upload: Upload<B>,
    /// Received bytes that have not been passed on yet.
    received: BytesMut,
    read_size: usize,
    head_limit: HeadLimit,
    /// The remaining part of the response body.
    framing: Framing,
    /// Whether the server accepts another request after this one.
    keep_alive: bool,
    trust: Arc<Trust>,
    /// How many responses have arrived.
    exchanges: u32,
}

impl<S, B> Connection<S, B>
where
    S: AsyncRead + AsyncWrite + Unpin,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
{
    /// Wraps a stream that has not been used yet.
    pub fn new(stream: S, head_limit: HeadLimit) -> Self {
        Self::with_trust(stream, head_limit, Arc::default())
    }

    /// Like [`Self::new`], but shares `trust` with the other connections to the same server.
    pub fn with_trust(stream: S, head_limit: HeadLimit, trust: Arc<Trust>) -> Self {
        Self {
            stream,
            upload: Upload::default(),
            received: BytesMut::new(),
            read_size: INITIAL_READ_BYTES,
            head_limit,
            framing: Framing::Length(0),
            keep_alive: true,
            trust,
            exchanges: 0,
        }
    }

    /// Returns the underlying stream. Do not read from it or write to it directly.
    pub fn get_mut(&mut self) -> &mut S {
        &mut self.stream
    }

    /// Sends a request and returns the response head. Read the body with [`Self::poll_data`].
    pub async fn exchange(&mut self, request: &RequestHead<'_>, body: B) -> Result<Response<()>, Error> {
        self.keep_alive = false;
        let needs_scan = self.exchanges == 0 || !self.trust.is_fully_trusted();
        self.upload.start(request, body, needs_scan);
        let (mut has_received, mut seen) = (false, 0);
        poll_fn(|context| {
            self.upload.send_available(&mut self.stream, context)?;
            loop {
                if may_be_complete(&self.received, seen, self.head_limit.bytes)
                    && let Some(head) = self.take_head(request)?
                {
                    return Poll::Ready(Ok(head));
                }
                seen = self.received.len();
                match ready!(self.poll_read(context)) {
                    Ok(1..) => has_received = true,
                    _ if has_received => return Poll::Ready(Err(Error::Incomplete)),
                    Ok(0) => return Poll::Ready(Err(Error::Closed)),
                    Err(_) => return Poll::Ready(Err(Error::NoResponse)),
                }
            }
        })
        .await
    }

    /// Parses and consumes the response head, if it is complete.
    fn take_head(&mut self, request: &RequestHead<'_>) -> Result<Option<Response<()>>, Error> {
        let parsed = head::parse(&mut self.received, request.method, self.head_limit);
        if matches!(parsed, Err(Error::Invalid(_)))
            && self.exchanges > 0
            && !self.received.starts_with(b"HTTP/")
        {
            // These bytes most likely belong to the previous response.
            self.trust.record_surplus();
        }
        let Some(head) = parsed? else { return Ok(None) };
        if !head.is_framed {
            self.trust.record_foreign_response();
        }
        // Many servers send a body even where HTTP forbids one, and that body may arrive at any time.
        let may_have_surplus = head.has_no_body && !self.trust.is_fully_trusted();
        let may_have_leftover =
            self.upload.has_body && !head.is_framed && trust::leaves_bodies_unread(&head.response.headers);
        self.keep_alive = head.keep_alive && !may_have_surplus && !may_have_leftover;
        self.framing = head.framing;
        self.exchanges = self.exchanges.saturating_add(1);
        Ok(Some(head.response))
    }

    /// Polls for the next chunk of the response body.
    pub fn poll_data(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Error>> {
        self.upload.send_available(&mut self.stream, context)?;
        loop {
            match self.framing.step(&mut self.received)? {
                Step::Data(chunk) => return Poll::Ready(Ok(Some(chunk))),
                Step::End => return Poll::Ready(Ok(None)),
                Step::NeedMore => match ready!(self.poll_read(context)) {
                    Ok(0) if self.framing == Framing::UntilClosed => self.framing = Framing::Length(0),
                    Ok(0) | Err(_) => return Poll::Ready(Err(Error::Incomplete)),
                    Ok(_) => {}
                },
            }
        }
    }

    /// Continues sending the request body without reading the response. Returns `Ready` once the whole body is sent, or
    /// the server stops accepting data.
    pub fn poll_sent(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.upload.send_available(&mut self.stream, context)?;
        let is_over = self.remaining() == Some(0) && !self.keep_alive;
        if is_over || self.upload.is_done() {
            Poll::Ready(Ok(()))
        } else {
            Poll::Pending
        }
    }

    /// Returns the number of bytes left in the response body, if known.
    pub fn remaining(&self) -> Option<u64> {
        match self.framing {
            Framing::Length(bytes) => Some(bytes),
            _ => None,
        }
    }

    /// Finishes the exchange, and returns whether the connection can be reused.
    pub fn finish(&mut self) -> bool {
        let is_open = self.remaining() == Some(0) && self.keep_alive;
        if is_open && !self.received.is_empty() {
            self.trust.record_surplus();
        }
        let is_complete = is_open && self.received.is_empty() && self.upload.finish();
        if self.read_size > INITIAL_READ_BYTES {
            (self.received, self.read_size) = (BytesMut::new(), INITIAL_READ_BYTES);
        }
        is_complete && !self.trust.is_lost() && (self.trust.is_fully_trusted() || !self.upload.may_forge())
    }

    /// Returns whether an idle connection should stay in the pool. Returns `false` if the server has closed this
    /// connection, or has sent extra bytes after a response on any connection. Only I/O events that the runtime has
    /// already seen are considered.
    pub fn is_healthy(&mut self) -> bool {
        let read = self.poll_read(&mut Context::from_waker(Waker::noop()));
        if matches!(read, Poll::Ready(Ok(1..))) {
            self.trust.record_surplus();
        }
        read.is_pending() && !self.trust.is_lost()
    }

    /// Returns whether an idle connection can take another request. Unlike [`Self::is_healthy`], this also checks the
    /// stream's `socket` for unread bytes, unless the server is part of Bramble.
    pub fn is_reusable(&mut self, socket: impl FnOnce(&mut S) -> &mut TcpStream) -> bool {
        let is_healthy = self.is_healthy();
        if !is_healthy || self.trust.is_fully_trusted() {
            return is_healthy;
        }
        let socket = &*socket(&mut self.stream);
        if self.exchanges <= ACKNOWLEDGED_EXCHANGES {
            // Send the TCP ACK now instead of with the next request, because Nagle's algorithm holds back a server's
            // last write until its previous write is acknowledged. If the server is on this machine, any held bytes
            // arrive before this call returns.
            _ = socket.set_quickack(true);
        }
        let peeked = SockRef::from(socket).peek(&mut [MaybeUninit::uninit()]);
        if matches!(peeked, Ok(1..)) {
            self.trust.record_surplus();
        }
        peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        if self.received.capacity() - self.received.len() < self.read_size / 2 {
            self.received.reserve(self.read_size);
        }
        let read = ready!(poll_read_buf(
            Pin::new(&mut self.stream),
            context,
            &mut self.received
        ))?;
        if read >= self.read_size / 2 {
            self.read_size = MAX_READ_BYTES.min(2 * self.read_size);
        }
        Poll::Ready(Ok(read))
    }
}
