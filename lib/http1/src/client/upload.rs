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

/// The largest head buffer that an idle connection retains.
const KEPT: usize = 2 << 10;

/// The unsent part of a request.
#[derive(Debug)]
pub(super) struct Upload<B> {
    /// The request body, or `None` once it has been fully read.
    body: Option<B>,
    /// The number of body bytes left to read, or `None` for chunked encoding.
    left: Option<u64>,
    /// The head or a chunk-size line. The next write consists of `prefix[written..]`, `chunk` and `suffix`.
    before: Vec<u8>,
    written: usize,
    piece: Bytes,
    after: &'static [u8],
    pub(super) has_body: bool,
    is_begun: bool,
    /// Whether the stream may still be buffering written data, as TLS does.
    is_unflushed: bool,
    /// Whether the server has stopped accepting data. It may still have sent a response.
    is_refused: bool,
    /// The scan for forged messages, or `None` if the server is trusted.
    scan: Option<ForgeryScan>,
}

impl<B> Default for Upload<B> {
    fn default() -> Self {
        Self {
            body: None,
            left: None,
            before: Vec::new(),
            written: 0,
            piece: Bytes::new(),
            after: b"",
            has_body: false,
            is_begun: false,
            is_unflushed: false,
            is_refused: false,
            scan: None,
        }
    }
}

impl<B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin> Upload<B> {
    /// Starts a new request. The previous request must be finished.
    pub(super) fn begin(&mut self, head: &RequestHead<'_>, body: B, is_scanned: bool) {
        self.scan = is_scanned.then(ForgeryScan::default);
        if let Some(scan) = &mut self.scan {
            scan.read(head.path.as_bytes());
        }
        self.left = if body.is_end_stream() {
            Some(0)
        } else {
            body.size_hint().exact()
        };
        self.has_body = self.left != Some(0);
        self.body = self.has_body.then_some(body);
        self.is_begun = false;
        head.write(self.left, &mut self.before);
    }

    /// Finishes the request, and returns whether it was sent completely.
    pub(super) fn finish(&mut self) -> bool {
        let is_whole = self.is_done() && !self.is_refused;
        if self.before.capacity() > KEPT {
            self.before = Vec::new();
        }
        is_whole
    }

    /// Returns whether the request could contain a forged HTTP message.
    pub(super) fn may_forge(&self) -> bool {
        self.scan.as_ref().is_some_and(|scan| scan.has_match)
    }

    /// Whether nothing more will be sent.
    pub(super) fn is_done(&self) -> bool {
        self.body.is_none() && !self.has_unsent() && !self.is_unflushed
    }

    fn has_unsent(&self) -> bool {
        !self.before.is_empty() || !self.piece.is_empty() || !self.after.is_empty()
    }

    /// Sends as much as possible without blocking. `context` is woken when more can be sent.
    pub(super) fn go_on(
        &mut self,
        stream: &mut (impl AsyncWrite + Unpin),
        context: &mut Context<'_>,
    ) -> Result<(), Error> {
        loop {
            if self.piece.is_empty() && self.after.is_empty() {
                self.take_piece(context).map_err(Error::Body)?;
            }
            if !self.has_unsent() {
                // A flush error surfaces when the response is read.
                self.is_unflushed = self.is_unflushed && Pin::new(stream).poll_flush(context).is_pending();
                return Ok(());
            }
            let slices = [&self.before[self.written..], &self.piece, self.after].map(IoSlice::new);
            let sent = if self.piece.is_empty() && self.after.is_empty() {
                // A plain write is faster than a vectored write of one buffer.
                Pin::new(&mut *stream).poll_write(context, &slices[0])
            } else {
                Pin::new(&mut *stream).poll_write_vectored(context, &slices)
            };
            match sent {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(bytes @ 1..)) => self.sent(bytes),
                Poll::Ready(_) if !self.is_begun => return Err(Error::Untouched),
                Poll::Ready(_) => {
                    *self = Self::default();
                    self.is_refused = true;
                }
            }
        }
    }

    /// Queues the next chunk or the end of the body, if it is ready.
    fn take_piece(&mut self, context: &mut Context<'_>) -> Result<(), BoxError> {
        while let Some(body) = &mut self.body
            && self.piece.is_empty()
            && let Poll::Ready(frame) = Pin::new(&mut *body).poll_frame(context)
        {
            let is_last = frame.is_none() || body.is_end_stream();
            // Trailers are not forwarded.
            let piece = frame.transpose().map_err(Into::into)?;
            let piece = piece.and_then(|frame| frame.into_data().ok());
            self.piece = piece.unwrap_or_default();
            if let Some(scan) = &mut self.scan {
                scan.read(&self.piece);
            }
            let bytes = self.piece.len() as u64;
            match &mut self.left {
                Some(left) if bytes > *left || (is_last && bytes < *left) => {
                    return Err("its length does not match Content-Length".into());
                }
                Some(left) => *left -= bytes,
                None if bytes == 0 => self.after = if is_last { b"0\r\n\r\n" } else { b"" },
                None => {
                    write!(self.before, "{bytes:x}\r\n")?;
                    self.after = if is_last { b"\r\n0\r\n\r\n" } else { b"\r\n" };
                }
            }
            if is_last || self.left == Some(0) {
                self.body = None;
            }
        }
        Ok(())
    }

    fn sent(&mut self, mut bytes: usize) {
        (self.is_begun, self.is_unflushed) = (true, true);
        let mut of = |length: usize| {
            let part = bytes.min(length);
            bytes -= part;
            part
        };
        self.written += of(self.before.len() - self.written);
        self.piece.advance(of(self.piece.len()));
        self.after = &self.after[of(self.after.len())..];
        if self.written == self.before.len() {
            self.before.clear();
            self.written = 0;
        }
        if self.piece.is_empty() {
            // Release the chunk, because it shares a buffer with the client's next data.
            self.piece = Bytes::new();
        }
    }
}
