//! Writes the head of a request, and reads that of a response. Pure.

use std::mem::MaybeUninit;

use bytes::{Buf as _, BytesMut};
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode,
    header::{CONNECTION, CONTENT_LENGTH, HOST, TRANSFER_ENCODING},
};
use httparse::{Header, ParserConfig, Status};
use hyper::ext::ReasonPhrase;

use super::{Error, framing::Framing};

/// Most headers of a response, and how many are usual.
pub(crate) const MAX_HEADERS: usize = 1024;
const USUAL_HEADERS: usize = 64;

/// Longest head of a response.
const LONGEST: usize = 512 << 10;

/// Headers that gateways add to a response.
const ADDED: usize = 6;

/// A request without its body.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestHead<'a> {
    pub(crate) method: &'a Method,
    /// With the query; the slash at its beginning may be missing.
    pub(crate) path: &'a str,
    pub(crate) host: &'a HeaderValue,
    pub(crate) headers: &'a HeaderMap,
}

impl RequestHead<'_> {
    /// Appends it to `out`, for a body of this `length`, or else for one in chunks. What the headers say of that does not count.
    pub(super) fn write(&self, length: Option<u64>, out: &mut Vec<u8>) {
        let slash = if self.path.starts_with('/') { " " } else { " /" };
        for part in [self.method.as_str(), slash, self.path, " HTTP/1.1\r\n"] {
            out.extend_from_slice(part.as_bytes());
        }
        let mut line = |name: &HeaderName, value: &[u8]| {
            out.extend_from_slice(name.as_str().as_bytes());
            out.extend_from_slice(b": ");
            out.extend_from_slice(value);
            out.extend_from_slice(b"\r\n");
        };
        line(&HOST, self.host.as_bytes());
        let mut says_length = false;
        for (name, value) in self.headers {
            says_length |= name == CONTENT_LENGTH;
            if name != CONTENT_LENGTH && name != TRANSFER_ENCODING && name != HOST {
                line(name, value.as_bytes());
            }
        }
        match length {
            // Some servers insist on a length where a method is meant to have a body.
            Some(0)
                if !says_length && !matches!(*self.method, Method::POST | Method::PUT | Method::PATCH) => {}
            Some(length) => line(&CONTENT_LENGTH, itoa::Buffer::new().format(length).as_bytes()),
            None => line(&TRANSFER_ENCODING, b"chunked"),
        }
        out.extend_from_slice(b"\r\n");
    }
}

/// The head of a response, and what it says of the connection.
#[derive(Debug)]
pub(super) struct ResponseHead {
    pub(super) response: Response<()>,
    pub(super) framing: Framing,
    pub(super) is_kept_alive: bool,
}

/// Whether it is worth parsing `arrived` again, of which so many bytes have been `seen`. A head may come byte by byte.
pub(super) fn may_be_whole(arrived: &[u8], seen: usize) -> bool {
    let new = &arrived[seen.saturating_sub(2)..];
    let has_empty_line = || {
        let mut lines = new.split_inclusive(|byte| *byte == b'\n').skip(1);
        lines.any(|line| matches!(line, b"\n" | b"\r\n"))
    };
    seen == 0 || arrived.len() >= LONGEST || has_empty_line()
}

/// Takes the head of the response to a request with `method` out of `arrived`, once all of it is there. Informational responses
/// before it are dropped.
pub(super) fn parse(arrived: &mut BytesMut, method: &Method) -> Result<Option<ResponseHead>, Error> {
    while !arrived.is_empty() {
        let mut usual = [MaybeUninit::uninit(); USUAL_HEADERS];
        let mut many;
        let mut parsed = httparse::Response::new(&mut []);
        let parser = ParserConfig::default();
        let mut status = parser.parse_response_with_uninit_headers(&mut parsed, arrived, &mut usual);
        if status == Err(httparse::Error::TooManyHeaders) {
            many = vec![MaybeUninit::uninit(); MAX_HEADERS];
            status = parser.parse_response_with_uninit_headers(&mut parsed, arrived, &mut many);
        }
        let length = match status {
            Ok(Status::Complete(length)) => length,
            Ok(Status::Partial) if arrived.len() < LONGEST => break,
            Ok(Status::Partial) => return Err(Error::Invalid("too long a head")),
            Err(_) => return Err(Error::Invalid("a head that is not HTTP/1.1, or too many headers")),
        };
        let head = match parsed.code.and_then(|code| StatusCode::from_u16(code).ok()) {
            None | Some(StatusCode::SWITCHING_PROTOCOLS) => return Err(Error::Invalid("a wrong status")),
            Some(status) if status.is_informational() => None,
            Some(status) => Some(read(&parsed, status, &arrived[..length], method)?),
        };
        arrived.advance(length);
        if head.is_some() {
            return Ok(head);
        }
    }
    Ok(None)
}

