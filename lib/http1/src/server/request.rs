//! Parses fast-path (ordinary) requests, and detects the requests that must fall back to hyper. Does no I/O.

use std::mem::MaybeUninit;

use bytes::Bytes;
use http::{Method, uri::PathAndQuery};
use httparse::Status;

use crate::{
    Headers,
    limits::{MAX_HEADERS, MAX_REQUEST_BYTES},
    name::{CONTENT_LENGTH, EXPECT, TRANSFER_ENCODING, UPGRADE},
};

/// A fully received fast-path request.
#[derive(Debug)]
pub struct Request {
    /// The request method.
    pub method: Method,
    /// The path and query.
    pub target: PathAndQuery,
    /// The request headers.
    pub headers: Headers,
    /// The complete body.
    pub body: Bytes,
}

/// The result of parsing the bytes received so far.
#[derive(Debug)]
pub(super) enum Parsed {
    /// A complete fast-path request, and its length in bytes.
    Complete(Request, usize),
    /// An incomplete request that may still qualify for the fast path.
    Partial,
    Other,
}

/// Parses the request at the start of `buffer`. The request takes the fast path only if `accepts` returns `true` for
/// its path and headers.
pub(super) fn parse(buffer: &[u8], accepts: impl Fn(&str, &Headers) -> bool) -> Parsed {
    let mut slots = [MaybeUninit::uninit(); MAX_HEADERS];
    let mut parsed = httparse::Request::new(&mut []);
    match parsed.parse_with_uninit_headers(buffer, &mut slots) {
        Ok(Status::Complete(head_len)) => {
            build_request(&parsed, head_len, buffer, accepts).unwrap_or(Parsed::Other)
        }
        Ok(Status::Partial) if buffer.len() < MAX_REQUEST_BYTES => Parsed::Partial,
        _ => Parsed::Other,
    }
}

/// Builds a request from the head that was parsed from the first `head_len` bytes of `buffer`. Returns `None` if the
/// request does not qualify for the fast path.
fn build_request(
    parsed: &httparse::Request<'_, '_>,
    head_len: usize,
    buffer: &[u8],
    accepts: impl Fn(&str, &Headers) -> bool,
) -> Option<Parsed> {
    let method = match parsed.method.filter(|_| parsed.version == Some(1))? {
        "GET" => Method::GET,
        "POST" => Method::POST,
        "PUT" => Method::PUT,
        "PATCH" => Method::PATCH,
        "DELETE" => Method::DELETE,
        "OPTIONS" => Method::OPTIONS,
        "HEAD" => Method::HEAD,
        _ => return None,
    };
    let target = parsed.path.filter(|target| target.starts_with('/'))?;
    let target = PathAndQuery::try_from(target).ok()?;
    let headers = Headers::from_parsed(parsed.headers, &buffer[..head_len]);
    if !accepts(target.path(), &headers) {
        return None;
    }
    if headers.contains(TRANSFER_ENCODING) || headers.contains(EXPECT) || headers.contains(UPGRADE) {
        return None;
    }
    let body = if headers.contains(CONTENT_LENGTH) {
        usize::try_from(headers.content_length()?).ok()?
    } else {
        0
    };
    let length = head_len
        .checked_add(body)
        .filter(|length| *length <= MAX_REQUEST_BYTES)?;
    let Some(body) = buffer.get(head_len..length) else {
        return Some(Parsed::Partial);
    };
    let request = Request {
        method,
        target,
        headers,
        body: if body.is_empty() {
            Bytes::new()
        } else {
            Bytes::copy_from_slice(body)
        },
    };
    Some(Parsed::Complete(request, length))
}
