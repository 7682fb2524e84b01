//! Serialises request heads and parses response heads, without I/O.

use std::mem::MaybeUninit;

use bytes::{Buf as _, BytesMut};
use http::{Method, StatusCode};
use httparse::{ParserConfig, Status};
use hyper::ext::ReasonPhrase;

use super::{Error, framing::Framing};
use crate::{
    Headers, Response,
    headers::{parse_decimal, write_line},
    limits,
    name::{CONNECTION, CONTENT_LENGTH, ESCAPES, EXPECT, FRAMED, HOST, TRANSFER_ENCODING},
    target,
};

/// The number of headers that can be parsed without allocating.
const INLINE_HEADERS: usize = 64;

/// Size limits for a response head.
#[derive(Clone, Copy, Debug)]
pub struct HeadLimit {
    /// The maximum length in bytes.
    pub bytes: usize,
    /// The maximum number of headers.
    pub headers: usize,
}

/// A request without its body.
#[derive(Clone, Copy, Debug)]
pub struct RequestHead<'a> {
    /// The request method.
    pub method: &'a Method,
    /// The path and query, with an optional leading slash. It is [restored to its original form](target::restore) when
    /// sent.
    pub path: &'a str,
    /// The value of `Host`.
    pub host: &'a [u8],
    /// The headers other than `Host`.
    pub headers: &'a Headers,
}

impl RequestHead<'_> {
    /// Returns whether this request, with a body of `body_bytes`, is small and simple enough for the fast path in
    /// [`crate::server`].
    pub fn is_ordinary(&self, body_bytes: usize) -> bool {
        // Covers the rest of the request line, the `Host` and `Content-Length` lines, and the blank line.
        const OVERHEAD: usize = 64;
        let head = self.path.len() + self.host.len() + self.headers.bytes() + OVERHEAD;
        head.saturating_add(body_bytes) <= limits::MAX_REQUEST_BYTES
            && self.headers.count() + 2 <= limits::MAX_HEADERS
            && !self.headers.contains(EXPECT)
            && !self.headers.contains(ESCAPES)
    }

    /// Appends the request head to `out`. `length` is the body's size in bytes, or `None` for a chunked body. Any
    /// existing framing headers are replaced.
    pub(super) fn write(&self, length: Option<u64>, out: &mut Vec<u8>) {
        out.extend_from_slice(self.method.as_str().as_bytes());
        out.extend_from_slice(b" /");
        let path = self.path.strip_prefix('/').unwrap_or(self.path);
        out.extend_from_slice(target::restore(path, self.headers).as_bytes());
        out.extend_from_slice(b" HTTP/1.1\r\n");
        write_line(HOST, self.host, out);
        self.headers
            .write(&[CONTENT_LENGTH, TRANSFER_ENCODING, HOST, ESCAPES], out);
        // Some servers require `Content-Length` for methods that normally have a body.
        let has_body = matches!(*self.method, Method::POST | Method::PUT | Method::PATCH);
        match length {
            Some(0) if !has_body && !self.headers.contains(CONTENT_LENGTH) => {}
            Some(length) => write_line(CONTENT_LENGTH, itoa::Buffer::new().format(length).as_bytes(), out),
            None => write_line(TRANSFER_ENCODING, b"chunked", out),
        }
        out.extend_from_slice(b"\r\n");
    }
}

/// A parsed response head, with its framing and keep-alive state.
#[derive(Debug)]
pub(super) struct ResponseHead {
    pub(super) response: Response<()>,
    pub(super) framing: Framing,
    pub(super) keep_alive: bool,
    /// Whether HTTP forbids a body in this response.
    pub(super) has_no_body: bool,
    /// Whether the response had the [`FRAMED`] header.
    pub(super) is_framed: bool,
}

/// Returns whether `buffer` may now hold a complete message head. Its first `seen` bytes are already known to be
/// incomplete. This check avoids reparsing a head that arrives byte by byte.
pub(crate) fn may_be_complete(buffer: &[u8], seen: usize, max_bytes: usize) -> bool {
    let new = &buffer[seen.saturating_sub(2)..];
    let has_empty_line = || {
        let mut lines = new.split_inclusive(|byte| *byte == b'\n').skip(1);
        lines.any(|line| matches!(line, b"\n" | b"\r\n"))
    };
    seen == 0 || buffer.len() >= max_bytes || has_empty_line()
}

