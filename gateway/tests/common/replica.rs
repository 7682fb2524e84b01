//! A replica of a function with configurable responses.

use std::{
    convert::Infallible,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, combinators::UnsyncBoxBody};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    sync::Notify,
};
use tokio_util::sync::CancellationToken;
use transport::BoxError;

use super::ChannelBody;

/// A replica of a function whose behaviour depends on the path.
pub(crate) struct Replica {
    pub(crate) address: SocketAddr,
    pub(crate) calls: Arc<AtomicU32>,
    pub(crate) connections: Arc<AtomicU32>,
    /// The number of open connections.
    pub(crate) open: Arc<AtomicU32>,
    /// The number of calls in flight.
    pub(crate) busy: Arc<AtomicU32>,
    /// The number of bytes sent in responses to `/endless`.
    pub(crate) sent: Arc<AtomicU64>,
    released: Arc<Notify>,
    stop: CancellationToken,
}

impl Drop for Replica {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// Decrements the count when dropped.
struct CountGuard(Arc<AtomicU32>);

impl Drop for CountGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Replica {
    pub(crate) async fn start(name: &'static str) -> Self {
        Self::start_at(name, SocketAddr::from(([127, 0, 0, 1], 0))).await
    }

    pub(crate) async fn start_at(name: &'static str, address: SocketAddr) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let replica = Self {
            address: listener.local_addr().unwrap(),
            calls: Arc::default(),
            connections: Arc::default(),
            open: Arc::default(),
            busy: Arc::default(),
            sent: Arc::default(),
            released: Arc::default(),
            stop: CancellationToken::new(),
        };
        let (calls, busy, sent) = (replica.calls.clone(), replica.busy.clone(), replica.sent.clone());
        let (stop, connections) = (replica.stop.clone(), replica.connections.clone());
        let (open, released) = (replica.open.clone(), replica.released.clone());
        tokio::spawn(async move {
            loop {
                let (socket, _) = tokio::select! {
                    accepted = listener.accept() => accepted.unwrap(),
                    () = stop.cancelled() => return,
                };
                connections.fetch_add(1, Ordering::SeqCst);
                open.fetch_add(1, Ordering::SeqCst);
                let open_guard = CountGuard(open.clone());
                let (calls, busy, sent, stop) = (calls.clone(), busy.clone(), sent.clone(), stop.clone());
                let released = released.clone();
                let service = service_fn(move |request| {
                    let released = released.clone();
                    calls.fetch_add(1, Ordering::SeqCst);
                    busy.fetch_add(1, Ordering::SeqCst);
                    let (guard, sent, calls) = (CountGuard(busy.clone()), sent.clone(), calls.clone());
                    async move {
                        let response = function(name, request, sent, calls, released).await;
                        Ok::<_, Infallible>(response.map(|body| Guarded(body, guard)))
                    }
                });
                tokio::spawn(async move {
                    let _open_guard = open_guard;
                    let connection = hyper::server::conn::http1::Builder::new()
                        .serve_connection(TokioIo::new(socket), service)
                        .with_upgrades();
                    tokio::select! {
                        _ = connection => {}
                        () = stop.cancelled() => {}
                    }
                });
            }
        });
        replica
    }

    pub(crate) fn calls(&self) -> u32 {
        self.calls.load(Ordering::SeqCst)
    }

    /// Waits until this many calls are in flight.
    pub(crate) async fn until_busy(&self, calls: u32) {
        let description = format!("{calls} calls at the replica");
        wait::until_async(&description, async || self.busy.load(Ordering::SeqCst) == calls).await;
    }

    /// Waits until the responses to `/endless` have filled every buffer along the path. Panics if that takes
    /// `max_bytes` or more.
    pub(crate) async fn until_stalled(&self, max_bytes: u64) {
        wait::until_async("the replica to stop sending", async || {
            let before = self.sent.load(Ordering::SeqCst);
            assert!(before < max_bytes, "{before} bytes are buffered on the way");
            tokio::time::sleep(Duration::from_millis(300)).await;
            self.sent.load(Ordering::SeqCst) == before
        })
        .await;
    }

    /// Lets one response to `/held` or `/timeout` finish.
    pub(crate) fn release(&self) {
        self.released.notify_one();
    }
}

struct Guarded(UnsyncBoxBody<Bytes, BoxError>, CountGuard);

