//! A server that simulates replicas and records the invocations that it receives.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::stream;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Either, Full, StreamBody};
use hyper::{
    body::{Frame, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::{net::TcpListener, time::sleep};

/// An invocation that a replica received.
#[derive(Clone, Debug)]
pub struct Invocation {
    /// Path and query.
    pub path: String,
    pub headers: HeaderMap,
    /// The body, as text.
    pub body: String,
}

/// The error message that a failing replica returns.
const ERROR: &str = "handler.py, line 3: there is nothing called `marker-error`.";

/// The invocations so far.
pub type Received = Arc<Mutex<Vec<Invocation>>>;

fn is_broken(received: &Received) -> bool {
    let received = received.lock();
    let last = received
        .iter()
        .rfind(|call| call.path == "/break" || call.path == "/repair");
    last.is_some_and(|call| call.path == "/break")
}

/// Acts as a replica that responds with the text "hello". Invocations are delayed by `latency_ms`, but health probes
/// are not. The first request for `/busy` gets 503, and a request whose body contains `raise` gets a runtime error.
/// The response to `/endless` never ends. All source code fails its trial between a request for `/break` and one for
/// `/repair`.
pub async fn serve_as_replica(listener: TcpListener, latency_ms: Arc<AtomicU64>, received: Received) {
    let handler = move |request: Request<Incoming>| {
        let is_probe = matches!(request.uri().path(), "/_/health" | "/_/ready");
        let latency_ms = if is_probe { 0 } else { latency_ms.load(Relaxed) };
        let received = Arc::clone(&received);
        async move {
            if request.uri().path() == "/endless" {
                let silence = stream::pending::<Result<Frame<Bytes>, Infallible>>();
                return Ok(Response::new(Either::Right(StreamBody::new(silence))));
            }
            let (parts, body) = request.into_parts();
            let body = body.collect().await.map(|body| body.to_bytes());
            let mut response = Response::new(Full::new(Bytes::from_static(b"hello")));
            let failure = |status: u16| {
                let failed = Response::builder()
                    .status(status)
                    .header("x-function-error", "handler.py:3");
                failed.body(Full::<Bytes>::from(ERROR)).unwrap()
            };
            if is_probe && parts.headers.contains_key("x-bramble-task") && is_broken(&received) {
                response = failure(422);
            }
            if !is_probe {
                let path = parts.uri.to_string();
                let mut received = received.lock();
                if path == "/busy" && received.iter().all(|earlier| earlier.path != path) {
                    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
                }
                let body = String::from_utf8_lossy(&body.unwrap_or_default()).into_owned();
                if body.contains("raise") {
                    response = failure(500);
                }
                received.push(Invocation {
                    path,
                    headers: parts.headers,
                    body,
                });
            }
            sleep(Duration::from_millis(latency_ms)).await;
            Ok::<_, Infallible>(response.map(Either::Left))
        }
    };
    while let Ok((connection, _)) = listener.accept().await {
        let service = service_fn(handler.clone());
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(connection), service));
    }
}
