//! Sends a request. The head and any available body data go in one write, and the rest is streamed.

use std::{
    io::{IoSlice, Write as _},
    pin::Pin,
    task::{Context, Poll},
};

use bytes::{Buf as _, Bytes};
use http_body::Body;
use tokio::io::AsyncWrite;

use super::{Error, RequestHead, trust::ForgeryScan};
use crate::BoxError;

/// The maximum capacity of the request head buffer that an idle connection keeps.
const MAX_IDLE_CAPACITY: usize = 2 << 10;

/// The unsent part of a request.
#[derive(Debug)]
pub(super) struct Upload<B> {
    /// The request body, or `None` once it has been fully read.
    body: Option<B>,
    /// The number of body bytes left to read, or `None` for chunked encoding.
    remaining: Option<u64>,
    /// The head or a chunk-size line. The next write consists of `prefix[written..]`, `chunk` and `suffix`.
    prefix: Vec<u8>,
    written: usize,
    chunk: Bytes,
    suffix: &'static [u8],
    pub(super) has_body: bool,
    has_started: bool,
    /// Whether the stream may still be buffering written data, as TLS does.
    needs_flush: bool,
    /// Whether the server has stopped accepting data. It may still have sent a response.
    is_refused: bool,
    /// The scan for forged messages, or `None` if the server is trusted.
    scan: Option<ForgeryScan>,
}

impl<B> Default for Upload<B> {
    fn default() -> Self {
        Self {
            body: None,
            remaining: None,
            prefix: Vec::new(),
            written: 0,
            chunk: Bytes::new(),
            suffix: b"",
            has_body: false,
            has_started: false,
            needs_flush: false,
            is_refused: false,
            scan: None,
        }
    }
}

impl<B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin> Upload<B> {
    /// Starts a new request. The previous request must be finished.
    pub(super) fn start(&mut self, head: &RequestHead<'_>, body: B, needs_scan: bool) {
        self.scan = needs_scan.then(ForgeryScan::default);
        if let Some(scan) = &mut self.scan {
            scan.feed(head.path.as_bytes());
        }
        self.remaining = if body.is_end_stream() {
            Some(0)
        } else {
            body.size_hint().exact()
        };
        self.has_body = self.remaining != Some(0);
        self.body = self.has_body.then_some(body);
        self.has_started = false;
        head.write(self.remaining, &mut self.prefix);
    }

    /// Finishes the request, and returns whether it was sent completely.
    pub(super) fn finish(&mut self) -> bool {
        let is_complete = self.is_done() && !self.is_refused;
        if self.prefix.capacity() > MAX_IDLE_CAPACITY {
            self.prefix = Vec::new();
        }
        is_complete
    }

    /// Returns whether the request could contain a forged HTTP message.
    pub(super) fn may_forge(&self) -> bool {
        self.scan.as_ref().is_some_and(|scan| scan.has_match)
    }

    /// Whether nothing more will be sent.
    pub(super) fn is_done(&self) -> bool {
        self.body.is_none() && !self.has_unsent() && !self.needs_flush
    }

    fn has_unsent(&self) -> bool {
        !self.prefix.is_empty() || !self.chunk.is_empty() || !self.suffix.is_empty()
    }

    /// Sends as much as possible without blocking. `context` is woken when more can be sent.
    pub(super) fn send_available(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
    ) -> Result<(), Error> {
        loop {
            if self.chunk.is_empty() && self.suffix.is_empty() {
                self.queue_next_chunk(context).map_err(Error::Body)?;
            }
            if !self.has_unsent() {
                // A flush error can be ignored here, because it also shows up when the response is read.
                self.needs_flush = self.needs_flush && Pin::new(stream).poll_flush(context).is_pending();
                return Ok(());
            }
            let slices = [&self.prefix[self.written..], &self.chunk, self.suffix].map(IoSlice::new);
            let sent = if self.chunk.is_empty() && self.suffix.is_empty() {
                // A plain write is faster than a vectored write of one buffer.
                Pin::new(&mut *stream).poll_write(context, &slices[0])
            } else {
                Pin::new(&mut *stream).poll_write_vectored(context, &slices)
            };
            match sent {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(bytes @ 1..)) => self.advance(bytes),
                Poll::Ready(_) if !self.has_started => return Err(Error::NotSent),
                Poll::Ready(_) => {
                    *self = Self::default();
                    self.is_refused = true;
                }
            }
        }
    }

    /// Queues the next chunk or the end of the body, if it is ready.
    fn queue_next_chunk(&mut self, context: &mut Context<'_>) -> Result<(), BoxError> {
        while let Some(body) = &mut self.body
            && self.chunk.is_empty()
            && let Poll::Ready(frame) = Pin::new(&mut *body).poll_frame(context)
        {
            let is_last = frame.is_none() || body.is_end_stream();
            // Trailers are not forwarded.
            let chunk = frame.transpose().map_err(Into::into)?;
            let chunk = chunk.and_then(|frame| frame.into_data().ok());
            self.chunk = chunk.unwrap_or_default();
            if let Some(scan) = &mut self.scan {
                scan.feed(&self.chunk);
            }
            let bytes = self.chunk.len() as u64;
            match &mut self.remaining {
                Some(left) if bytes > *left || (is_last && bytes < *left) => {
                    return Err("its length does not match Content-Length".into());
                }
                Some(left) => *left -= bytes,
                None if bytes == 0 => self.suffix = if is_last { b"0\r\n\r\n" } else { b"" },
                None => {
                    write!(self.prefix, "{bytes:x}\r\n")?;
                    self.suffix = if is_last { b"\r\n0\r\n\r\n" } else { b"\r\n" };
                }
            }
            if is_last || self.remaining == Some(0) {
                self.body = None;
            }
        }
        Ok(())
    }

    fn advance(&mut self, mut bytes: usize) {
        (self.has_started, self.needs_flush) = (true, true);
        let mut consume = |length: usize| {
            let part = bytes.min(length);
            bytes -= part;
            part
        };
        self.written += consume(self.prefix.len() - self.written);
        self.chunk.advance(consume(self.chunk.len()));
        self.suffix = &self.suffix[consume(self.suffix.len())..];
        if self.written == self.prefix.len() {
            self.prefix.clear();
            self.written = 0;
        }
        if self.chunk.is_empty() {
            // Drop the sent chunk, because it points into the buffer that will receive the client's next data.
            self.chunk = Bytes::new();
        }
    }
}
