//! A stream wrapper that [escapes](crate::target) request targets that hyper would reject.
//!
//! The wrapper parses requests only to find where each one starts, and never rejects any. After an upgrade, a very long
//! head or a malformed request, it cannot find the next request, so the rest of the stream passes through unchanged.

use std::{
    io,
    mem::MaybeUninit,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf as _, BytesMut};
use httparse::Status;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::{
    Headers,
    client::{Framing, Step, may_be_complete},
    limits::MAX_REQUEST_BYTES,
    name::{CONTENT_LENGTH, ESCAPES, TRANSFER_ENCODING, UPGRADE},
    target,
};

/// After a request with more headers than this, the rest of the stream passes through unescaped.
const MAX_HEADERS: usize = 128;

/// A client connection whose request targets are escaped as they are read.
pub struct Escaping<S> {
    stream: S,
    position: Position,
    /// Bytes that were read from the stream and not passed on yet.
    buffered: BytesMut,
    /// The number of buffered bytes that have been examined and can be passed on.
    examined: usize,
}

/// The position of the next unexamined byte within a request.
enum Position {
    /// In a head that is still incomplete after this many bytes.
    Head(usize),
    /// In a body with this many bytes left.
    Body(u64),
    /// In a chunked body. Holds the decoder's state and any partly received framing line.
    Chunks(Framing, BytesMut),
    Unknown,
}

impl Position {
    /// Returns the parser's position just after a request head with these headers.
    fn after(headers: &Headers) -> Self {
        if headers.contains(UPGRADE) {
            Self::Unknown
        } else if headers.contains(TRANSFER_ENCODING) {
            Self::Chunks(Framing::ChunkSize, BytesMut::new())
        } else if headers.contains(CONTENT_LENGTH) {
            headers.content_length().map_or(Self::Unknown, Self::Body)
        } else {
            Self::Head(0)
        }
    }

    /// Skips the body data at the start of `bytes`, up to the next request head. Returns the number of bytes skipped.
    fn skip_body(&mut self, bytes: &[u8]) -> usize {
        match self {
            Self::Head(_) => 0,
            Self::Unknown => bytes.len(),
            Self::Body(left) => {
                let skipped = usize::try_from(*left).map_or(bytes.len(), |left| left.min(bytes.len()));
                *left -= skipped as u64;
                if *left == 0 {
                    *self = Self::Head(0);
                }
                skipped
            }
            Self::Chunks(framing, copy) => {
                let mut skipped = 0;
                // Process the input in slices to keep the copy small.
                for slice in bytes.chunks(4 << 10) {
                    copy.extend_from_slice(slice);
                    skipped += slice.len();
                    loop {
                        match framing.step(copy) {
                            Ok(Step::Data(_)) => {}
                            Ok(Step::NeedMore) => break,
                            Ok(Step::End) => {
                                skipped -= copy.len();
                                *self = Self::Head(0);
                                return skipped;
                            }
                            Err(_) => {
                                *self = Self::Unknown;
                                return bytes.len();
                            }
                        }
                    }
                }
                skipped
            }
        }
    }
}

impl<S> Escaping<S> {
    /// Wraps a stream that is positioned at the start of a request.
    pub fn new(stream: S) -> Self {
        Self::with_unread(stream, BytesMut::new())
    }

    /// Wraps a stream from which the start of a request has already been read into `buffered`.
    pub(super) fn with_unread(stream: S, buffered: BytesMut) -> Self {
        Self {
            stream,
            position: Position::Head(0),
            buffered,
            examined: 0,
        }
    }

    /// Returns the underlying stream. Do not read from it directly.
    pub fn get_mut(&mut self) -> &mut S {
        &mut self.stream
    }

    /// Examines the buffered bytes. Returns how many can be passed on, which is 0 while a head is incomplete.
    fn examine(&mut self) -> usize {
        let skipped = self.position.skip_body(&self.buffered);
        match self.position {
            Position::Head(seen)
                if skipped == 0 && may_be_complete(&self.buffered, seen, MAX_REQUEST_BYTES) =>
            {
                self.examine_head()
            }
            Position::Head(_) if skipped == 0 => {
                self.position = Position::Head(self.buffered.len());
                0
            }
            _ => skipped,
        }
    }

    fn examine_head(&mut self) -> usize {
        let mut slots = [MaybeUninit::uninit(); MAX_HEADERS];
        let mut request = httparse::Request::new(&mut []);
        let length;
        (length, self.position) = match request.parse_with_uninit_headers(&self.buffered, &mut slots) {
            Ok(Status::Complete(length)) if request.method != Some("CONNECT") => {
                let headers = Headers::from_parsed(request.headers, &self.buffered[..length]);
                (length, Position::after(&headers))
            }
            Ok(Status::Partial) if self.buffered.len() < MAX_REQUEST_BYTES => {
                self.position = Position::Head(self.buffered.len());
                return 0;
            }
            _ => (self.buffered.len(), Position::Unknown),
        };
        let escaped = request
            .path
            .and_then(|target| escape_head(&self.buffered, target));
        let Some(escaped) = escaped else { return length };
        let rest = self.buffered.len() - length;
        self.buffered = escaped;
        self.buffered.len() - rest
    }
}

