//! Tests node-to-node connections over real sockets. This file provides the test server for all but the join tests.

#![expect(clippy::unwrap_used, reason = "a failing test should show where it failed")]

mod authentication;
mod identity;
mod join;
mod membership;
mod reachability;
mod streams;

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use api::NodeId;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Either, Full};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};
use tokio_util::sync::CancellationToken;
use transport::{Authority, Body, BoxError, Client, Identity, Peer, PeerId, ResponseBody, serve};

/// A test server whose response depends on the request path.
struct Listener {
    peer: Peer,
    admitted: Arc<AtomicBool>,
    shutdown: CancellationToken,
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

fn node(authority: &Authority) -> Arc<Identity> {
    Arc::new(Identity::issued_by(authority).unwrap())
}

async fn handle_request(
    mut request: Request<Incoming>,
) -> Result<Response<Either<Full<Bytes>, Incoming>>, std::convert::Infallible> {
    let peer = *request
        .extensions()
        .get::<PeerId>()
        .expect("every request carries its peer");
    let text = |text: String| Response::new(Either::Left(Full::from(text)));
    Ok(match request.uri().path() {
        "/who" => text(peer.0.to_string()),
        "/version" => text(format!("{:?}", request.version())),
        "/echo" => Response::new(Either::Right(request.into_body())),
        "/hang" => std::future::pending().await,
        "/upgrade" => {
            tokio::spawn(async move {
                let mut socket = TokioIo::new(hyper::upgrade::on(&mut request).await.unwrap());
                let mut buffer = [0; 4];
                socket.read_exact(&mut buffer).await.unwrap();
                buffer.reverse();
                socket.write_all(&buffer).await.unwrap();
                // Blocks until the peer or the connection is gone.
                _ = socket.read(&mut buffer).await;
            });
            let mut response = text(String::new());
            *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
            response
                .headers_mut()
                .insert("connection", "upgrade".parse().unwrap());
            response.headers_mut().insert("upgrade", "chat".parse().unwrap());
            response
        }
        _ => text(String::new()),
    })
}

async fn listen(identity: Arc<Identity>) -> Listener {
    listen_at("127.0.0.1:0".parse().unwrap(), identity).await
}

async fn listen_at(address: SocketAddr, identity: Arc<Identity>) -> Listener {
    let socket = TcpListener::bind(address).await.unwrap();
    let listener = Listener {
        peer: Peer {
            id: identity.id(),
            address: socket.local_addr().unwrap(),
        },
        admitted: Arc::new(AtomicBool::new(true)),
        shutdown: CancellationToken::new(),
    };
    let admitted = listener.admitted.clone();
    let admitted = move |_: NodeId| admitted.load(Ordering::Relaxed);
    tokio::spawn(serve(
        socket,
        identity,
        admitted,
        service_fn(handle_request),
        listener.shutdown.clone(),
    ));
    listener
}

fn get(path: &str) -> Request<Body> {
    Request::get(path).body(Body::empty()).unwrap()
}

async fn text(response: Response<ResponseBody>) -> String {
    let bytes = response.into_body().collect().await.unwrap().to_bytes();
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Opens an upgraded connection to `listener`.
async fn upgrade(client: &Client, listener: &Listener) -> TokioIo<hyper::upgrade::Upgraded> {
    let request = Request::get("/upgrade")
        .header("connection", "upgrade")
        .header("upgrade", "chat")
        .body(Body::empty())
        .unwrap();
    let response = client.upgrade(listener.peer, request).await.unwrap();
    assert_eq!(response.status(), StatusCode::SWITCHING_PROTOCOLS);
    TokioIo::new(hyper::upgrade::on(response).await.unwrap())
}

/// A body that is fed by a channel.
struct ChannelBody(Mutex<tokio::sync::mpsc::Receiver<Bytes>>);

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
