//! Fuzzes the `http1` server, which hands unusual requests over to hyper. It must behave like a pure hyper server, no
//! matter how the input is split into chunks. The service must get the same requests, the client must get the same
//! responses, and the connection must close in the same cases. The one exception is a request target that hyper
//! rejects. `http1` escapes such a target, and the original must be restored exactly.

use std::{
    cell::{Cell, RefCell},
    convert::Infallible,
    future::pending,
};

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use http_body_util::{BodyExt as _, Full};
use http1::{
    Headers, Response,
    name::{DATE, ESCAPES},
    server::{Request, Service, serve},
    target::restore,
};
use hyper::{body::Incoming, server::conn::http1::Builder, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{
    input::split,
    wire::{Wire, sorted, until_idle},
};

pub(crate) fn run(input: &[u8]) {
    let (bytes, cuts) = split(input);
    // hyper does not respond to an invalid request if the HTTP/2 preface happens to be next in its buffer.
    if bytes.windows(5).any(|bytes| bytes == b"PRI *") {
        return;
    }
    // Append an empty line, because hyper may not notice invalid headers until the header block is complete.
    let bytes = &[bytes, b"\r\n\r\n"].concat();
    let (actual, wire) = (Recorder::default(), Wire::from_client(bytes, cuts.clone()));
    let ended = until_idle(async {
        if let Some(rest) = serve(wire.clone(), &actual, None, pending()).await {
            serve_with_hyper(rest, &actual).await;
        }
    });
    let (expected, hyper_wire) = (Recorder::default(), Wire::from_client(bytes, cuts));
    let hyper_ended = until_idle(serve_with_hyper(hyper_wire.clone(), &expected));

    let awaits_escaped_body = actual.awaits_escaped_body.get();
    let (actual, expected) = (actual.requests.take(), expected.requests.take());
    if let Some(escaped) = actual.get(expected.len()) {
        assert_eq!(
            actual[..expected.len()],
            expected,
            "requests before the escaped one"
        );
        let mut marks = Headers::default();
        let header = escaped.headers.iter().find(|(name, _)| name == ESCAPES.as_str());
        marks.append(ESCAPES, &header.expect("only hyper refuses a request").1);
        let sent = restore(&escaped.target, &marks);
        // hyper normalises the scheme and the empty path of an absolute target.
        assert!(
            !sent.starts_with('/') || String::from_utf8_lossy(bytes).contains(&*sent),
            "{sent}"
        );
        return;
    }
    assert_eq!(actual, expected, "requests");
    if awaits_escaped_body {
        return;
    }
    assert_eq!(lines(&wire), lines(&hyper_wire), "responses");
    assert_eq!(ended, hyper_ended, "end of the connection");
}

/// Returns the written lines, sorted because `http1` and hyper order headers differently.
fn lines(wire: &Wire) -> Vec<String> {
    let written = wire.written();
    let mut lines: Vec<_> = String::from_utf8_lossy(&written)
        .lines()
        .map(str::to_owned)
        .collect();
    lines.sort();
    lines
}

#[derive(Debug, PartialEq)]
struct Received {
    method: Method,
    target: String,
    headers: Vec<(String, Bytes)>,
    /// `None` if the body was invalid.
    body: Option<Bytes>,
}

/// Records requests, and responds to each with its sequence number.
#[derive(Default)]
struct Recorder {
    requests: RefCell<Vec<Received>>,
    awaits_escaped_body: Cell<bool>,
}

impl Recorder {
    fn record(&self, request: Received) -> Response<Full<Bytes>> {
        self.requests.borrow_mut().push(request);
        let body = format!("{}\n", self.requests.borrow().len());
        let mut response = Response::new(StatusCode::OK, Full::from(body));
        response.headers.append(DATE, "today");
        response
    }
}

impl Service for &Recorder {
    type Body = Full<Bytes>;

    fn accepts_path(&self, path: &str) -> bool {
        path != "/other"
    }

    async fn respond(&self, request: Request) -> Response<Self::Body> {
        self.record(Received {
            method: request.method,
            target: request.target.to_string(),
            headers: sorted(&HeaderMap::from(request.headers)),
            body: Some(request.body),
        })
    }

    fn should_close(&self) -> bool {
        false
    }
}

async fn serve_with_hyper(stream: impl AsyncRead + AsyncWrite + Unpin, recorder: &Recorder) {
    let service = service_fn(|request: http::Request<Incoming>| async {
        let (head, body) = request.into_parts();
        let is_escaped = head.headers.contains_key(ESCAPES.as_str());
        recorder.awaits_escaped_body.set(is_escaped);
        let body = body.collect().await.ok().map(|body| body.to_bytes());
        recorder.awaits_escaped_body.set(false);
        Ok::<_, Infallible>(http::Response::from(recorder.record(Received {
            method: head.method,
            target: head.uri.to_string(),
            headers: sorted(&head.headers),
            body,
        })))
    });
    let mut builder = Builder::new();
    builder.auto_date_header(false);
    _ = builder.serve_connection(TokioIo::new(stream), service).await;
}