/// The head that was `parsed` from `text`.
fn read(
    parsed: &httparse::Response<'_, '_>,
    status: StatusCode,
    text: &[u8],
    method: &Method,
) -> Result<ResponseHead, Error> {
    // One copy, which all values share.
    let copy = bytes::Bytes::copy_from_slice(text);
    let is_modern = parsed.version == Some(1);
    let (mut is_kept_alive, mut closes) = (is_modern, false);
    let (mut length, mut is_chunked) = (None, None);
    let mut headers = HeaderMap::with_capacity(parsed.headers.len() + ADDED);
    for &Header { name, value } in &*parsed.headers {
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| Error::Invalid("a wrong header"))?;
        let words = || value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
        if name == TRANSFER_ENCODING {
            is_chunked = words()
                .next_back()
                .map(|last| last.eq_ignore_ascii_case(b"chunked"));
            continue;
        } else if name == CONTENT_LENGTH {
            let is_repeated = length.is_some();
            for word in words() {
                let number = decimal(word).filter(|number| length.is_none_or(|known| known == *number));
                length = Some(number.ok_or(Error::Invalid("a wrong Content-Length"))?);
            }
            if let Some(length) = length.filter(|_| is_repeated || value.contains(&b',')) {
                headers.insert(name, length.into());
                continue;
            }
        } else if name == CONNECTION {
            closes |= words().any(|word| word.eq_ignore_ascii_case(b"close"));
            is_kept_alive |= words().any(|word| word.eq_ignore_ascii_case(b"keep-alive"));
        }
        let at = value.as_ptr().addr().wrapping_sub(text.as_ptr().addr());
        let value = match value.is_empty() {
            true => Ok(HeaderValue::from_static("")),
            false => HeaderValue::from_maybe_shared(copy.slice(at..at + value.len())),
        };
        headers.append(name, value.map_err(|_| Error::Invalid("a wrong header"))?);
    }
    if is_chunked.is_some() {
        headers.remove(CONTENT_LENGTH);
    }
    let has_no_body =
        method == Method::HEAD || matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    let framing = match (is_chunked, length) {
        _ if has_no_body => Framing::Length(0),
        (Some(_), _) if !is_modern => return Err(Error::Invalid("a Transfer-Encoding in HTTP/1.0")),
        (Some(true), _) => Framing::ChunkSize,
        (None, Some(length)) => Framing::Length(length),
        _ => Framing::UntilClosed,
    };
    let mut response = Response::new(());
    (*response.status_mut(), *response.headers_mut()) = (status, headers);
    let reason = parsed
        .reason
        .filter(|reason| Some(*reason) != status.canonical_reason());
    if let Some(Ok(reason)) = reason.map(|reason| ReasonPhrase::try_from(reason.as_bytes())) {
        response.extensions_mut().insert(reason);
    }
    Ok(ResponseHead {
        response,
        framing,
        is_kept_alive: is_kept_alive && !closes && framing != Framing::UntilClosed,
    })
}

/// A number of nothing but digits, which leaves room for what hyper marks with the largest ones.
fn decimal(word: &[u8]) -> Option<u64> {
    let is_number = (1..=18).contains(&word.len()) && word.iter().all(u8::is_ascii_digit);
    is_number.then(|| {
        word.iter()
            .fold(0, |sum, digit| 10 * sum + u64::from(digit - b'0'))
    })
}