/// Copies the request head `bytes` and escapes its `target`, which must be a subslice of `bytes`. Returns `None` if
/// nothing needs escaping or the request line is incomplete.
fn escape_head(bytes: &[u8], target: &str) -> Option<BytesMut> {
    let (escaped, marks) = target::escape(target)?;
    let (method, rest) = bytes.split_at(target.as_ptr().addr() - bytes.as_ptr().addr());
    let rest = &rest[target.len()..];
    let (version, rest) = rest.split_at(memchr::memchr(b'\n', rest)? + 1);
    let header = format!("{}: {marks}\r\n", ESCAPES.as_str());
    let parts = [method, escaped.as_bytes(), version, header.as_bytes(), rest];
    Some(parts.into_iter().flatten().collect())
}

impl<S> std::fmt::Debug for Escaping<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Escaping with {} bytes held", self.buffered.len())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Escaping<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while buffer.remaining() > 0 {
            if this.examined == 0 && !this.buffered.is_empty() {
                this.examined = this.examine();
            }
            if this.examined > 0 {
                let bytes = this.examined.min(buffer.remaining());
                buffer.put_slice(&this.buffered[..bytes]);
                this.buffered.advance(bytes);
                this.examined -= bytes;
                if this.buffered.is_empty() {
                    // An idle connection keeps no buffer.
                    this.buffered = BytesMut::new();
                }
                break;
            }
            let before = buffer.filled().len();
            ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
            let new = &buffer.filled()[before..];
            if new.is_empty() {
                // The stream has ended, perhaps in the middle of a head.
                this.position = Position::Unknown;
            }
            let body = this.position.skip_body(new);
            this.buffered.extend_from_slice(&new[body..]);
            buffer.set_filled(before + body);
            if body > 0 || this.buffered.is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Escaping<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        chunks: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, chunks)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    /// Returns what hyper would read if a client sent `text`, in which `|` ends a line. Asserts that the result is the
    /// same however `text` is split across reads.
    async fn read(text: &str) -> String {
        let mut results = Vec::new();
        for pipe_size in [1, 2, 7, 50, 1 << 20] {
            let (mut client, server) = duplex(pipe_size);
            let text = text.replace('|', "\r\n");
            tokio::spawn(async move { client.write_all(text.as_bytes()).await });
            let mut output = String::new();
            Escaping::new(server).read_to_string(&mut output).await.unwrap();
            results.push(output.replace("\r\n", "|"));
        }
        results.dedup();
        assert_eq!(results.len(), 1, "{results:?}");
        results.remove(0)
    }

    const SENT: &str = "GET /?%<> HTTP/1.1|a: <||";
    const ESCAPED: &str = "GET /?%%3C%3E HTTP/1.1|x-bramble-escapes: 011|a: <||";

    #[tokio::test]
    async fn every_request_target_is_escaped_but_bodies_are_not() {
        for before in [
            String::new(),
            "|GET / HTTP/1.0||".to_owned(),
            "POST / HTTP/1.1|Content-Length: 0||".to_owned(),
            format!("POST / HTTP/1.1|Content-Length: 28||{SENT}"),
            format!("POST / HTTP/1.1|Transfer-Encoding: chunked||1c;a=b|{SENT}|0|c: d||"),
            format!(
                "POST / HTTP/1.1|Transfer-Encoding: chunked||2000|{}|0||",
                "<".repeat(0x2000)
            ),
        ] {
            let sent = format!("{before}{SENT}{before}{SENT}");
            assert_eq!(read(&sent).await, format!("{before}{ESCAPED}{before}{ESCAPED}"));
        }
    }

    #[tokio::test]
    async fn stream_is_unchanged_after_an_upgrade_or_malformed_request() {
        for before in [
            "GET / HTTP/1.1|Upgrade: websocket||",
            "CONNECT host:1 HTTP/1.1||",
            "POST / HTTP/1.1|Content-Length: +2||",
            "POST / HTTP/1.1|Transfer-Encoding: chunked||x|",
            "\u{16}\u{3}\u{1}",
        ] {
            let sent = format!("{before}{SENT}");
            assert_eq!(read(&sent).await, sent);
        }
        assert_eq!(read("GET /?< HT").await, "GET /?< HT");
    }

    #[tokio::test]
    async fn request_target_is_escaped_even_with_very_long_headers() {
        let rest = format!("a: {}||", "b".repeat(MAX_REQUEST_BYTES));
        let escaped = format!("GET /?%3C HTTP/1.1|x-bramble-escapes: 1|{rest}");
        assert_eq!(read(&format!("GET /?< HTTP/1.1|{rest}")).await, escaped);
    }
}
