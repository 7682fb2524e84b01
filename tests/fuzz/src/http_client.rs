//! Fuzzes the `http1` client. It must parse a response the same way as hyper, no matter how the bytes are split into
//! chunks. It may reuse a connection only after reading exactly one response from that connection.

use std::future::poll_fn;

use bytes::Bytes;
use futures_util::future::join;
use http::{
    HeaderMap, Method, StatusCode,
    header::{CONTENT_LENGTH, TRANSFER_ENCODING},
};
use http_body_util::{BodyExt as _, Empty};
use http1::{
    Headers,
    client::{Connection, Error, HeadLimit, RequestHead},
};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;

use crate::{
    input::{Choices, split},
    wire::{Wire, sorted, until_idle},
};

/// The header count matches hyper's default limit.
const LIMIT: HeadLimit = HeadLimit {
    bytes: 64 << 10,
    headers: 100,
};

pub(crate) fn run(input: &[u8]) {
    let (bytes, mut choices) = split(input);
    let method = [Method::GET, Method::HEAD][choices.below(2)].clone();
    let wire = Wire::from_server(bytes, choices);
    let actual = read_with_http1(&wire, &method);
    let unsplit = read_with_http1(&Wire::from_server(bytes, Choices(&[])), &method);
    let response = actual.as_ref().ok().map(|(response, _)| response);
    assert_eq!(
        response,
        unsplit.as_ref().ok().map(|(response, _)| response),
        "split and at once"
    );

    match (&actual, read_with_hyper(bytes, &method)) {
        (Ok((actual, _)), Ok(expected)) => assert_eq!(*actual, expected),
        (Ok((actual, _)), Err(error)) => panic!("only hyper refuses {actual:?}: {error:?}"),
        // The `http1` client is never used for protocol upgrades.
        (Err(_), Ok(expected)) if expected.status == StatusCode::SWITCHING_PROTOCOLS => {}
        // hyper accepts an unsupported transfer coding and returns the body undecoded.
        (Err(Error::UnsupportedEncoding), Ok(_)) => {}
        // hyper allows a bare line feed in trailers, and any number of zeros before the size of a chunk.
        (Err(Error::Invalid("an invalid trailer")), Ok(_)) if has_bare_line_feed(bytes) => {}
        (Err(Error::Invalid("a chunk without a size")), Ok(_)) if has_long_number(bytes) => {}
        // hyper ignores an invalid `Content-Length` if it does not need the length to read the body.
        (Err(Error::Invalid("an invalid Content-Length")), Ok(_)) => {}
        (Err(error), Ok(expected)) => panic!("only hyper accepts {expected:?}: {error}"),
        (Err(_), Err(_)) => {}
    }

    if let Ok((actual, true)) = actual {
        let read = &bytes[..bytes.len() - wire.unread()];
        assert_eq!(
            read_with_hyper(read, &method).unwrap(),
            actual,
            "a part of the response is left"
        );
        let shorter = read_with_hyper(&read[..read.len() - 1], &method);
        assert!(shorter.is_err(), "more than the response was read");
    }
}

fn has_bare_line_feed(bytes: &[u8]) -> bool {
    bytes.windows(2).any(|pair| pair[0] != b'\r' && pair[1] == b'\n')
}

fn has_long_number(bytes: &[u8]) -> bool {
    bytes
        .split(|byte| !byte.is_ascii_hexdigit())
        .any(|digits| digits.len() > 16)
}

#[derive(Debug, PartialEq)]
struct Received {
    status: StatusCode,
    /// The response headers, excluding those that describe the framing, such as `Content-Length`.
    headers: Vec<(String, Bytes)>,
    body: Bytes,
}

impl Received {
    fn new(status: StatusCode, mut headers: HeaderMap, body: Bytes) -> Self {
        headers.remove(CONTENT_LENGTH);
        headers.remove(TRANSFER_ENCODING);
        headers.remove(http1::name::FRAMED.as_str());
        let headers = sorted(&headers);
        Self {
            status,
            headers,
            body,
        }
    }
}

/// Returns the response, and whether the connection may be reused.
fn read_with_http1(wire: &Wire, method: &Method) -> Result<(Received, bool), Error> {
    let request = RequestHead {
        method,
        path: "/",
        host: b"function",
        headers: &Headers::default(),
    };
    let outcome = until_idle(async {
        let mut connection = Connection::new(wire.clone(), LIMIT);
        let head = connection.exchange(&request, Empty::<Bytes>::new()).await?;
        let mut body = Vec::new();
        while let Some(chunk) = poll_fn(|context| connection.poll_data(context)).await? {
            body.extend_from_slice(&chunk);
        }
        let response = Received::new(head.status, head.headers.into(), body.into());
        Ok((response, connection.finish()))
    });
    outcome.expect("the client waits on a closed connection")
}

fn read_with_hyper(bytes: &[u8], method: &Method) -> hyper::Result<Received> {
    let outcome = until_idle(async {
        let wire = TokioIo::new(Wire::from_server(bytes, Choices(&[])));
        let (mut sender, connection) = handshake(wire).await?;
        let request = http::Request::builder()
            .method(method)
            .body(Empty::<Bytes>::new());
        let response = async move {
            let (head, body) = sender.send_request(request.unwrap()).await?.into_parts();
            Ok(Received::new(
                head.status,
                head.headers,
                body.collect().await?.to_bytes(),
            ))
        };
        join(response, connection).await.0
    });
    outcome.expect("hyper waits on a closed connection")
}
