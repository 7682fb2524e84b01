//! An HTTP client.

use std::net::SocketAddr;

use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use transport::BoxError;

/// A complete response.
#[derive(Debug)]
pub(crate) struct FullResponse {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl FullResponse {
    pub(crate) fn text(&self) -> String {
        String::from_utf8(self.body.to_vec()).unwrap()
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

/// Sends one request on a new connection.
pub(crate) async fn fetch(address: SocketAddr, request: Request<Bytes>) -> FullResponse {
    let response = send(address, request.map(Full::new)).await;
    let (parts, body) = response.into_parts();
    FullResponse {
        status: parts.status,
        headers: parts.headers,
        body: body.collect().await.unwrap().to_bytes(),
    }
}

/// Sends one request on a new connection, and returns before the response body has arrived.
pub(crate) async fn send<B>(address: SocketAddr, mut request: Request<B>) -> Response<Incoming>
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    let socket = TcpStream::connect(address).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::Builder::new()
        .max_headers(2048)
        .handshake(TokioIo::new(socket))
        .await
        .unwrap();
    tokio::spawn(connection.with_upgrades());
    if !request.headers().contains_key("host") {
        request
            .headers_mut()
            .insert("host", "bramble.local:8080".parse().unwrap());
    }
    sender.send_request(request).await.unwrap()
}

/// Waits until nothing listens at `address`.
pub(crate) async fn until_closed(address: SocketAddr) {
    wait::until_async("the listener to close", async || {
        TcpStream::connect(address).await.is_err()
    })
    .await;
}

/// A body that is fed by a channel.
pub(crate) struct ChannelBody(pub(crate) parking_lot::Mutex<tokio::sync::mpsc::Receiver<Bytes>>);

impl ChannelBody {
    pub(crate) fn new() -> (tokio::sync::mpsc::Sender<Bytes>, Self) {
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        (sender, Self(parking_lot::Mutex::new(receiver)))
    }
}

impl http_body::Body for ChannelBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Result<http_body::Frame<Bytes>, BoxError>>> {
        let next = self.0.lock().poll_recv(context);
        next.map(|bytes| bytes.map(|bytes| Ok(http_body::Frame::data(bytes))))
    }
}

pub(crate) fn post(path: &str, body: &'static str) -> Request<Bytes> {
    Request::post(path)
        .body(Bytes::from_static(body.as_bytes()))
        .unwrap()
}