impl http_body::Body for Guarded {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<http_body::Frame<Bytes>, BoxError>>> {
        std::pin::Pin::new(&mut self.0).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> http_body::SizeHint {
        self.0.size_hint()
    }
}

pub(crate) fn full(text: impl Into<Bytes>) -> UnsyncBoxBody<Bytes, BoxError> {
    Full::new(text.into())
        .map_err(|never| match never {})
        .boxed_unsync()
}

async fn function(
    name: &'static str,
    mut request: Request<Incoming>,
    sent: Arc<AtomicU64>,
    calls: Arc<AtomicU32>,
    released: Arc<Notify>,
) -> Response<UnsyncBoxBody<Bytes, BoxError>> {
    let path = request.uri().path().to_owned();
    let mut response = Response::new(full(""));
    // Each `h=NAME:VALUE` in the query adds a response header, with `~` standing for a space.
    for pair in request.uri().query().unwrap_or_default().split('&') {
        if let Some((header, value)) = pair.strip_prefix("h=").and_then(|pair| pair.split_once(':')) {
            let header: http::HeaderName = header.parse().unwrap();
            response
                .headers_mut()
                .append(header, value.replace('~', " ").parse().unwrap());
        }
    }
    match path.as_str() {
        "/echo" => *response.body_mut() = request.into_body().map_err(Into::into).boxed_unsync(),
        "/hang" => std::future::pending().await,
        "/timeout" => {
            released.notified().await;
            *response.status_mut() = StatusCode::GATEWAY_TIMEOUT;
            *response.body_mut() = full("Check for an infinite loop.");
        }
        "/slow" => {
            tokio::time::sleep(Duration::from_millis(50)).await;
            *response.body_mut() = full(name);
        }
        "/redirect" => {
            *response.status_mut() = StatusCode::FOUND;
            response
                .headers_mut()
                .insert("location", "http://elsewhere.example/".parse().unwrap());
        }
        "/drip" => {
            let (sender, stream) = ChannelBody::new();
            tokio::spawn(async move {
                for chunk in ["one", "two", "three"] {
                    if sender.send(Bytes::from(chunk)).await.is_err() {
                        return;
                    }
                    tokio::time::sleep(Duration::from_millis(300)).await;
                }
            });
            *response.body_mut() = stream.boxed_unsync();
        }
        "/held" => {
            let (sender, stream) = ChannelBody::new();
            tokio::spawn(async move {
                _ = sender.send(Bytes::from("one")).await;
                released.notified().await;
                _ = sender.send(Bytes::from("two")).await;
            });
            *response.body_mut() = stream.boxed_unsync();
        }
        "/endless" => {
            let (sender, stream) = ChannelBody::new();
            tokio::spawn(async move {
                let chunk = Bytes::from(vec![7; 64 << 10]);
                while sender.send(chunk.clone()).await.is_ok() {
                    sent.fetch_add(chunk.len() as u64, Ordering::SeqCst);
                }
            });
            *response.body_mut() = stream.boxed_unsync();
        }
        "/socket" => {
            tokio::spawn(async move {
                let mut socket = TokioIo::new(hyper::upgrade::on(&mut request).await.unwrap());
                let mut word = [0; 4];
                while socket.read_exact(&mut word).await.is_ok() {
                    word.reverse();
                    socket.write_all(&word).await.unwrap();
                }
            });
            *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
            response
                .headers_mut()
                .insert("connection", "Upgrade".parse().unwrap());
            response
                .headers_mut()
                .insert("upgrade", "websocket".parse().unwrap());
        }
        // Holds all responses until this many requests have arrived.
        path if path.starts_with("/together/") => {
            let expected = path["/together/".len()..].parse().unwrap();
            while calls.load(Ordering::SeqCst) < expected {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        path if path.starts_with("/status/") => {
            *response.status_mut() = path["/status/".len()..].parse().unwrap();
            *response.body_mut() = full("as you wish");
        }
        "/name" => *response.body_mut() = full(name),
        // The named replica responds as if it had reached its watchdog's concurrency limit.
        path if path.strip_prefix("/busy/") == Some(name) => {
            *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
            let limiter = "faas-middleware".parse().unwrap();
            response.headers_mut().insert("x-openfaas-internal", limiter);
        }
        path if path.starts_with("/busy/") => *response.body_mut() = full(name),
        // Any other path echoes the request as text.
        _ => {
            let mut text = format!("{} {}\n", request.method(), request.uri());
            for (header, value) in request.headers() {
                text += &format!("{header}: {}\n", String::from_utf8_lossy(value.as_bytes()));
            }
            let body = request.into_body().collect().await.unwrap().to_bytes();
            text += &format!("body: {}\n", String::from_utf8_lossy(&body));
            *response.body_mut() = full(text);
        }
    }
    response
}

/// Returns an address where nothing listens, now or later. Each call uses a loopback address that no other test has,
/// in this process or another.
pub(crate) async fn unused_address() -> SocketAddr {
    static NEXT: AtomicU8 = AtomicU8::new(1);
    let [.., high, low] = std::process::id().to_be_bytes();
    let host = Ipv4Addr::new(127, 128 | high, low, NEXT.fetch_add(1, Ordering::Relaxed));
    TcpListener::bind((host, 0)).await.unwrap().local_addr().unwrap()
}