/// Parses and consumes a response head from `buffer`, or returns `None` if it is incomplete. Skips informational
/// responses. `method` is the request's method.
pub(super) fn parse(
    buffer: &mut BytesMut,
    method: &Method,
    limit: HeadLimit,
) -> Result<Option<ResponseHead>, Error> {
    while !buffer.is_empty() {
        let mut stack_headers = [MaybeUninit::uninit(); INLINE_HEADERS];
        let mut heap_headers;
        let mut parsed = httparse::Response::new(&mut []);
        let parser = ParserConfig::default();
        let mut status = parser.parse_response_with_uninit_headers(&mut parsed, buffer, &mut stack_headers);
        if status == Err(httparse::Error::TooManyHeaders) {
            heap_headers = vec![MaybeUninit::uninit(); limit.headers];
            status = parser.parse_response_with_uninit_headers(&mut parsed, buffer, &mut heap_headers);
        }
        let length = match status {
            Ok(Status::Complete(length)) => length,
            Ok(Status::Partial) if buffer.len() < limit.bytes => break,
            Ok(Status::Partial) => return Err(Error::Invalid("headers that are too large")),
            Err(_) => {
                return Err(Error::Invalid(
                    "a head that is not valid HTTP/1.1, or too many headers",
                ));
            }
        };
        let head = match parsed.code.and_then(|code| StatusCode::from_u16(code).ok()) {
            None | Some(StatusCode::SWITCHING_PROTOCOLS) => return Err(Error::Invalid("an invalid status")),
            Some(status) if status.is_informational() => None,
            Some(status) => Some(build_head(&parsed, status, &buffer[..length], method)?),
        };
        buffer.advance(length);
        if head.is_some() {
            return Ok(head);
        }
    }
    Ok(None)
}

/// Builds a [`ResponseHead`] from httparse's result for `text`.
fn build_head(
    parsed: &httparse::Response<'_, '_>,
    status: StatusCode,
    text: &[u8],
    method: &Method,
) -> Result<ResponseHead, Error> {
    let mut headers = Headers::from_parsed(parsed.headers, text);
    let is_http11 = parsed.version == Some(1);
    let length = length(&mut headers)?;
    let has_no_body = has_no_body(method, status);
    let is_chunked = take_transfer_encoding(&mut headers, method, status)?;
    let is_framed = headers.contains(FRAMED);
    headers.remove(&[FRAMED]);
    let framing = match (is_chunked, length) {
        _ if has_no_body => Framing::Length(0),
        (Some(_), _) if !is_http11 => return Err(Error::Invalid("a Transfer-Encoding in HTTP/1.0")),
        (Some(true), _) => Framing::ChunkSize,
        (None, Some(length)) => Framing::Length(length),
        _ => Framing::UntilClosed,
    };
    let keep_alive = (is_http11 || headers.has_token(CONNECTION, "keep-alive"))
        && !headers.has_token(CONNECTION, "close")
        && framing != Framing::UntilClosed;
    let mut response = Response::new(status, ());
    response.headers = headers;
    let reason = parsed
        .reason
        .filter(|reason| Some(*reason) != status.canonical_reason());
    if let Some(Ok(reason)) = reason.map(|reason| ReasonPhrase::try_from(reason.as_bytes())) {
        response.extensions.insert(reason);
    }
    Ok(ResponseHead {
        response,
        framing,
        keep_alive,
        has_no_body,
        is_framed,
    })
}

fn has_no_body(method: &Method, status: StatusCode) -> bool {
    method == Method::HEAD
        || status.is_informational()
        || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
}

/// Removes `Transfer-Encoding` from a response's headers, together with the `Content-Length` that it overrides. Returns
/// whether the body is chunked, or `None` if there is no such header.
///
/// # Errors
/// [`Error::UnsupportedEncoding`] for any other transfer coding, because the caller would receive an encoded body with
/// no header to indicate it.
#[inline]
pub fn take_transfer_encoding(
    headers: &mut Headers,
    method: &Method,
    status: StatusCode,
) -> Result<Option<bool>, Error> {
    if !headers.contains(TRANSFER_ENCODING) {
        return Ok(None);
    }
    let mut codings = headers.tokens(TRANSFER_ENCODING).rev().peekable();
    let is_chunked = codings
        .next_if(|last| last.eq_ignore_ascii_case(b"chunked"))
        .is_some();
    let is_plain = codings.all(|coding| coding.is_empty() || coding.eq_ignore_ascii_case(b"identity"));
    drop(codings);
    headers.remove(&[CONTENT_LENGTH, TRANSFER_ENCODING]);
    if is_plain || has_no_body(method, status) {
        Ok(Some(is_chunked))
    } else {
        Err(Error::UnsupportedEncoding)
    }
}

/// Parses `Content-Length`, and collapses identical repeated values into one header.
fn length(headers: &mut Headers) -> Result<Option<u64>, Error> {
    if let Some(length) = headers.content_length() {
        return Ok(Some(length));
    }
    let mut length = None;
    for value in headers.tokens(CONTENT_LENGTH) {
        let number = parse_decimal(value).filter(|number| length.is_none_or(|known| known == *number));
        length = Some(number.ok_or(Error::Invalid("an invalid Content-Length"))?);
    }
    if let Some(length) = length {
        headers.insert(CONTENT_LENGTH, itoa::Buffer::new().format(length));
    }
    Ok(length)
}
